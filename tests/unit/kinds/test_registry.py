"""Tests that every kind of data is complete, and cheap to import."""

import subprocess
import sys
from dataclasses import fields
from inspect import isabstract
from typing import get_args

from tests.kit.paths import ROOT
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Preprocessing
from zarathustra.kinds.registry import KINDS, KINDS_BY_RECORD


def test_every_preprocessing_has_a_complete_kind() -> None:
    assert set(KINDS_BY_RECORD) == set(get_args(Preprocessing | None))
    assert [kind for kind in KINDS if isabstract(kind)] == []


def test_options_of_every_kind_exist() -> None:
    assert {name for kind in KINDS for name in kind.options} <= {one.name for one in fields(Options)}


def test_registry_imports_no_heavy_package() -> None:
    heavy = {"PIL", "onnx", "pyarrow", "scipy", "sklearn", "tokenizers", "torch", "web3", "zarathustra.converters"}
    program = f"import sys, zarathustra.kinds.registry; print(*{heavy!r} & sys.modules.keys())"
    assert subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, text=True).split() == []  # noqa: S603
