"""Tests of what `evaluator/12` adds to `evaluator/10`, and that the older format gets none of it."""

import pytest
import pytest_asyncio

from tests.kit.scoring.packed_projects import packed_data, packed_request
from zarathustra.core.errors import Invalid
from zarathustra.formats.packages.contents import Manifest
from zarathustra.formats.python_imports import PACKAGE_IMPORTS, WIDER_PACKAGE_IMPORTS
from zarathustra.formats.versions import EVALUATOR_10, EVALUATOR_12
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

pytestmark = pytest.mark.asyncio(loop_scope="module")

# Each source, and its error in `evaluator/10`.
ADDED = {
    "import linecache": "No module named 'linecache'",
    "import _thread\n_thread.allocate_lock().acquire()": "No module named '_thread'",
    "import zoneinfo": "No module named 'zoneinfo'",
    "import sys\nsys.modules['zoneinfo']": "KeyError",
    "import abc, torch\nclass Policy(torch.nn.Module, abc.ABC): pass": "metaclass conflict",
    "from ctypes import c_long, sizeof\nassert sizeof(c_long) == 8": "ctypes is not among",
    "from zarathustra.formats.versions import EVALUATOR_12": "cannot import name",
}
NOTHING_REAL = f"""
import _thread, linecache, zoneinfo
assert linecache.getlines({__file__!r}) == []
assert _thread.get_ident() == 1 and not hasattr(_thread, "get_native_id")
try: zoneinfo.ZoneInfo("UTC")
except zoneinfo.ZoneInfoNotFoundError: _thread.start_new_thread(print, ())
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer():
    async with Scorer() as scorer:
        yield scorer


def build_job(source, package_format=EVALUATOR_12):
    data = packed_data({"lab.py": source}, Manifest(stubs=["ctypes", "torch"]))
    return build_jobs(packed_request(data, package_format=package_format))[1]


async def fail(score, job):
    with pytest.raises(Invalid) as caught:
        await score(job)
    return caught.value.details["detail"]


async def test_additions_work_and_change_no_score(scorer):
    assert {"_thread", "linecache", "zoneinfo"} == WIDER_PACKAGE_IMPORTS - PACKAGE_IMPORTS
    plain = await scorer.score(build_job("", EVALUATOR_10))
    assert (await scorer.score(build_job("\n".join(ADDED)))).scores == plain.scores


@pytest.mark.parametrize(("source", "error"), ADDED.items())
async def test_evaluator_10_gets_no_addition(scorer, source, error):
    assert error in await fail(scorer.score, build_job(source, EVALUATOR_10))


async def test_added_modules_reach_no_thread_file_or_time_zone_of_the_machine(scorer):
    for score in (scorer.score, score_unsandboxed):
        assert "can't start new thread" in await fail(score, build_job(NOTHING_REAL))


@pytest.mark.parametrize("use", ["ctypes.c_long(1)", "ctypes.sizeof(ctypes.Structure)", "ctypes.CDLL('c')"])
async def test_ctypes_offers_only_sizes(scorer, use):
    assert "ctypes is not among" in await fail(scorer.score, build_job(f"import ctypes\n{use}"))
