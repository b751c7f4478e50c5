"""Tests of the exchange of records between whole gateways, with failing and hostile peers, in simulated time."""

import asyncio
import json
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import wraps
from itertools import combinations, count
from typing import Any

import pytest

from services.gateway.records.feed import BURST_SECONDS, INVALID_RECORD_BYTES, RATES
from services.gateway.records.log import MAX_IN_ATTEMPT
from services.gateway.records.pages import MAX_PAGE_RECORDS, Scope, SignedRecord, encode_page
from services.gateway.records.polling import RELAYS, ROTATION_SECONDS
from services.gateway.records.tasks import GRACE_BLOCKS
from tests.kit.chain.fake import FakeChain
from tests.kit.chain.tasks import build_task
from tests.kit.record_sites import (
    RecordSite,
    build_proposal_record,
    build_report,
    build_vote,
    get_signer,
    open_sites,
    sort_values,
)
from tests.kit.simulated_time import simulate
from zarathustra.bus.records import Header, Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, Topic
from zarathustra.gateways.client import Response
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

INSTANT_S = 0.001  # simulated time advances only when all work is done


def simulated[**P](test: Callable[P, Coroutine[Any, Any, None]]) -> Callable[P, None]:
    @wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        simulate(test(*args, **kwargs))

    return run


async def start(sites: Iterable[RecordSite]) -> None:
    for site in sites:
        site.start()
    await asyncio.sleep(3)


def cut(first: RecordSite, second: RecordSite) -> None:
    first.internet.cut.add(frozenset({first.url, second.url}))


def sign(record: Record, **changes: Any) -> SignedRecord:
    return replace(SignedRecord.from_bus(record, 0), **changes)


def serve(site: RecordSite, records: Sequence[SignedRecord] | bytes) -> list[Mapping[str, str]]:
    """Replace a site's gateway with a server that sends the same page at once for every poll. Return its polls."""
    page = records if isinstance(records, bytes) else encode_page("again", [one.encode() for one in records])
    polls: list[Mapping[str, str]] = []

    async def respond(_client: str, query: Mapping[str, str]) -> Response:
        polls.append(query)
        return Response(200, page)

    site.internet.servers[site.url] = respond
    return polls


@simulated
async def test_every_vote_reaches_every_broker_once_and_without_waiting() -> None:
    async with open_sites(5) as (sites, task):
        await start(sites)
        votes = [build_vote(site.number, task) for site in sites]
        for site, vote in zip(sites, votes, strict=True):
            site.broker.append(vote)

        await asyncio.sleep(INSTANT_S)
        assert all(site.list_values() == sort_values(votes) for site in sites)
        await asyncio.sleep(2 * ROTATION_SECONDS)
        assert all(site.list_values() == sort_values(votes) for site in sites)
        assert sites[0].count("peers", state="connected") == 4


@simulated
async def test_proposal_is_written_only_after_its_report_is_stored() -> None:
    class FullStore(MemoryStore):
        is_full = True

        async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
            if self.is_full:
                raise Retry(Reason.STORE_FULL, "no room")
            return await super().add(data, is_pinned=is_pinned)

    async with open_sites(2) as ((ours, theirs), task):
        ours.store = store = FullStore()
        await start([ours, theirs])
        report, vote = build_report(task), build_vote(1, task)
        proposal = build_proposal_record(1, task, report)
        theirs.broker.append(proposal)
        theirs.broker.append(vote)
        await asyncio.sleep(1)
        await theirs.store.add(report)  # on a shared cluster, it may take a while to arrive from the performer's store
        await asyncio.sleep(5)
        assert (ours.list_values(Topic.EVALUATIONS), ours.list_values()) == ([], [vote.value])

        store.is_full = False
        await asyncio.sleep(2)
        [imported] = ours.broker.get_deliveries(Topic.EVALUATIONS)
        assert await ours.store.fetch(compute_cid(report), max_bytes=4_096) == report
        assert (imported.record.key, imported.record.value) == (proposal.key, proposal.value)
        assert all(imported.record.headers[name] == proposal.headers[name] for name in ("id", "type", "signature"))


@simulated
async def test_file_that_is_no_report_never_leaves_the_store() -> None:
    async with open_sites(2) as ((ours, theirs), task):
        await start([ours, theirs])
        await ours.store.add(b"an unrevealed model")
        ours.broker.append(build_proposal_record(1, task, b"an unrevealed model"))
        await asyncio.sleep(5)

        assert ours.count("held_records") == 0
        assert ours.count("records_total", source="broker", result="report_mismatch") == 1


@simulated
async def test_votes_cross_cut_links_through_other_sites() -> None:
    async with open_sites(4) as (sites, task):
        for first, second in combinations(sites, 2):
            if second.number - first.number > 1:  # leaves the line 0 - 1 - 2 - 3
                cut(first, second)
        await start(sites)
        votes = [build_vote(0, task), build_vote(3, task)]
        sites[0].broker.append(votes[0])
        sites[3].broker.append(votes[1])
        await asyncio.sleep(1)

        assert all(site.list_values() == sort_values(votes) for site in sites)
        assert sites[0].count("connected_stake_ratio") == 0.5
        assert sites[0].count("peer_up", url=sites[1].url) == 1


