"""Tests of `evaluator/10`: what packed code sees, with and without the sandbox, and that rounds stay apart."""

import base64
import gzip
import io
import json
import os
import pickle
import sys
import typing
from functools import partial

import numpy as np
import pytest
import pytest_asyncio

from tests.golden.make_packages import FILES, MANIFEST
from tests.kit.paths import ROOT
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from tests.kit.scoring.packed_projects import PATH_FILES, packed_data, packed_request
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.formats.packages.contents import Manifest, read_packages
from zarathustra.formats.python_imports import PACKAGE_IMPORTS
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.owner_code.libraries import score_or_abstain
from zarathustra.scoring.owner_code.trusted import TrustedCode
from zarathustra.scoring.pool import ScorerPool
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation import other_python
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

pytestmark = pytest.mark.asyncio(loop_scope="module")

GOLDEN = json.loads((ROOT / "tests/golden/packages.json").read_text())
# Each line is something that a simulator does with its files or the standard library.
ORDINARY_CODE = """
import configparser, csv, dataclasses, datetime, glob, gzip, importlib.metadata, importlib.resources, importlib.util
import inspect, json, logging, os, pickle, pkgutil, threading, tomllib, traceback, warnings
from importlib import import_module
from pathlib import Path
import numpy as np

HERE = Path(__file__).resolve().parent
assert np.loadtxt(HERE / "data/a.csv", delimiter=",").tolist() == [1, 2]
assert np.genfromtxt("lab/data/a.csv.gz", delimiter=",").tolist() == [1, 2]
assert gzip.open(HERE / "data/a.csv.gz").read() == b"1,2"
assert np.load(HERE / "b.npy").sum() == np.load(HERE / "b.npz")["b"].sum() == 3
assert pickle.loads((HERE / "b.pkl").read_bytes()).sum() == 3
assert list(csv.reader(open(os.path.join(os.path.dirname(__file__), "excel.csv"), encoding="utf-8-sig"))) == [["é"]]
assert (HERE / "excel.csv").read_text().endswith("é\\n") and (HERE / "excel.csv").read_text("cp1252")
assert [path.name for path in (HERE / "data").iterdir()] == os.listdir("lab/data") == ["a.csv", "a.csv.gz"]
assert [path.name for path in HERE.rglob("a.csv")] == ["a.csv"] and glob.glob("lab/*/*.csv") == ["lab/data/a.csv"]
assert [files for _, _, files in os.walk(HERE / "data")] == [["a.csv", "a.csv.gz"]]
assert HERE.is_dir() and not (HERE / "absent").exists() and os.path.getsize(HERE / "data/a.csv") == 3
assert (importlib.resources.files("lab") / "data" / "a.csv").read_text() == "1,2"
with importlib.resources.as_file(importlib.resources.files("lab") / "b.npy") as path: np.load(path)
assert pkgutil.get_data("lab", "data/a.csv") == b"1,2"
assert importlib.metadata.version("My.Lab") == "1.2"
assert import_module(".parts.inner", "lab").NAME == "lab.parts.inner"
assert importlib.util.find_spec("lab.parts.inner") and not importlib.util.find_spec("email")
assert datetime.datetime.strptime("2027-01-02", "%Y-%m-%d").timestamp() == 1798848000
assert tomllib.loads("a = 1") == {"a": 1}
assert dataclasses.asdict(dataclasses.make_dataclass("Point", ["x"])(1)) == {"x": 1}
assert os.path.expanduser("~") == os.getcwd() and sorted(os.environ) == ["HOME", "TZ"]
with threading.Lock(): warnings.warn("printed"), logging.warning("logged"), print("printed"), inspect.signature(print)
try: 1 / 0
except ZeroDivisionError: assert "ZeroDivisionError" in traceback.format_exc()
"""
# Windows has these functions in C, so that they call neither `os.stat` nor `os.getcwd`.
NATIVE_PATHS = """
import os, posix
def ask_the_disk(path): return posix.access(path, 0)
def make_absolute(path, strict=False): return os.path.join(posix.getcwd(), path)
vars(os.path).update(dict.fromkeys(["exists", "lexists", "isfile", "isdir"], ask_the_disk))
vars(os.path).update(abspath=make_absolute, realpath=make_absolute)
"""


