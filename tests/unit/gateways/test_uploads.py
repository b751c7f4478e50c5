"""Tests of how clients choose, check and replace the gateways that hold an upload."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from tests.kit.fake_gateways import FakeGateway, build_gateways, build_pool
from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, ProjectId, Wei
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.gateways.replication import PATIENCE_SECONDS, has_enough, replicate
from zarathustra.gateways.uploads import GatewayUploader, build_named_upload
from zarathustra.sdk.projects.uploads import require_upload_format
from zarathustra.store.unixfs import compute_cid

MODEL, SALT, PROJECT = b"a model", b"\x5a" * 32, ProjectId(7)
CID = compute_cid(MODEL)
SEEDS = range(8)


@dataclass
class FakeService:
    is_up: bool = True
    models: list[bytes] = field(default_factory=list)

    async def put(self, content: bytes, _cid: str, **_proof: bytes) -> None:
        if not self.is_up:
            raise Retry(Reason.DROP_BOX_FAILED, "the upload service failed")
        self.models.append(content)


def put_model(gateways: Sequence[FakeGateway], service: Any = None, **options: int) -> float:
    """Upload MODEL, and return the simulated seconds that it took."""

    async def upload() -> float:
        started = asyncio.get_running_loop().time()
        await ProjectUploads(build_pool(gateways, **options), PROJECT, service).put_model(MODEL, salt=SALT)
        return asyncio.get_running_loop().time() - started

    return simulate(upload())


def list_holders(gateways: Sequence[FakeGateway]) -> list[FakeGateway]:
    return [gateway for gateway in gateways if CID in gateway.files and not gateway.fault]


@pytest.mark.parametrize(("count", "holders"), [(1, 1), (3, 2), (4, 2), (9, 4), (128, 5)])
def test_upload_stops_above_a_third_of_the_stake_or_at_five_holders(count: int, holders: int) -> None:
    gateways = build_gateways(*[""] * count)
    put_model(gateways)
    assert [gateway.posts for gateway in gateways if gateway.posts] == [
        [{"cid": CID, "salt": f"0x{SALT.hex()}"}]
    ] * holders


def test_upload_counts_if_the_gateway_is_briefly_too_busy_to_confirm_it() -> None:
    refusals = [(503, {"reason": "unavailable"})] * 2

    class BusyGateway(FakeGateway):
        def answer(self, path: str, *request: Any) -> tuple[int, object]:
            return refusals.pop() if refusals and path.endswith(CID) else super().answer(path, *request)

    put_model([gateway := BusyGateway(1)])
    assert (refusals, len(gateway.posts)) == ([], 1)


def test_gateways_are_sampled_by_stake() -> None:
    gateways = [FakeGateway(0, stake=10**6), *build_gateways(*[""] * 20)]
    for seed in SEEDS:
        put_model(gateways, seed=seed)
    assert [len(gateway.posts) for gateway in gateways] == [len(SEEDS), *[0] * 20]


def test_one_server_and_former_operators_do_not_make_five_holders() -> None:
    def build(url: str, stake: int) -> list[Peer]:
        return [Peer(url.format(number), {OperatorId(bytes([number]) * 20): Wei(stake)}) for number in range(5)]

    assert has_enough(build("https://{}.test", 1), 100)
    assert not has_enough(build("https://one.test/{}", 1), 100)
    assert not has_enough(build("https://{}.test", 0), 100)


@pytest.mark.parametrize("fault", ["dead", "stalling", "store_full", "wrong_phase", "forging", "discarding", "foreign"])
def test_faulty_gateway_is_replaced_within_seconds(fault: str) -> None:
    for seed in SEEDS:
        gateways = build_gateways(fault, "", "")
        assert put_model(gateways, seed=seed) < PATIENCE_SECONDS + 1
        assert len(list_holders(gateways)) == 2
        assert fault != "foreign" or not gateways[0].posts


def test_too_few_holders_is_an_error_that_names_the_causes() -> None:
    with pytest.raises(Retry, match="too few of the operators' gateways accepted the entry") as caught:
        put_model(build_gateways("store_full", "store_full", "dead", ""))
    assert caught.value.details == {"accepted": 1, "failed": "2 store_full, 1 gateway_failed", "answer": "store_full"}
    with pytest.raises(Retry, match="few are published"):
        put_model(build_gateways(""), other_stake=2)
    with pytest.raises(Invalid, match=r"^no_drop_box"):
        put_model([])


def test_gateway_whose_node_lags_gets_the_model_when_it_has_caught_up() -> None:
    (gateway,) = build_gateways("wrong_phase")

    async def upload() -> None:
        asyncio.get_running_loop().call_later(10, setattr, gateway, "fault", "")
        await ProjectUploads(build_pool([gateway]), PROJECT).put_model(MODEL, salt=SALT)

    simulate(upload())
    assert CID in gateway.files


def test_rate_limited_gateway_counts_only_if_an_earlier_attempt_stored_the_model() -> None:
    gateways = build_gateways("too_many_requests", "dead", "")
    with pytest.raises(Retry, match="too_many_requests"):
        put_model(gateways)
    gateways[0].hold(MODEL)
    put_model(gateways)


def test_upload_service_gets_a_copy_only_while_somebody_depends_on_it() -> None:
    for faults, other_stake, copies in [(("", ""), 0, 0), (("", ""), 1, 1), (("dead", "dead"), 0, 1), ((), 1, 1)]:
        service = FakeService()
        put_model(build_gateways(*faults), service, other_stake=other_stake)
        assert len(service.models) == copies
    put_model(build_gateways("", ""), FakeService(is_up=False), other_stake=1)
    with pytest.raises(Retry, match="the upload service failed"):
        put_model(build_gateways(""), FakeService(is_up=False), other_stake=2)


def test_five_gateways_do_not_replace_the_upload_service_while_a_quorum_needs_its_readers() -> None:
    with pytest.raises(Retry, match="the upload service failed"):
        put_model(build_gateways(*[""] * 5), FakeService(is_up=False), other_stake=3)


def test_large_files_are_uploaded_one_at_a_time() -> None:
    gateways, busy = build_gateways(*[""] * 20), [0]

    async def send(_peer: Peer) -> None:
        busy.append(busy[-1] + 1)
        await asyncio.sleep(50)
        busy.append(busy[-1] - 1)

    peers = [gateway.peer for gateway in gateways]
    replicas = simulate(replicate(build_pool(gateways).client, peers, 20, send, transfer_seconds=100))
    assert (len(replicas.holders), max(busy)) == (5, 1)


def test_slow_link_is_not_shared_among_ever_more_gateways() -> None:
    gateways, link, started = build_gateways(*[""] * 20), asyncio.Lock(), []

    async def send(peer: Peer) -> None:
        started.append(peer)
        for _ in range(100):  # ten times as long as expected
            async with link:
                await asyncio.sleep(10)

    peers = [gateway.peer for gateway in gateways]
    assert simulate(replicate(build_pool(gateways).client, peers, 20, send, transfer_seconds=100)).is_enough
    assert len(started) <= 6


def test_gateways_that_were_tried_while_our_link_was_down_are_tried_again() -> None:
    gateways = build_gateways("", "dead", "dead")

    async def send(_peer: Peer) -> None:
        await asyncio.sleep(150)
        gateways[2].fault = ""

    peers = [gateway.peer for gateway in gateways]
    assert simulate(replicate(build_pool(gateways).client, peers, 3, send, transfer_seconds=100)).is_enough


def test_large_model_goes_to_the_same_gateways_in_every_run_and_only_once() -> None:
    gateways = build_gateways(*[""] * 20)
    for seed in range(3):
        simulate(ProjectUploads(build_pool(gateways, seed=seed), PROJECT).put_model(bytes(300_000), salt=SALT))
    assert sum(len(gateway.posts) for gateway in gateways) == 5


def test_link_that_is_too_slow_for_the_reveal_period_fails_the_probe() -> None:
    uploads = ProjectUploads(build_pool([FakeGateway(1, bytes_per_second=125_000)]), PROJECT)
    simulate(uploads.probe(10**8, seconds=900))
    with pytest.raises(Retry, match="needs about 800 s"):
        simulate(uploads.probe(10**8, seconds=700))


def test_project_is_not_sent_to_gateways_that_could_not_receive_its_test_set() -> None:
    uploader = GatewayUploader(build_pool(build_gateways("limited")))
    assert simulate(uploader.put_project([MODEL], is_competition=True, later_bytes=10**7)).failures == {
        "proxy_body_limit": 1
    }


def test_gateway_is_told_the_size_of_a_large_test_set() -> None:
    gateway = FakeGateway(1)
    simulate(GatewayUploader(build_pool([gateway])).put_project([MODEL], is_competition=True, later_bytes=10**8))
    assert gateway.posts == [{"competition": "1", "test_set_bytes": "100000000"}]


def check_format(name: str, *kinds: str) -> None:
    """Run the check before publishing, on a network whose gateways are "new", "old" or "dead"."""
    gateways = [
        FakeGateway(number, fault=kind, formats=["evaluator/9"] if kind == "new" else [])
        for number, kind in enumerate(kinds)
    ]
    reader: Any = SimpleNamespace(gateways=build_pool(gateways), network=SimpleNamespace(upload_url=""))
    simulate(require_upload_format(reader, name))


def test_new_format_is_refused_once_over_a_third_of_the_stake_has_old_gateways() -> None:
    check_format("evaluator/9", "new", "new", "old")
    check_format("evaluator/9", "new", "new", "dead", "dead")  # an outage says nothing about a release
    with pytest.raises(Invalid, match=r"too old for evaluator/9.*gateway-2.test, https://gateway-3.test"):
        check_format("evaluator/9", "new", "new", "old", "old")


def test_project_goes_whole_to_gateways_that_have_room() -> None:
    gateways, files = build_gateways("store_full", "", ""), [b"architecture", b"data"]
    assert simulate(GatewayUploader(build_pool(gateways)).put_project(files, is_competition=True)).is_enough
    assert [gateway.posts for gateway in gateways] == [[], *[[{"competition": "1"}] * 2] * 2]


def test_restoring_uploads_only_where_the_file_is_missing() -> None:
    gateways = build_gateways(*[""] * 4)
    gateways[0].hold(MODEL)
    first = [gateway.peer for gateway in gateways[:2]]
    assert simulate(GatewayUploader(build_pool(gateways)).restore([build_named_upload(MODEL)], first=first)).is_enough
    assert [len(gateway.posts) for gateway in gateways] == [0, 1, 0, 0]


def test_holder_that_does_not_serve_a_revealed_model_is_replaced() -> None:
    for seed in SEEDS:
        gateways = build_gateways("", "", "")
        gateways[0].is_public = False
        simulate(ProjectUploads(build_pool(gateways, seed=seed), PROJECT).restore_model(MODEL, salt=SALT))
        assert len(list_holders(gateways[1:])) == 2
