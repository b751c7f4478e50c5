"""Tests that `operator doctor` reports the real reason why an engine is unavailable, and what it has not checked."""

from types import SimpleNamespace

import pytest

from zarathustra.cli.operator.checks import CHECKS, Check, validate_engines
from zarathustra.cli.operator.doctor import _format_finding, _run_check, run_checks
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

SMALL_IMAGE = {"float32", "exact"}


@pytest.mark.parametrize(
    ("offered", "needed", "reason", "cause"),
    [
        (SMALL_IMAGE, "cpu", Reason.NO_TORCH, "torch"),
        (SMALL_IMAGE, "cuda", Reason.NO_TORCH, "torch"),
        ({*SMALL_IMAGE, "cpu"}, "cuda", Reason.NO_GPU, "a GPU"),
        (SMALL_IMAGE, "float32-large", Reason.TOO_LARGE, "LARGE=true"),
        ({"exact", "exact-large"}, "float32-large", Reason.BAD_FORMAT, "a CPU with AVX2 or NEON"),
        (SMALL_IMAGE, "exact-2", Reason.BAD_FORMAT, "a newer release"),
    ],
)
def test_missing_engine_is_reported_with_its_cause(offered: set[str], needed: str, reason: Reason, cause: str) -> None:
    validate_engines(offered, needed={"exact"})
    with pytest.raises(Invalid, match=f"uses: `{needed}` needs {cause}") as refused:
        validate_engines(offered, needed={"exact", needed})
    assert refused.value.reason is reason


async def test_check_that_cannot_run_is_neither_ok_nor_a_failure() -> None:
    (check,) = (one for one in CHECKS if one.name == "services")
    finding = await _run_check(check, SimpleNamespace(service_urls=()))
    assert _format_finding(finding) == "services      --  not checked, because SERVICE_URLS is not set"
    assert finding.status == 0


@pytest.mark.parametrize(
    ("failures", "runs", "reported"),
    [
        ([Reason.RATE_LIMITED], ["votes", "disk", "votes"], None),
        ([Reason.RATE_LIMITED] * 2, ["votes", "disk", "votes"], Reason.RATE_LIMITED),
        ([Reason.RPC_ERROR], ["votes", "disk"], Reason.RPC_ERROR),
    ],
)
async def test_only_a_rate_limited_check_is_repeated_after_the_others(failures, runs, reported):
    started = []

    def build_check(name, reasons):
        async def run(_setup):
            started.append(name)
            if reason := next(reasons, None):
                raise Retry(reason, "the provider refuses")
            return "fine"

        return Check(name, run, "Wait.")

    votes, disk = await run_checks([build_check("votes", iter(failures)), build_check("disk", iter(()))], None)

    assert started == runs
    assert (votes.check.name, votes.error and votes.error.reason, disk.error) == ("votes", reported, None)