@simulated
async def test_relays_change_until_one_has_the_missing_vote() -> None:
    async with open_sites(10) as (sites, task):
        ours, relay, source, *silent = sites
        cut(ours, source)
        polls = [serve(site, []) for site in silent]
        await start([ours])
        assert sum(any(poll["scope"] == Scope.ALL for poll in one) for one in polls) == RELAYS
        await start([relay, source])
        source.broker.append(vote := build_vote(source.number, task))

        async with asyncio.timeout(30 * ROTATION_SECONDS):
            while not ours.list_values():
                await asyncio.sleep(1)
        assert ours.list_values() == [vote.value]


@simulated
async def test_restarted_gateway_loses_and_doubles_nothing() -> None:
    async with open_sites() as (sites, task):
        await start(sites)
        report = build_report(task)
        await sites[1].store.add(report)
        sites[1].broker.append(proposal := build_proposal_record(1, task, report))
        votes = [build_vote(site.number, task, attempt=attempt) for attempt in (0, 1) for site in sites]
        for index, vote in enumerate(votes):
            if index == len(sites):
                await asyncio.sleep(1)
                await sites[0].stop()
            sites[index % len(sites)].broker.append(vote)
        await asyncio.sleep(60)
        sites[0].start()
        await asyncio.sleep(15)

        assert all(site.list_values() == sort_values(votes) for site in sites)
        assert all(site.list_values(Topic.EVALUATIONS) == [proposal.value] for site in sites)


@simulated
async def test_vote_is_written_after_an_outage_of_the_broker_although_its_peer_is_gone() -> None:
    async with open_sites(2) as ((ours, theirs), task):
        await start([ours, theirs])
        ours.broker.is_reachable = False
        theirs.broker.append(vote := build_vote(1, task))
        await asyncio.sleep(5)
        await theirs.stop()
        ours.broker.is_reachable = True
        await asyncio.sleep(2)

        assert ours.list_values() == [vote.value]


@simulated
async def test_records_that_are_ahead_of_our_node_arrive_once_it_catches_up() -> None:
    async with open_sites(2) as ((ours, theirs), task):
        ours.chain = FakeChain(theirs.chain.operators)
        await start([ours, theirs])
        votes = [build_vote(0, task), build_vote(1, task)]
        ours.broker.append(votes[0])
        theirs.broker.append(votes[1])
        await asyncio.sleep(5)
        assert (ours.list_values(), theirs.list_values()) == ([votes[0].value], [votes[1].value])

        ours.chain.put_task(task)
        ours.chain.mine()
        await asyncio.sleep(2)
        assert ours.list_values() == theirs.list_values() == sort_values(votes)


@simulated
async def test_gateways_on_a_shared_broker_forward_for_its_other_operators() -> None:
    async with open_sites(3, members=4) as ((first, second, alone), task):
        second.broker = first.broker
        del first.internet.published.urls[get_signer(3).operator_id]
        await start([first, second, alone])
        report = build_report(task)
        await alone.store.add(report)
        alone.broker.append(build_proposal_record(2, task, report))
        first.broker.append(vote := build_vote(3, task))
        await asyncio.sleep(5)

        assert alone.list_values() == [vote.value]
        assert len(first.list_values(Topic.EVALUATIONS)) <= 2
        assert [await one.store.fetch(compute_cid(report), max_bytes=4_096) for one in (first, second)] == [report] * 2
        assert alone.count("unlisted_stake_ratio") == 0.25


@simulated
async def test_altered_copies_that_arrive_first_suppress_no_record() -> None:
    async with open_sites() as ((ours, honest, hostile), task):
        other = ours.chain.put_task(build_task(name="other"))
        report, vote = build_report(task), build_vote(1, task)
        proposal = build_proposal_record(1, task, report)
        copies = [
            *(sign(vote, type=name) for name in ("Abstained", "EvaluationProposed", "CertificateIssued")),
            sign(vote, task_id=other.task_id),
            sign(vote, operator=get_signer(2).operator_id),
            sign(vote, signature=bytes(65)),
            sign(vote, report=report),
            sign(proposal),
            sign(proposal, report=build_report(other)),
            sign(build_vote(9, task)),
        ]
        serve(hostile, copies)
        ours.broker.append(relabelled := replace(vote, headers={**vote.headers, Header.TYPE: b"Abstained"}))
        await start([ours])
        assert ours.count("held_records") == 0

        await honest.store.add(report)
        honest.broker.append(vote)
        honest.broker.append(proposal)
        await start([honest])
        await asyncio.sleep(10)
        on_broker = [one.record for one in ours.broker.get_deliveries(Topic.ATTESTATIONS) if one.record != relabelled]
        assert [(one.value, one.headers[Header.TYPE]) for one in on_broker] == [(vote.value, b"AttestationSigned")]
        assert ours.list_values(Topic.EVALUATIONS) == [proposal.value]


