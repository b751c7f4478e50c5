"""Tests the limits of the rules behind `/v1/status`."""

import pytest

from services.portal.projection.reads.pulse import Progress
from services.portal.status import checks
from services.portal.status.chain import ChainStatus, RelayerFunds
from zarathustra.gateways.directory import Directory

NOW = 100_000


@pytest.mark.parametrize(
    ("stakes", "minimum", "state"),
    [((1,), 1, "ok"), ((1,), 3, "failing"), ((), 0, "failing"), ((67, 33), 1, "ok"), ((66, 34), 1, "failing")],
)
def test_quorum_with_only_the_first_operator_online(stakes, minimum, state):
    chain = ChainStatus(dict(enumerate(stakes)), minimum, Directory(total_stake=sum(stakes)), None)
    assert checks.check_quorum(chain, [0]).state == state


@pytest.mark.parametrize(("age", "pause", "state"), [(600, 0, "ok"), (601, 0, "failing"), (0, NOW + 1, "failing")])
def test_chain_fails_if_it_is_stale_or_paused(age, pause, state):
    assert checks.check_chain(Progress(NOW - age, pause, 0, None), NOW).state == state


@pytest.mark.parametrize(
    ("age", "quiet", "state"), [(60, 9_000, "ok"), (9_000, 60, "warning"), (3_601, 3_601, "failing")]
)
def test_old_task_fails_only_if_no_other_task_settles(age, quiet, state):
    assert checks.check_tasks(Progress(NOW, 0, NOW - quiet, (1, NOW - age))).state == state


def test_only_a_shared_cluster_works_without_gateways():
    assert [checks.check_gateways({}, is_shared=one).state for one in (True, False)] == ["warning", "failing"]


def test_one_funded_relayer_is_enough():
    assert checks.check_relayers({"a": None, "b": RelayerFunds("1 ETH", 9)}).state == "warning"


def test_passing_chain_check_states_its_limit_and_does_not_change_with_time():
    fresh, older = (checks.check_chain(Progress(NOW - age, 0, 0, None), NOW) for age in (4, 195))
    assert fresh == older
    assert "at most 10 min old" in older.summary
