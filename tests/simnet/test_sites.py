"""Tests of operators that each have their own broker, so that every proposal, report and vote crosses a gateway."""

from dataclasses import replace

from tests.kit.simnet.connections import Moment
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BEST_PARAMETERS, BETTER_PARAMETERS, TERMS, open_project
from tests.kit.simnet.sites import get_url, split_into_sites
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Topic

PATIENT = replace(TERMS, seed_delay=6)  # a site without an indexer finds a task at its next sweep


async def test_verdicts_need_only_a_connected_quorum(net: Simnet) -> None:
    internet = split_into_sites(net)
    internet.cut.add(frozenset({get_url(2), get_url(3)}))
    published = await open_project(net, terms=PATIENT)
    for number in (1, 2, 3):
        assert len(net.get_broker(f"gateway-{number}").get_deliveries(Topic.ATTESTATIONS)) == 3

    internet.cut.clear()
    await net.stop_operator(1)
    await net.services["indexer"].crash()
    assert (await published.settle(BETTER_PARAMETERS)).outcome is Outcome.IMPROVED


async def test_gateway_that_is_killed_during_an_import_loses_and_doubles_nothing(net: Simnet) -> None:
    split_into_sites(net)
    published = await open_project(net, terms=PATIENT)
    index = await published.submit(BEST_PARAMETERS)
    await net.crash_plan.wait_for_next("gateway-2", Moment.SENT)
    await net.services["gateway-2"].crash()
    net.start("gateway-2")

    assert (await net.wait_for_outcome(published.project_id, index)).outcome is Outcome.IMPROVED
    for topic, records in ((Topic.EVALUATIONS, 2), (Topic.ATTESTATIONS, 6)):
        values = [one.record.value for one in net.get_broker("gateway-2").get_deliveries(topic)]
        assert len(values) == len(set(values)) == records