def saved(save, *args, **kwargs):
    save(buffer := io.BytesIO(), *args, **kwargs)
    return buffer.getvalue()


ORDINARY_FILES = {
    "lab/__init__.py": ORDINARY_CODE,
    "lab/parts/inner.py": "NAME = __name__",
    "lab/data/a.csv": "1,2",
    "lab/data/a.csv.gz": gzip.compress(b"1,2"),
    "lab/b.npy": saved(np.save, np.arange(3)),
    "lab/b.npz": saved(np.savez_compressed, b=np.arange(3)),
    "lab/b.pkl": pickle.dumps(np.arange(3)),
    "lab/excel.csv": "\ufeffé\r\n",
    "my_lab-1.2.dist-info/METADATA": "Name: my-lab\nVersion: 1.2\n",
}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer():
    async with Scorer() as scorer:
        yield scorer


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["sandbox", "trusted"])
async def score(request, scorer):
    async with TrustedCode(has_solvers=False) as code:
        yield scorer.score if request.param == "sandbox" else partial(score_unsandboxed, code=code)


def build_job(files, manifest=None, **changes):
    return build_jobs(packed_request(packed_data(files, manifest), **changes))[1]


async def fail(score, source, manifest=None):
    with pytest.raises(Invalid) as caught:
        await score(build_job({"lab.py": source}, manifest))
    assert caught.value.reason is Reason.EVALUATOR_ERROR
    return caught.value.details["detail"]


async def test_released_file_gets_the_golden_scores_however_its_rounds_are_sliced(scorer):
    data = base64.b64decode(GOLDEN["data"])
    packages = read_packages(data)
    assert {path: member.read().decode() for path, member in packages.files.items()} == FILES
    assert packages.manifest == MANIFEST

    request = packed_request(data, "import lab\nloss = (model(x) - lab.SLOPE * x) ** 2", rounds=32)
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)) as sliced:
        result = await evaluate(sliced, request, "")
    assert result == await evaluate(scorer.score, request, "") == await evaluate(score_unsandboxed, request, "")
    scores = compute_scores(result)
    assert (scores.champion_score, scores.challenger_score, scores.gain_lower_bound) == (-4751492, -3366315, 1384957)


async def test_standard_modules_are_those_of_the_released_format(score):
    assert PACKAGE_IMPORTS - {"annotationlib"} == set(GOLDEN["imports"].split())
    imports = [f"import {name}" for name in PACKAGE_IMPORTS if not name.startswith("scipy")]
    assert (await score(build_job({"lab.py": "\n".join(imports)}))).scores


async def test_ordinary_code_finds_its_files(score):
    assert (await score(build_job(ORDINARY_FILES))).scores
    assert (await score(build_job(PATH_FILES))).scores


