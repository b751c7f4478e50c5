"""Offline tests for the public API: its imports, its logging, and the data and models that it accepts."""

import subprocess
import sys
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
import torch
from safetensors.numpy import load

import zarathustra
from devnet.diamonds import TABLE
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.paths import ROOT
from zarathustra.core.errors import Invalid
from zarathustra.sdk.accounts.profiles import Profile
from zarathustra.sdk.api import Zarathustra, encode_model
from zarathustra.sdk.competitions.deadlines import parse_deadline
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.starter_kit.install_source import build_install_hint

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

COUNT_MODULES = "import sys, zarathustra; {}; print(*{{name.split('.')[0] for name in sys.modules}})"


WITHOUT_EXTRAS = """
import sys
sys.modules |= dict.fromkeys(["sklearn", "onnx", "pandas", "torch", "PIL", "scipy"])
from zarathustra import *
create_competition("folder", "rows.csv", deadline="1d")
"""
LOGGING = """
import logging, sys
from zarathustra.telemetry.log import get_logger
logging.basicConfig(level=logging.INFO, format="own %(name)s: %(message)s")
get_logger().debug("Hidden")
get_logger(component="test").info("Shown", task_id=b"\\1")
"""


def list_imported(statement: str) -> set[str]:
    """Run a statement in a new process and return the packages that it loaded."""
    command = [sys.executable, "-c", COUNT_MODULES.format(statement)]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)  # noqa: S603
    return set(ended.stdout.split())


def test_importing_the_package_loads_no_dependencies() -> None:
    assert not {"torch", "web3", "eth_account", "numpy", "aiohttp"} & list_imported("pass")


def test_importing_the_sdk_loads_neither_torch_nor_web3() -> None:
    loaded = list_imported("zarathustra.Zarathustra")
    assert "aiohttp" in loaded
    assert not {"torch", "web3"} & loaded


def test_every_public_name_resolves_and_is_listed() -> None:
    assert [getattr(zarathustra, name).__name__ for name in zarathustra.__all__] == zarathustra.__all__
    assert set(zarathustra.__all__) < set(dir(zarathustra))


def test_exports_import_without_extras_and_name_the_missing_extra() -> None:
    ended = subprocess.run(  # noqa: S603
        [sys.executable, "-c", WITHOUT_EXTRAS], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert build_install_hint("data") in ended.stderr.splitlines()[-1]


def test_torch_function_names_its_extra_when_called_without_torch() -> None:
    program = "import sys; sys.modules['torch'] = None; from zarathustra import from_module; from_module(None, None)"
    ended = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)  # noqa: S603
    assert f"from_module needs torch: {build_install_hint('evaluation')}" in ended.stderr


def test_importing_the_sdk_does_not_load_torch() -> None:
    program = "import sys, zarathustra.sdk, zarathustra.sdk.publishing.owner; sys.exit('torch' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], cwd=ROOT, check=False).returncode == 0  # noqa: S603


def test_logs_go_to_the_host_application_handlers_not_stdout() -> None:
    ended = subprocess.run([sys.executable, "-c", LOGGING], cwd=ROOT, capture_output=True, text=True, check=True)  # noqa: S603
    assert (ended.stdout, ended.stderr) == ("", "own zarathustra: Shown (component=test task_id=0x01)\n")


async def test_competition_from_a_dataframe_checks_and_predicts_without_printing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    rows = pd.read_csv(TABLE, nrows=800).rename_axis("row")  # an index must not become a feature
    options = {"target": "price", "holdout": 0.65, "baseline": "linear", "drop": ["depth", "table"], "deadline": "30d"}

    draft = zarathustra.create_competition(tmp_path / "frame", rows, **options)

    assert draft.notes["inputs"] == "7 features"
    assert "(the baseline)" in str(draft)
    assert "no network is configured" in zarathustra.check_project(tmp_path / "frame").not_checked
    assert len(zarathustra.load_predictor(str(tmp_path / "frame")).predict(rows[:3]).values) == 3
    assert capsys.readouterr().out == ""


@pytest.mark.parametrize(
    "deadline",
    [
        "1d",
        "1 day",
        "24 hours",
        "1,440 minutes",
        "24h",
        "1440min",
        timedelta(days=1),
        "1970-01-02",
        date(1970, 1, 2),
        datetime(1970, 1, 2),
    ],
)
def test_every_deadline_format_parses_to_the_same_time(deadline: Any) -> None:
    assert parse_deadline(deadline, now=0) == 86_400


@pytest.mark.parametrize("deadline", ["3m", "0d", "999999d", 20_270_201, None])
def test_ambiguous_past_or_too_distant_deadline_is_rejected(deadline: Any) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        parse_deadline(deadline, now=1_800_000_000)


def test_module_arrays_and_path_encode_to_the_same_model(tmp_path: Path) -> None:
    module = torch.nn.Linear(3, 2)
    encoded = encode_model(module)
    arrays = {name: tensor.detach().numpy() for name, tensor in module.state_dict().items()}
    (tmp_path / "model.safetensors").write_bytes(encoded)
    assert encode_model(arrays) == encode_model(tmp_path / "model.safetensors") == encoded


def test_transposed_array_keeps_its_values() -> None:
    values = np.arange(6, dtype=np.float32).reshape(2, 3)
    np.testing.assert_array_equal(load(encode_model({"a": values.T}))["a"], values.T)


@pytest.mark.parametrize(
    "model", [None, torch.nn.Linear, {}, {1: np.zeros(1)}, {"a": np.array(["text"])}, {"a": np.full(1, 0.1)}]
)
def test_unserializable_model_is_rejected(model: Any) -> None:
    with pytest.raises(Invalid, match=r"^bad_shape:"):
        encode_model(model)


def test_project_number_is_validated_before_any_rpc_call(tmp_path: Path) -> None:
    opened = Zarathustra(Network((), "", DEPLOYMENT), Profile(), TicketFolder(tmp_path), str)
    assert opened.project(np.int64(7)).project_id == 7  # type: ignore[arg-type]
    for wrong in (-1, 2**40, "1", 1.5, None):
        with pytest.raises(Invalid, match=r"^not_found:"):
            opened.project(wrong)  # type: ignore[arg-type]
