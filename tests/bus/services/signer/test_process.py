"""Tests that the signer process, on real Kafka, signs no conflicting vote after a crash that loses its disk."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DOMAIN, build_record
from tests.kit.paths import ROOT
from tests.kit.signing.holders import ask_at
from tests.kit.signing.values import INPUT_HASH, KEYS, make_vote
from tests.kit.waiting import until
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.topics import Profile, group_name
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.signing.keystore import KeystoreCost, save_bls_keystore, save_ecdsa_keystore
from zarathustra.signing.remote import RemoteSigner

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

PASSWORD = "development"


@pytest.fixture
async def settings(kafka_bootstrap: str, tmp_path: Path) -> Mapping[str, str]:
    """The settings of the signer for KEYS, except the path of its slashing-protection database."""
    await create_topics(
        BusAccess(kafka_bootstrap), profile=Profile.TEST, groups=[group_name("validator", KEYS.operator_id)]
    )
    save_ecdsa_keystore(tmp_path / "signing.json", KEYS.ecdsa, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    save_bls_keystore(tmp_path / "voting.json", KEYS.bls, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    record = build_record(addresses={"AttestationCenter": DOMAIN.verifying_contract})
    (tmp_path / "deployment.json").write_text(dump_record(record))
    return {
        "KAFKA_BOOTSTRAP_SERVERS": kafka_bootstrap,
        "KAFKA_INSTANCE_ID": "signer-0",  # so that it regains the lease immediately after a restart
        "SIGNER_LISTEN": f"unix:{tmp_path}/signer",
        "DEPLOYMENT_FILE": f"{tmp_path}/deployment.json",
        "OPERATOR_KEY_FILE": f"{tmp_path}/signing.json",
        "OPERATOR_KEY_PASSWORD": PASSWORD,
        "BLS_KEY_FILE": f"{tmp_path}/voting.json",
        "BLS_KEY_PASSWORD": PASSWORD,
        "HTTP_LISTEN": "127.0.0.1:0",
    }


@asynccontextmanager
async def running_signer(settings: Mapping[str, str], vote_log: Path) -> AsyncIterator[RemoteSigner]:
    """Start the signer, yield a client once it is ready to vote, and kill it with SIGKILL at the end."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *("-m", "services.signer"),
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], **settings, "VOTE_LOG_FILE": str(vote_log)},
    )
    signer = ask_at(settings["SIGNER_LISTEN"])

    async def votes() -> bool:
        try:
            await signer.fetch_public_key()
        except Retry:
            return False
        return True

    try:
        await until(votes)
        yield signer
    finally:
        process.kill()
        await process.wait()


async def test_killed_signer_that_lost_its_database_signs_only_the_same_vote(
    settings: Mapping[str, str], tmp_path: Path
) -> None:
    async with running_signer(settings, tmp_path / "first.sqlite") as signer:
        signature = await signer.sign_vote(make_vote(), INPUT_HASH)
    async with running_signer(settings, tmp_path / "second.sqlite") as signer:
        with pytest.raises(Invalid) as caught:
            await signer.sign_vote(make_vote(approved=False), INPUT_HASH)
        assert caught.value.reason is Reason.ALREADY_VOTED
        assert await signer.sign_vote(make_vote(), INPUT_HASH) == signature