async def test_dry_run_finds_packed_files_where_os_path_asks_the_disk_as_on_windows(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(NATIVE_PATHS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert (await score_unsandboxed(build_job(PATH_FILES))).scores


@pytest.mark.parametrize("module", ["socket", "email", "shutil", "scipy", "torch", "zarathustra.sandbox.frames"])
@pytest.mark.parametrize("statement", ["import {}", "__import__('importlib').import_module('{}')"])
async def test_module_outside_the_format_is_missing_even_if_it_is_loaded(score, module, statement):
    assert "No module named" in await fail(score, statement.format(module))


async def test_other_formats_do_not_get_the_further_modules(scorer):
    result = await evaluate(
        scorer.score, goal_request(goal_evaluator("__import__('configparser')\nloss = model(x)")), ""
    )
    assert (result.code, result.reason) == (Code.EVALUATOR_FAILED, Reason.EVALUATOR_ERROR)


@pytest.mark.parametrize(
    ("source", "error"), [(f"open({__file__!r})", "FileNotFoundError"), ("open('lab.py', 'a')", "cannot write")]
)
async def test_packed_code_reads_no_other_file_and_writes_none(score, source, error):
    assert error in await fail(score, source)


@pytest.mark.parametrize("source", [f"os.open({__file__!r}, os.O_RDONLY)", "os.urandom(1)", "os.fork()"])
async def test_sandbox_still_refuses_what_the_modules_offer(scorer, source):
    assert "Error" in await fail(scorer.score, f"import os\n{source}")


async def test_stub_can_be_imported_and_its_use_fails_by_name_even_inside_try(score):
    manifest = Manifest(stubs=["pygame", "logging.handlers"])
    unused = (
        "import pygame.gfx, logging.handlers\nlogging.getLogger()\nclass A(pygame.Sprite): b: pygame.B[int] | None\n"
    )
    assert (await score(build_job({"lab.py": unused}, manifest))).scores
    for use in ("pygame.init()", "A()", "2 * pygame.PI"):
        assert "pygame is not among" in await fail(score, f"{unused}try: {use}\nexcept Exception: pass", manifest)


async def test_every_round_imports_the_packages_again(score):
    files = {"lab.py": "ROUNDS = []"}
    body = "import lab\nlab.ROUNDS.append(1)\nloss = len(lab.ROUNDS) + 0 * model(x)"
    assert len(set((await score(build_job(files, Manifest(precompile=["lab.py"]), body=body))).scores)) == 1


async def test_precompiling_runs_no_code_and_changes_no_result(scorer):
    files = {"lab.py": "", "unused.py": "raise SystemExit", "broken.py": "def"}
    listed = Manifest(precompile=[*files, "absent.py"])
    assert (await scorer.score(build_job(files, listed))).scores == (await scorer.score(build_job(files))).scores
    assert "SyntaxError" in await fail(scorer.score, "def", Manifest(precompile=["lab.py"]))


async def test_next_project_does_not_get_the_last_ones_code(score):
    manifest = Manifest(precompile=["lab.py"])
    assert "first" in await fail(score, "raise ValueError('first')", manifest)
    assert "second" in await fail(score, "raise ValueError('second')", manifest)


async def test_trusted_code_runs_in_another_process_without_the_users_variables(monkeypatch):
    monkeypatch.setenv("WALLET_PASSWORD", "secret")
    source = f"""
import os, typing
typing.PATCHED = True
assert os.getpid() != {os.getpid()}
assert b"secret" not in os.read(os.open("/proc/self/environ", os.O_RDONLY), 1 << 20)
"""
    assert (await score_unsandboxed(build_job({"lab.py": source}))).scores
    assert not hasattr(typing, "PATCHED")


async def test_operator_on_an_untested_python_abstains_only_from_packages(scorer):
    with pytest.raises(Retry, match=r"cpython 3\.15") as caught:
        await score_or_abstain(scorer.score, build_job({"lab.py": ""}), "cpython 3.15")
    assert caught.value.reason not in MACHINE_REASONS  # so it is not even certified as unfinished
    assert (await score_or_abstain(scorer.score, build_jobs(goal_request())[1], "cpython 3.15")).scores


async def test_check_notices_another_result_on_a_second_python(scorer, tmp_path, monkeypatch):
    """This Python plays the other one, which packed code tells apart by a flag that only `score_on` sets."""
    minor = 13
    (tmp_path / f"python3.{minor}").write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
    (tmp_path / f"python3.{minor}").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    async def check(source):
        job = build_job({"lab.py": f"import sys\n{source}"}, body="import lab\nloss = lab.SHIFT + model(x)")
        return await other_python.check_other_python(job, await scorer.score(job), 0)

    assert await check("SHIFT = 0") == ()
    assert "would disagree" in (await check("SHIFT = sys.flags.safe_path"))[0].message
    with pytest.raises(Invalid, match=f"fails on python3.{minor}"):
        await check("SHIFT = 1 / (1 - sys.flags.safe_path)")
