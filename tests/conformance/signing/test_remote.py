"""Tests specific to the remote signer: failover, an unreachable signer, TLS and unauthorized callers."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from services.validator.wiring import build_signer_probe
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import FakeChain
from tests.kit.signing.certificates import make_certificates
from tests.kit.signing.holders import ask_at, open_broker, open_candidate, open_desk, open_holder
from tests.kit.signing.operators import OperatorKeys, make_keys, seal_operators
from tests.kit.signing.values import INPUT_HASH, KEYS, make_vote
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.signing.remote import RemoteSigner
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.telemetry.log import get_logger

LOOPBACK = "tcp:127.0.0.1:0"
NOBODY = "unix:/nobody/listens/here"


@pytest.fixture
async def desk(tmp_path: Path) -> AsyncIterator[str]:
    """Start a remote signer that can vote, and yield its address."""
    async with open_holder(open_broker(), tmp_path / "votes") as holder, open_desk(holder, LOOPBACK) as address:
        yield address


async def test_sign_vote_is_retryable_when_no_signer_responds() -> None:
    with pytest.raises(Retry) as caught:
        await ask_at(NOBODY).sign_vote(make_vote(), INPUT_HASH)
    assert caught.value.reason is Reason.SIGNER_UNREACHABLE


async def test_active_signer_signs_when_earlier_ones_are_down_or_on_standby(desk: str, tmp_path: Path) -> None:
    async with (
        open_candidate(open_broker(), tmp_path / "other") as (standby, _),
        open_desk(standby, LOOPBACK) as standby_address,
    ):
        with pytest.raises(Retry) as caught:
            await ask_at(standby_address).fetch_public_key()
        assert caught.value.reason is Reason.LEASE_LOST
        signer = ask_at(NOBODY, standby_address, desk)
        await signer.fetch_public_key()
        assert len(await signer.sign_vote(make_vote(), INPUT_HASH)) == 96


async def test_signer_of_another_operator_signs_nothing(desk: str) -> None:
    stranger = RemoteSigner(EcdsaSigner(make_keys(7).ecdsa, DOMAIN), DOMAIN, [desk])
    for asking in (stranger.fetch_public_key(), stranger.sign_vote(make_vote(), INPUT_HASH)):
        with pytest.raises(Retry) as caught:
            await asking
        assert caught.value.reason is Reason.SIGNER_UNREACHABLE
    assert await ask_at(desk).find_vote(make_vote().task_id, make_vote().attempt, INPUT_HASH) is None


async def test_probe_logs_once_that_the_sealed_set_has_another_voting_key(desk: str) -> None:
    reader = FakeChain(seal_operators(OperatorKeys(KEYS.ecdsa, make_keys(7).bls)))
    probe = build_signer_probe(ask_at(desk), reader, get_logger(component="test"))
    with capture_logs() as lines:
        await probe.ask()
        await probe.ask()
    assert [line["event"] for line in lines] == ["Sealed set has another voting key"]


async def test_tls_client_without_a_certificate_from_the_ca_gets_no_response(tmp_path: Path) -> None:
    ours, others = make_certificates(tmp_path), make_certificates(tmp_path / "others")
    async with open_holder(open_broker(), tmp_path / "votes") as holder, open_desk(holder, LOOPBACK, ours) as address:
        await ask_at(address, certificates=ours).fetch_public_key()
        for certificates in (None, others):
            with pytest.raises(Retry) as caught:
                await ask_at(address, certificates=certificates).fetch_public_key()
            assert caught.value.reason is Reason.SIGNER_UNREACHABLE


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])  # clients send no SNI to an IP address
async def test_new_connections_use_renewed_tls_files_without_a_restart(tmp_path: Path, host: str) -> None:
    ours, late = make_certificates(tmp_path, host), make_certificates(tmp_path / "late", host)
    async with open_holder(open_broker(), tmp_path / "votes") as holder, open_desk(holder, LOOPBACK, ours) as desk:
        address = desk.replace("localhost", host)
        running, outdated = ask_at(address, certificates=ours), ask_at(address, certificates=late)
        late.cert_file.write_bytes(ours.cert_file.read_bytes())  # until the key is copied too, the pair does not match
        make_certificates(tmp_path, host)  # signed by a different CA
        await running.fetch_public_key()
        with pytest.raises(Retry):
            await outdated.fetch_public_key()


async def test_signer_socket_is_accessible_only_to_its_user_and_group(tmp_path: Path) -> None:
    socket = tmp_path / "signer"
    async with open_holder(open_broker(), tmp_path / "votes") as holder, open_desk(holder, f"unix:{socket}"):
        assert socket.stat().st_mode & 0o777 == 0o660


async def test_serving_on_a_non_local_address_requires_certificates(tmp_path: Path) -> None:
    async with open_holder(open_broker(), tmp_path / "votes") as holder:
        with pytest.raises(Invalid) as caught:
            async with open_desk(holder, "tcp:0.0.0.0:0"):
                pass
    assert caught.value.reason is Reason.BAD_SETTING
