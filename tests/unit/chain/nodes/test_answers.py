"""Tests for classifying RPC errors (revert, rate limit, rejection) and for deprioritizing lagging endpoints."""

from typing import Any

import pytest

from zarathustra.chain.nodes.answers import (
    Call,
    CallReverted,
    RateLimited,
    Refused,
    build_error,
    parse_response,
    read_results,
)
from zarathustra.chain.nodes.endpoints import (
    FAR_BEHIND_BLOCKS,
    FAR_BEHIND_S,
    FIRST_REST_S,
    MAX_BATCH,
    REMEMBER_S,
    STILL_LOOKS,
    Endpoints,
)
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

DATA = bytes.fromhex("7a933234")


@pytest.mark.parametrize(
    ("error", "data"),
    [
        ({"code": 3, "message": "execution reverted", "data": "0x7a933234"}, DATA),
        ({"code": -32000, "message": "Execution reverted", "data": "0x7a933234"}, DATA),
        ({"code": 3, "message": "execution reverted: 0x7a933234", "data": "0x7a933234"}, DATA),
        ({"code": -32015, "message": "VM execution error.", "data": "Reverted 0x7a933234"}, DATA),
        ({"code": -32603, "message": "Error: VM Exception: reverted with", "data": {"data": "0x7a933234"}}, DATA),
        ({"code": -32000, "message": "err: execution reverted (supplied gas 100)"}, b""),
        ({"code": -32000, "message": "VM Exception while processing transaction: revert"}, b""),
        ({"code": 3, "message": "", "data": "not hex"}, b""),
    ],
)
def test_revert_is_recognized_in_the_wording_of_any_client(error: dict[str, Any], data: bytes) -> None:
    built = build_error(error)
    assert isinstance(built, CallReverted)
    assert built.data == data


@pytest.mark.parametrize(
    "message",
    [
        "Insufficient funds for gas * price + value",
        "insufficient funds for transfer",
        "InsufficientFunds, Account balance: 0",
        "Upfront cost exceeds account balance",
    ],
)
def test_insufficient_funds_error_is_recognized(message: str) -> None:
    built = build_error({"code": -32000, "message": message})
    assert isinstance(built, Refused)
    assert built.reason is Reason.LOW_BALANCE


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        ({"code": 429, "message": "Your app has exceeded its compute units per second capacity"}, RateLimited),
        ({"code": -32005, "message": "daily request count exceeded, request rate limited"}, RateLimited),
        ({"code": -32007, "message": "50/second request limit reached - reduce calls per second"}, RateLimited),
        (
            {"code": -32000, "message": '429 Too Many Requests: {"code":-32016,"message":"over rate limit"}'},
            RateLimited,
        ),
        ({"code": 15, "message": "Too many request, try again later"}, RateLimited),
        ({"code": 429_001, "message": "Your app has exceeded its concurrent requests capacity"}, RateLimited),
        ({"code": 32_097, "message": "You've reached the free tier limit"}, RateLimited),
        ({"code": -32603, "message": "No server available to handle the request"}, RateLimited),
        ({"code": -32001, "message": "You've reached the usage limit for your current plan"}, RateLimited),
        ({"code": -32000, "message": "requests limited to 100/s"}, RateLimited),
        ({"code": -32000, "message": "the service is under too much load"}, RateLimited),
        ({"code": -32005, "message": "daily limit exceeded"}, RateLimited),
        ({"code": 30, "message": "Request timeout on the free tier, please upgrade your tier"}, Retry),
        ({"code": -32005, "message": "too many requests in one batch"}, Refused),
        ({"code": -32005, "message": "your plan's quota is 10 blocks for eth_getLogs"}, Refused),
        ({"code": -32005, "message": "query returned more than 10000 results"}, Refused),
        ({"code": -32005, "message": "limit exceeded"}, Refused),
        ({"code": -32602, "message": "block range is too wide"}, Refused),
        ("no", Refused),
        ({"code": [3], "message": []}, Refused),
        ({}, Refused),
    ],
)
def test_limit_errors_are_classified_as_rate_limits_or_refusals(error: Any, kind: type[Retry]) -> None:
    assert type(build_error(error)) is kind


