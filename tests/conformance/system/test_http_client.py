"""Tests of the shared HTTP client's retries, limits and SSRF guard, against servers on loopback."""

import socket

import pytest

from tests.kit.store.hostile import (
    Behaviour,
    answering,
    cut_short,
    fail_without_end,
    hang_up,
    hostile_server,
    send_without_end,
    stay_silent,
)
from zarathustra.core.backoff import Backoff
from zarathustra.system import http_client
from zarathustra.system.http_client import (
    MAX_ERROR_BYTES,
    AddressGuard,
    HttpClient,
    HttpError,
    Response,
    Timeouts,
    open_socket,
)

OK = answering("200 OK", b"fine")


@pytest.fixture(autouse=True)
def no_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_client, "RETRY_BACKOFF", Backoff(0, 30))


async def ask(*script: Behaviour, tries: int = 9, may_be_local: bool = True, stall: float | None = None) -> Response:
    """Send a request by host name to a server that plays the script, one step for each try."""
    async with (
        hostile_server(lambda server, writer: script[len(server.requests) - 1](server, writer)) as server,
        HttpClient(Timeouts(stall=stall), guard=AddressGuard(may_be_local)) as http,
    ):
        return await http.request("POST", server.url.replace("127.0.0.1", "localhost"), max_bytes=1_000, tries=tries)


async def test_transient_failures_are_repeated_up_to_the_number_of_tries() -> None:
    script = hang_up, cut_short, answering("502 Bad Gateway"), answering("429 Busy"), OK
    assert await ask(*script) == Response(200, b"fine")
    assert (await ask(*script, tries=4)).status == 429


@pytest.mark.parametrize(("status", "header"), [(404, "X: y"), (307, "Location: /"), (429, "Retry-After: 3600")])
async def test_refusal_redirect_and_long_wait_are_returned_at_once(status: int, header: str) -> None:
    assert (await ask(answering(f"{status} No", b"", header), OK)).status == status


async def test_endless_response_fails_for_good_and_an_endless_error_page_is_cut() -> None:
    with pytest.raises(HttpError, match="TooLarge"):
        await ask(send_without_end, OK)
    assert len((await ask(fail_without_end)).body) == MAX_ERROR_BYTES


async def test_silent_server_times_out_without_a_total_limit() -> None:
    with pytest.raises(HttpError) as caught:
        await ask(stay_silent, tries=1, stall=0.05)
    assert caught.value.is_timeout


async def test_guard_checks_the_address_that_a_name_resolves_to() -> None:
    with pytest.raises(HttpError) as caught:
        await ask(OK, may_be_local=False)
    assert ("not a public address" in caught.value.cause, caught.value.is_transient) == (True, False)
    assert "localhost" not in str(caught.value)


def test_socket_opens_although_the_system_refuses_a_keepalive_option(monkeypatch) -> None:
    monkeypatch.setattr(socket, "TCP_KEEPCNT", 9_999)
    with open_socket(None, None, (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", 0))) as opened:
        assert opened.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
