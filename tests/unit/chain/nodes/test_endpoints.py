"""Tests for validating RPC URLs and for an endpoint's backoff after a failure."""

import pytest

from zarathustra.chain.nodes.answers import RateLimited
from zarathustra.chain.nodes.endpoints import FIRST_REST_S, SHORTEST_REST_S, Endpoint, Endpoints, validate_url
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason


@pytest.mark.parametrize("url", ["http://127.0.0.1:8545", "https://me:key@rpc.example.org./v1/key?x=1", "http://[::1]"])
def test_valid_node_url_is_accepted(url: str) -> None:
    validate_url(url)


@pytest.mark.parametrize(
    "url",
    [
        "",
        "localhost:8545",
        "ws://node",
        "http://",
        "http://[::1",
        "http://node:99999",
        "http://a..b",
        f"http://{'a' * 64}",
    ],
)
def test_invalid_node_url_is_rejected_permanently(url: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        validate_url(url)


def test_rate_limit_backoff_is_the_requested_time_with_a_minimum() -> None:
    endpoint = Endpoint("http://node")
    rests = []
    for now, seconds in ((100.0, 30.0), (130.0, 0.0), (131.0, 0.0)):
        endpoint.note_failure(RateLimited("slow down", seconds), now)
        rests.append(endpoint.get_backoff_seconds(now))
    assert rests == pytest.approx([30.0, 2 * SHORTEST_REST_S, 4 * SHORTEST_REST_S])


def test_concurrent_rate_limited_requests_count_as_one_failure() -> None:
    endpoint = Endpoint("http://node")
    for _ in range(8):
        endpoint.note_failure(RateLimited("slow down", None), 0.0)
    assert endpoint.get_backoff_seconds(0.0) == FIRST_REST_S


def test_success_resets_earlier_failures() -> None:
    endpoints = Endpoints(["http://node"])
    (endpoint,) = endpoints.all
    for now in (0.0, 10.0, 20.0):
        endpoint.note_failure(RateLimited("slow down", None), now)
    assert endpoints.find_rate_limit_wait(20.0) == 4 * FIRST_REST_S
    endpoint.note_success()
    assert (endpoints.find_rate_limit_wait(0.0), endpoint.get_backoff_seconds(0.0)) == (None, 0.0)
    endpoint.note_failure(Retry(Reason.RPC_TIMEOUT, "ask node"), 0.0)
    assert endpoint.get_backoff_seconds(0.0) == FIRST_REST_S


def test_block_not_yet_available_does_not_count_as_a_node_failure() -> None:
    endpoint = Endpoint("http://node", is_identified=True)
    endpoint.note_failure(Retry(Reason.STALE_HEAD, "node lacks the last block of a range"), 0.0)
    assert (endpoint.failure, endpoint.get_backoff_seconds(0.0), endpoint.is_identified) == (None, 0.0, True)
    endpoint.note_failure(Retry(Reason.RPC_UNREACHABLE, "ask node"), 0.0)
    assert not endpoint.is_identified  # a different node may respond at this URL next


def test_pause_is_the_shorter_wait_of_two_rate_limited_nodes() -> None:
    endpoints = Endpoints(["http://slow", "http://quick"])
    for endpoint, seconds in zip(endpoints.all, (9.0, 5.0), strict=True):
        endpoint.note_failure(RateLimited("slow down", seconds), 0.0)
    assert [endpoints.find_rate_limit_wait(now) for now in (0.0, 7.0)] == [5.0, 0.0]


def test_rate_limited_endpoint_is_unusable_until_its_wait_ends() -> None:
    endpoints = Endpoints(["http://node"])
    endpoints.all[0].note_failure(RateLimited("slow down", 5.0), 0.0)
    assert [len(endpoints.list_usable(now)) for now in (4.9, 5.0)] == [0, 1]