@simulated
async def test_unusable_copy_on_a_shared_broker_does_not_prevent_the_import(monkeypatch: pytest.MonkeyPatch) -> None:
    async with open_sites(2) as ((ours, theirs), task):
        vote = build_vote(1, task)
        place = ours.broker.find_partition(vote.topic, vote.key)
        ours.broker.append(replace(vote, topic=Topic.EVALUATIONS))
        ours.broker.append(replace(vote, headers={**vote.headers, "padding": bytes(20_000)}))
        with monkeypatch.context() as patch:  # a Kafka producer may choose any partition
            patch.setattr(ours.broker, "find_partition", lambda *_: place._replace(number=(place.number + 1) % 3))
            ours.broker.append(vote)
        theirs.broker.append(vote)
        await start([ours, theirs])

        assert [Header.IMPORTED in one.record.headers for one in ours.broker.read(place, 0, 9)] == [False, True]


@simulated
async def test_flooding_signer_is_limited_and_delays_no_vote() -> None:
    async with open_sites() as ((ours, honest, hostile), task):
        flood = [build_vote(2, task, attempt=attempt, variant=one) for attempt in range(12) for one in range(5)]
        serve(hostile, [sign(one) for one in flood])
        await start([ours, honest])
        honest.broker.append(vote := build_vote(1, task))
        await asyncio.sleep(INSTANT_S)

        assert vote.value in ours.list_values()
        assert len(ours.list_values()) == 12 * MAX_IN_ATTEMPT + 1
        assert sum(one.value in ours.list_values() for one in flood[:5]) == MAX_IN_ATTEMPT


@pytest.mark.parametrize("changes", [{}, {"signature": bytes(65), "value": b"forged"}], ids=["replayed", "forged"])
@simulated
async def test_peer_that_sends_full_pages_without_pause_is_held_to_its_rate(changes: dict[str, bytes]) -> None:
    async with open_sites(2) as ((ours, hostile), task):
        record = sign(build_vote(1, task), **changes)
        polls = serve(hostile, [record] * MAX_PAGE_RECORDS)
        await start([ours])
        await asyncio.sleep(7)

        page_cost = MAX_PAGE_RECORDS * (len(record.encode()) + bool(changes) * INVALID_RECORD_BYTES)
        pages = sum(poll["scope"] == Scope.LOCAL for poll in polls)
        assert 0 < pages <= 1 + (BURST_SECONDS + 10) * RATES[Scope.LOCAL] / page_cost
        assert len(ours.list_values()) == (not changes)


@simulated
async def test_dead_stalling_and_babbling_peers_delay_no_vote() -> None:
    async def stall(_client: str, _query: Mapping[str, str]) -> Response:
        await asyncio.Event().wait()
        raise AssertionError

    malformed = [b"", b"[]", b'{"cursor":"a b","records":[]}', b'{"cursor":"a","records":[1]}', bytes(300_000)]
    fields = [{"time": "now"}, {"time": 0, "value": "%"}, {"time": 0, "task": 1}, {"time": 10**30}]
    malformed += [json.dumps({"cursor": "a", "records": [{"type": "Abstained", **one}]}).encode() for one in fields]
    async with open_sites(2 + len(malformed) + 12, members=128) as ((ours, honest, *others), task):
        for site, number in zip(others, count()):
            site.internet.servers[site.url] = stall
            if number < len(malformed):
                serve(site, malformed[number])
        await start([ours, honest])
        await asyncio.sleep(12)
        honest.broker.append(vote := build_vote(1, task))
        await asyncio.sleep(INSTANT_S)

        assert ours.list_values() == [vote.value]
        assert ours.count("peers", state="failing") == 126


@simulated
async def test_records_of_an_ended_task_are_dropped_and_not_imported_again() -> None:
    async with open_sites() as ((ours, theirs, hostile), task):
        await start([ours, theirs])
        theirs.broker.append(vote := build_vote(1, task))
        await asyncio.sleep(1)
        assert ours.count("held_records") == 1
        ours.chain.close_task(task.task_id)
        ours.chain.mine(GRACE_BLOCKS + 1)
        await asyncio.sleep(1)
        serve(hostile, [sign(vote)])
        await asyncio.sleep(12)

        assert (ours.count("held_records"), ours.list_values()) == (0, [vote.value])
        assert ours.count("records_total", source="peer", result="unknown_task") > 0


@simulated
async def test_gateway_follows_a_peer_to_its_new_url() -> None:
    async with open_sites(2) as ((ours, theirs), task):
        urls, operator = ours.internet.published.urls, get_signer(1).operator_id
        urls[operator] = "https://old.test"
        await start([ours, theirs])
        theirs.broker.append(vote := build_vote(1, task))
        urls[operator] = theirs.url
        ours.chain.mine(5)
        await asyncio.sleep(2)

        assert ours.list_values() == [vote.value]
        assert b"old.test" not in ours.runtime.metrics.render()