# ---- endpoints


def judge(endpoints: Endpoints, now: float, *heads: int | None) -> list[str]:
    """Report a head block for each endpoint, and return the URLs in the order in which they would be tried."""
    for endpoint, head in zip(endpoints.all, heads, strict=True):
        endpoint.head = None if head is None else BlockNumber(head)
    endpoints.demote_lagging(now)
    return list_urls(endpoints, now)


def list_urls(endpoints: Endpoints, now: float) -> list[str]:
    return [endpoint.url for endpoint in endpoints.list_usable(now)]


def test_node_far_behind_is_temporarily_deprioritized() -> None:
    endpoints = Endpoints(["a", "b"])
    assert judge(endpoints, 0.0, 100, 100 + FAR_BEHIND_BLOCKS) == ["a", "b"]
    assert judge(endpoints, 1.0, 100, 101 + FAR_BEHIND_BLOCKS) == ["b", "a"]
    endpoints.all[0].note_success()  # a successful in-flight call does not prove a current head
    assert list_urls(endpoints, 1.0) == ["b", "a"]
    assert list_urls(endpoints, 1.0 + FAR_BEHIND_S) == ["a", "b"]


def test_node_slightly_behind_for_long_is_deprioritized() -> None:
    endpoints = Endpoints(["a", "b"])
    for now in range(0, int(FAR_BEHIND_S) + 1, 10):
        judge(endpoints, float(now), 100, 101 + now // 10)
    assert list_urls(endpoints, FAR_BEHIND_S) == ["b", "a"]


def test_constantly_lagging_node_stays_deprioritized() -> None:
    """An endpoint is compared with the others' heads of 30 seconds ago, and not with older heads."""
    endpoints = Endpoints(["a", "b"])
    for now in range(0, 101, 10):
        judge(endpoints, float(now), 96 + now // 10, 100 + now // 10)
    assert list_urls(endpoints, 100.0) == ["b", "a"]


def test_absurdly_high_stalled_head_does_not_outrank_an_advancing_one() -> None:
    endpoints = Endpoints(["healthy", "broken"])
    for look in range(STILL_LOOKS + 6):
        judge(endpoints, 15.0 * look, 200 + look // 2, 10**9)  # some slots are missed
        if look >= STILL_LOOKS:
            assert list_urls(endpoints, 15.0 * look) == ["healthy", "broken"]


def test_absurdly_high_head_is_distrusted_at_once_if_two_others_agree() -> None:
    endpoints = Endpoints(["broken", "a", "b"])
    for look in range(6):
        assert judge(endpoints, 15.0 * look, 10**9 + look, 200 + look, 201 + look) == ["a", "b", "broken"]


def test_node_that_misses_a_slot_is_preferred_to_a_syncing_node() -> None:
    endpoints = Endpoints(["syncs", "healthy"])
    for look, head in enumerate((1_000, 1_000, 1_001, 1_001, 1_002)):
        assert judge(endpoints, 15.0 * look, 10 * look, head) == ["healthy", "syncs"]


def test_two_nodes_at_block_zero_do_not_outvote_a_healthy_node() -> None:
    endpoints = Endpoints(["a", "b", "healthy"])
    for look in range(6):
        assert judge(endpoints, 15.0 * look, 0, 0, 20_000 + look)[0] == "healthy"


def test_no_node_is_deprioritized_if_none_responds() -> None:
    endpoints = Endpoints(["a", "b"])
    endpoints.demote_lagging(0.0)
    assert list_urls(endpoints, 0.0) == ["a", "b"]


def test_no_node_is_deprioritized_if_all_heads_are_stalled_or_unknown() -> None:
    endpoints = Endpoints(["a", "b", "c"])
    for now in (0.0, FAR_BEHIND_S, 2 * FAR_BEHIND_S):
        judge(endpoints, now, 100, 100, None)
    assert list_urls(endpoints, 2 * FAR_BEHIND_S) == ["a", "b", "c"]


def test_backoff_grows_with_consecutive_failures_but_not_with_refusals() -> None:
    endpoint = Endpoints(["a"]).all[0]
    endpoint.note_failure(Refused("range"), 0.0)
    assert endpoint.get_backoff_seconds(0.0) == 0.0
    for factor in (1, 2, 4):
        endpoint.note_failure(Retry(Reason.RPC_TIMEOUT, "ask node"), 0.0)
        assert endpoint.get_backoff_seconds(0.0) == factor * FIRST_REST_S
    endpoint.note_success()
    assert endpoint.get_backoff_seconds(0.0) == 0.0


def test_batch_size_limit_is_remembered_temporarily() -> None:
    endpoint = Endpoints(["a"]).all[0]
    endpoint.limit_batch_size(3, 0.0)
    endpoint.limit_batch_size(12, 0.0)
    assert [endpoint.get_batch_limit(now) for now in (0.0, REMEMBER_S)] == [3, MAX_BATCH]


@pytest.mark.parametrize("number", [None, [], {}, "1", 7])
def test_response_with_an_unknown_id_leaves_the_batch_incomplete(number: Any) -> None:
    calls = [Call("eth_blockNumber", ()), Call("eth_chainId", ())]
    with pytest.raises(Retry, match="incomplete"):
        read_results(calls, [{"id": 0, "result": "0x1"}, {"id": number, "result": "0x1"}])


def test_rate_limit_error_without_an_id_applies_to_the_whole_batch() -> None:
    calls = [Call("eth_blockNumber", ()), Call("eth_chainId", ())]
    with pytest.raises(RateLimited):
        read_results(calls, [{"id": None, "error": {"code": 429, "message": "slow down"}}])


# ---- HTTP


@pytest.mark.parametrize(
    ("status", "headers", "retry_after_s"),
    [(429, {}, None), (429, {"Retry-After": "7"}, 7.0), (503, {"Retry-After": "7"}, 7.0)],
)
def test_too_many_requests_response_reports_the_wait_time(
    status: int, headers: dict[str, str], retry_after_s: float | None
) -> None:
    """The rate limit counts even if the body is a valid response."""
    with pytest.raises(RateLimited) as caught:
        parse_response(status, headers, b"{}")
    assert caught.value.retry_after_s == retry_after_s


@pytest.mark.parametrize("content", [b"5", b'"0x5"', b"null", b"<html>", b""])
def test_response_that_is_not_json_rpc_is_a_node_failure(content: bytes) -> None:
    with pytest.raises(Retry, match=r"^rpc_error:"):
        parse_response(503, {}, content)


@pytest.mark.parametrize("status", [200, 500])
def test_valid_response_with_a_retry_after_header_is_accepted(status: int) -> None:
    """Some gateways send `Retry-After` with every response."""
    assert parse_response(status, {"Retry-After": "5"}, b"{}") == {}


@pytest.mark.parametrize(("status", "is_refusal"), [(400, True), (413, True), (500, False), (404, False)])
def test_plain_text_error_is_a_refusal_or_node_failure_depending_on_status(status: int, is_refusal: bool) -> None:
    with pytest.raises(Retry) as caught:
        parse_response(status, {}, b"response too large")
    assert isinstance(caught.value, Refused) == is_refusal


def test_geth_host_name_rejection_names_the_flag_to_set() -> None:
    with pytest.raises(Retry, match="vhosts"):
        parse_response(403, {}, b"invalid host specified")


def test_single_response_wrapped_in_a_list_is_accepted() -> None:
    assert read_results([Call("eth_chainId", ())], [{"id": 0, "result": 5}]) == [5]
