"""The source that recreates an owner's function has what the function needs, and nothing else of its script."""

import linecache
import sys
from textwrap import dedent
from types import ModuleType

import numpy as np
import pytest

from zarathustra import Episodes, Invalid
from zarathustra.authoring.environments.definitions import Definitions

SCRIPT = """
from __future__ import annotations
import argparse, functools, os.path, xml.dom
from dataclasses import dataclass
from math import sqrt as root
import numpy as np

PASSWORD = "private"
CALLS = 1
CALLS += 2
LIMITS = {"low": (-np.inf,), "table": np.arange(3, dtype="int8")}
arguments = argparse.Namespace(size=3)

@dataclass
class Config:
    size: int = 4

CONFIG = Config(9)

class Base:
    def size(self, unknown: OnlyForTypeCheckers = None):
        return root(CONFIG.size)  # a comment

class Derived(Base):
    def size(self):
        return super().size() + CALLS

def make_env():
    return Derived().size(), LIMITS["low"], LIMITS["table"].dtype.name, xml.dom.XML_NAMESPACE

def enclose(offset):
    def thunk():
        return offset + CALLS
    return thunk

thunk = enclose(10)
short = lambda: make_env()[0]

bound = functools.partial(enclose(1))
scaled = functools.partial(lambda size, CALLS: size * CALLS, 2, CALLS=7)
RESETS = 0

def counts():
    global RESETS
    RESETS += 1

def describes():
    return "at most 3 CALLS per day", dict(CALLS = CALLS)

def reads_arguments():
    return arguments.size

def reads_files():
    return os.path.dirname(__file__)
"""


def run_module(monkeypatch, source, filename, **names):
    module = ModuleType("owner")
    monkeypatch.setitem(sys.modules, "owner", module)
    monkeypatch.setitem(linecache.cache, filename, (0, None, source.splitlines(keepends=True), filename))
    vars(module).update(names)
    exec(compile(source, filename, "exec"), vars(module))  # noqa: S102
    return module


@pytest.fixture
def script(monkeypatch):
    return run_module(monkeypatch, SCRIPT, "script.py", __file__="script.py")


def recreate(function):
    definitions = Definitions({"owner"}, reserved=("make_env", "CALLS"))
    expression = definitions.express(function)
    source = "\n".join([*sorted(definitions.imports), *definitions.statements, "CALLS = make_env = None"])
    names = {"np": np, "__name__": "owner"}
    exec(source, names)  # noqa: S102
    return eval(expression, names), source  # noqa: S307


@pytest.mark.parametrize("name", ["make_env", "thunk", "short", "bound", "scaled", "counts", "describes"])
def test_recreated_function_returns_the_same(script, name):
    function, source = recreate(getattr(script, name))
    assert function() == getattr(script, name)()
    assert "private" not in source


def test_submodule_is_imported_and_comments_stay(script):
    _, source = recreate(script.make_env)
    assert "import xml.dom\n" in source
    assert "# a comment" in source


def test_class_in_a_notebook_cell_is_found(monkeypatch):
    cell = dedent("""
        class Walk:
            def step(self):
                return SIZE
        """)
    assert recreate(run_module(monkeypatch, cell, "<cell 1>", SIZE=7).Walk)[0]().step() == 7


@pytest.mark.parametrize(("name", "message"), [("reads_arguments", "`arguments`"), ("reads_files", "`packages`")])
def test_function_that_needs_its_surroundings_is_refused(script, name, message):
    with pytest.raises(Invalid, match=message):
        recreate(getattr(script, name))


@pytest.mark.parametrize("settings", [{"count": 0}, {"count": True}, {"max_steps": 2.5}])
def test_episodes_take_positive_integers(settings):
    with pytest.raises(Invalid, match="positive integer"):
        Episodes(**settings)
