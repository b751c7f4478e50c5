"""Tests that modules that moved can still be imported by their old names, with a deprecation warning."""

import re
import subprocess
import sys
from dataclasses import replace
from importlib import import_module
from inspect import signature
from operator import attrgetter
from pkgutil import iter_modules

import pytest

from tests.kit.paths import ROOT
from tools.stubs import build_stubs
from zarathustra import sdk
from zarathustra.compat.modules import MOVED
from zarathustra.compat.names import RENAMED, RENAMED_ARGUMENTS, RENAMED_METHODS
from zarathustra.formats.work import Effort

# Some of the moved modules import torch.
pytestmark = [pytest.mark.torch, pytest.mark.filterwarnings("ignore:.* is deprecated. use :DeprecationWarning")]

OLD_PROGRAM = """\
import importlib
from zarathustra.sdk.watch import poll
importlib.import_module("zarathustra.sdk.network")
importlib.import_module("zarathustra.sdk.credits")
from zarathustra.core.bounded_dict import Newest
"""
IMPORT = re.compile(r"^ *(?:from ([\w.]+) import (\([^)]*\)|.*)|import ([\w.]+))", re.MULTILINE)


def resolve(name: str) -> object:
    module, _, attribute = name.rpartition(".")
    return getattr(import_module(module), attribute)


def test_old_module_name_imports_the_same_module() -> None:
    packages = {old.rpartition(".")[0] for old in MOVED}
    modules = {old: new for old, new in MOVED.items() if old not in packages}
    assert [old for old, new in modules.items() if import_module(old) is not import_module(new)] == []


def test_module_that_became_a_package_keeps_its_exports() -> None:
    from zarathustra.duty.blocks import BlockClock

    from zarathustra.bus.kafka import KafkaConsumer

    assert (KafkaConsumer.__module__, BlockClock.__module__) == (
        "zarathustra.bus.kafka.member",
        "zarathustra.operator.chain_state.head",
    )


def test_iter_modules_lists_each_old_sdk_name_once() -> None:
    names = [module.name for module in iter_modules(sdk.__path__, "zarathustra.sdk.")]
    assert len(set(names)) == len(names)
    assert {name for name in MOVED if name.rpartition(".")[0] == "zarathustra.sdk"} < set(names)


def test_old_name_refers_to_the_renamed_object() -> None:
    assert [old for old, new in RENAMED.items() if resolve(old) is not resolve(new)] == []


def test_importing_an_old_path_or_name_warns_at_the_callers_line() -> None:
    ended = subprocess.run([sys.executable, "-c", OLD_PROGRAM], cwd=ROOT, capture_output=True, text=True, check=True)  # noqa: S603
    assert re.findall(r"<string>:(\d): DeprecationWarning: zarathustra\.(\S+)", ended.stderr) == [
        ("2", "sdk.watch"),
        ("4", "sdk.credits"),
        ("5", "core.bounded_dict.Newest"),
    ]


def test_sdk_stubs_match_the_table_of_moved_modules() -> None:
    stubs = {str(path): text for path, text in build_stubs().items()}
    assert "from zarathustra.sdk.network.polling import *" in stubs["zarathustra/sdk/watch.pyi"]
    assert "zarathustra/sdk/contributing/__init__.pyi" in stubs
    assert [path for path in stubs if (ROOT / path).exists() or (ROOT / path).with_suffix(".py").exists()] == []


def test_module_replaced_by_a_package_keeps_its_names() -> None:
    from zarathustra.sdk.network import config

    namespace = {}
    exec("from zarathustra.sdk.network import *", namespace)  # noqa: S102
    assert resolve("zarathustra.sdk.network.Network") is namespace["Network"] is config.Network


def test_module_that_became_a_package_and_then_moved_keeps_its_names() -> None:
    namespace = {}
    exec("from zarathustra.sdk.files import *", namespace)  # noqa: S102
    assert namespace["read_file"] is resolve("zarathustra.sdk.files.reading.read_file")


def test_old_package_prefers_its_own_module_to_a_namesake_in_the_new_package() -> None:
    import_module("zarathustra.sdk.competitions.texts")
    assert resolve("zarathustra.sdk.creating.texts").__name__ == "zarathustra.sdk.templates.texts"


def test_our_own_code_imports_no_deprecated_path_or_name() -> None:
    folders = ("zarathustra", "services", "devnet", "tools", "examples", "benchmarks", "docs")
    files = (path for folder in folders for path in (ROOT / folder).rglob("*") if path.suffix in (".py", ".md"))
    imported = set()
    for path in files:
        for package, names, module in IMPORT.findall(path.read_text(encoding="utf-8")):
            imported |= {package, module, *(f"{package}.{name}" for name in re.findall(r"\w+", names))}
    assert imported & (MOVED.keys() | RENAMED.keys()) == set()


def test_old_method_names_resolve_to_the_renamed_methods() -> None:
    for old, new in RENAMED_METHODS.items():
        cls, _, method = old.rpartition(".")
        assert getattr(resolve(cls), method) == getattr(resolve(cls), new)


def test_old_keywords_refer_to_current_parameters() -> None:
    for module, renames in RENAMED_ARGUMENTS.items():
        for path, _, new in renames:
            assert new in signature(attrgetter(path)(import_module(module))).parameters


def test_renamed_field_keeps_its_old_name() -> None:
    with pytest.deprecated_call(match="has_lazy_logits"):
        effort = Effort(1, 1, is_late=True)
    assert effort.is_late is effort.has_lazy_logits is True
    assert replace(effort, is_late=False) == Effort(1, 1)


@pytest.mark.parametrize(
    "name",
    [
        "services.notifier.wiring.open_tokens",
        "services.portal.derived.schema.TableHead",
        "zarathustra.sdk.competitions.splitting.load_table_and_split_keys",
        "zarathustra.sdk.converters.torch.verification.copy_module",
        "zarathustra.sdk.projects.documents.encode_document",
        "zarathustra.starter_kit.pretrained_training.build_photo_script",
        "zarathustra.starter_kit.pretrained_training.build_sentence_script",
        "zarathustra.starter_kit.pretrained_training.find_guide",
    ],
)
def test_moved_names_of_release_0_4_0_resolve(name: str) -> None:
    assert callable(resolve(name))
