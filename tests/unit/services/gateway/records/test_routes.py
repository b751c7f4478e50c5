"""Tests of the record log's cursors and memory limit, and of the limits of the public route."""

import asyncio
import json
from dataclasses import replace

import pytest
from aiohttp.test_utils import make_mocked_request

from services.gateway.records import log as record_log
from services.gateway.records.intake import verify_record
from services.gateway.records.pages import MAX_PAGE_RECORDS, SignedRecord, parse_page
from services.gateway.records.routes import MAX_WAITING_OF_CLIENT, REQUESTS_PER_MINUTE, RecordRoutes
from services.gateway.records.settings import RecordSettings
from services.gateway.records.site import Site
from services.gateway.records.tasks import ActiveTasks
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import FakeChain
from tests.kit.chain.tasks import build_task, name_task
from tests.kit.record_sites import build_members, build_vote
from tests.kit.waiting import let_others_run, within
from zarathustra.chain.deployments.deploy_parameters import MAX_ATTEMPTS
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Attempt
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import load_settings

VOTE = verify_record(SignedRecord.from_bus(build_vote(0, build_task()), 0), DOMAIN)


class Gateway:
    def __init__(self) -> None:
        self.site = Site(DOMAIN, ActiveTasks(FakeChain(build_members(1))), Runtime("gateway"))
        self.routes = RecordRoutes(self.site, "X-Real-IP")

    def add(self, number: int, *, is_local: bool = True, **changes: bytes) -> SignedRecord:
        signed = replace(VOTE.signed, task_id=name_task(number), **changes)  # type: ignore[arg-type]
        entry = self.site.log.add(replace(VOTE, signed=signed))
        self.site.log.offer(entry, signed)
        if is_local:
            self.site.log.mark_local(entry)
        return signed

    async def poll(self, client: str = "peer", **query: str) -> tuple[str, list[SignedRecord]]:
        response = await self.routes.respond(client, query)
        assert isinstance(response.body, bytes)
        return parse_page(response.body)


@pytest.mark.parametrize("report", [b"", bytes(4_096)], ids=["by count", "by size"])
async def test_pages_list_every_record_once_and_in_order(report: bytes) -> None:
    gateway = Gateway()
    added = [gateway.add(number, report=report) for number in range(MAX_PAGE_RECORDS + 1)]
    cursor, read = await gateway.poll()
    assert len(read) < len(added)
    while (page := await gateway.poll(after=cursor))[1]:
        cursor, read = page[0], read + page[1]

    assert read == added


def test_signer_may_vote_in_every_attempt_of_the_longest_task_but_not_without_limit() -> None:
    def add(attempt: int) -> None:
        log.add(replace(VOTE, signed=replace(VOTE.signed, value=attempt.to_bytes(2)), attempt=Attempt(attempt)))

    log = record_log.RecordLog()
    for attempt in range(max(MAX_ATTEMPTS, record_log.MAX_IN_TASK)):
        add(attempt)
    with pytest.raises(Invalid, match="too many records"):
        add(1_000)


async def test_local_scope_leaves_out_imported_records() -> None:
    gateway = Gateway()
    imported, local = gateway.add(1, is_local=False), gateway.add(2)

    assert (await gateway.poll(scope="local"))[1] == [local]
    assert (await gateway.poll(scope="all"))[1] == [imported, local]


async def test_cursor_from_before_a_restart_replays_everything() -> None:
    before, after = Gateway(), Gateway()
    before.add(1)
    added = [after.add(1), after.add(2)]

    for cursor in ((await before.poll())[0], "9" * 5_000, "x.²"):
        assert (await after.poll(after=cursor))[1] == added


async def test_signer_over_its_memory_limit_loses_its_oldest_records_only(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(record_log, "MAX_SIGNER_BYTES", 2 * len(VOTE.signed.encode()))
    gateway = Gateway()
    other = gateway.add(0, operator=bytes(20))
    oldest, *newer = [gateway.add(number) for number in range(3)]

    assert (await gateway.poll())[1] == [other, *newer]
    assert gateway.site.log.find(oldest) is not None  # so a replay is still a duplicate


async def test_poll_past_the_limit_on_waiting_is_served_at_once() -> None:
    gateway = Gateway()
    waiting = [asyncio.create_task(gateway.poll(wait="25")) for _ in range(MAX_WAITING_OF_CLIENT)]
    await let_others_run()

    assert (await within(gateway.poll(wait="25")))[1] == []
    assert not any(one.done() for one in waiting)
    added = gateway.add(1)
    assert [records for _, records in await within(asyncio.gather(*waiting))] == [[added]] * len(waiting)


async def test_address_past_its_rate_limit_is_refused_and_others_are_not() -> None:
    gateway = Gateway()
    for _ in range(REQUESTS_PER_MINUTE):
        await gateway.routes.respond("flooder", {})
    refused = await gateway.routes.respond("flooder", {"wait": "25"})

    assert (refused.status, refused.headers["Retry-After"]) == (429, "60")
    assert json.loads(refused.text or "")["reason"] == "too_many_requests"
    assert (await gateway.routes.respond("peer", {})).status == 200


@pytest.mark.parametrize("address, status", [("", 200), ("172.18.0.1", 200), ("8.8.8.8", 429), ("2a00:1::1", 429)])
async def test_proxy_that_hides_addresses_gives_peers_no_shared_limit(address: str, status: int) -> None:
    routes = Gateway().routes
    request = make_mocked_request("GET", "/", {"X-Real-IP": address})
    for _ in range(REQUESTS_PER_MINUTE):
        await routes.on_records(request)
    assert (await routes.on_records(request)).status == status


@pytest.mark.parametrize("name, value", [("scope", "mine"), ("wait", "-1"), ("wait", "nan"), ("wait", "9" * 5_000)])
async def test_bad_parameter_is_named_in_the_refusal(name: str, value: str) -> None:
    refused = await Gateway().routes.respond("peer", {name: value})

    assert refused.status == 400
    assert json.loads(refused.text or "")["detail"].lower().startswith(name)


def test_malformed_address_range_is_rejected() -> None:
    assert load_settings(RecordSettings, {"PEER_NETWORKS": "10.0.0.0/8, ::1"}).parse_peer_networks()
    with pytest.raises(Invalid, match="PEER_NETWORKS needs ranges"):
        load_settings(RecordSettings, {"PEER_NETWORKS": "lan"})
