"""Runs the client, gateway and relayer of the previous release, from git, against those of this release."""

import asyncio
import os
import pickle
import sys
from asyncio.subprocess import Process
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.competition import ENTRANTS, PRIZE_TERMS, Contest
from tests.kit.chain.market import ACCOUNTS, OPERATOR_KEYS, OWNER, TestMarket, Verdict
from tests.kit.chain.releases import on_released_contracts
from tests.kit.paths import ROOT
from tests.kit.relayer import BOARD_ARTEFACTS, FUNDS, LABELS, RELAYER, RELAYER_KEY, add_release_key
from tests.kit.released_code import LAST_RELEASE, extract_runnable_release
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.scoring.evaluator_service import wait_until_ready
from tests.kit.store.stores import serve_store
from tests.kit.uploads import build_large_model, prepare_for
from tests.kit.waiting import until, within
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.core.errors import Retry
from zarathustra.core.types import OperatorId
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.relaying.client import RelayerClient
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, save_network
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PASSWORD, WALLET = "correct horse", "0x" + "77" * 20
MODEL, BASELINE = build_large_model(3 * CHUNK_BYTES), build_large_model(2 * CHUNK_BYTES, seed=1, bias=3)
CID = compute_cid(MODEL)
CLIENT_SECONDS = 300

# This release is installed, so a process would silently fall back to it.
CHECK_IMPORTS = """
import os, runpy, services, zarathustra
for package in (services, zarathustra):
    assert list(package.__path__) == [os.path.join(os.environ["PYTHONPATH"], package.__name__)], package
"""
RUN_MODULE = "runpy.run_module({!r}, run_name='__main__')"
# Both releases run this, so it imports only paths that both have.
USE_SDK = """
import asyncio, pathlib, pickle
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.signing.keys import EcdsaSecretKey

async def main():
    async with open_client(load_network(pathlib.Path("network.json")), EcdsaSecretKey.from_int(key)) as client:
        uploads, files = ProjectUploads(client.reader.gateways, 1), client.reader.artefacts
        {}

globals().update(pickle.loads(pathlib.Path("variables").read_bytes()))
asyncio.run(main())
"""
ENTER_ALL = """from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition
        from zarathustra.sdk.submissions.tickets import TicketFolder
        for project, code in codes.items():
            options = EntryOptions(pay_to=b"w" * 20, join_code=code)
            folder = TicketFolder(pathlib.Path("tickets"))
            for model in models:
                await enter_competition(client, folder, project, model, options, print)"""


@dataclass(frozen=True)
class Programs:
    """Runs the programs of the release in `code` as processes in the contest's folder."""

    code: Path
    contest: Contest
    rpc_url: str

    @asynccontextmanager
    async def start(self, script: str, *arguments: str, **settings: str) -> AsyncIterator[Process]:
        folder, command = self.contest.folder, (sys.executable, "-c", CHECK_IMPORTS + script, *arguments)
        settings |= {"PATH": os.environ["PATH"], "HOME": str(folder), "PYTHONPATH": str(self.code)}
        process = await asyncio.create_subprocess_exec(*command, cwd=folder, env=settings)
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                process.terminate()
            await within(process.wait())

    async def use_sdk(self, statement: str, **variables: object) -> None:
        variables.setdefault("key", int.from_bytes(ACCOUNTS[OWNER].reveal()))
        (self.contest.folder / "variables").write_bytes(pickle.dumps(variables))
        async with self.start(USE_SDK.format(statement)) as process:
            assert await asyncio.wait_for(process.wait(), CLIENT_SECONDS) == 0

    async def run_as_entrant(self, command: str) -> None:
        async with self.start(
            RUN_MODULE.format("zarathustra.cli"),
            *command.split(),
            ZARATHUSTRA_NETWORK="network.json",
            ZARATHUSTRA_KEY_FILE="entrant.json",
            ZARATHUSTRA_KEY_PASSWORD_FILE="password",
            ZARATHUSTRA_TICKETS="tickets of entrant 0",
        ) as process:
            assert await asyncio.wait_for(process.wait(), CLIENT_SECONDS) == 0

    @asynccontextmanager
    async def serve(self, name: str, address: str = "", **settings: str) -> AsyncIterator[str]:
        address = address or f"127.0.0.1:{find_free_port()}"
        settings |= {"ETH_RPC_URLS": self.rpc_url, "DEPLOYMENT_FILE": "deployment.json", "PEER_NETWORKS": "127.0.0.0/8"}
        async with self.start(RUN_MODULE.format(f"services.{name}"), HTTP_LISTEN=address, **settings):
            await wait_until_ready(address)
            yield address

    @asynccontextmanager
    async def serve_gateway(self, operators: Sequence[OperatorId], **settings: str) -> AsyncIterator[Fetcher]:
        """Publish and run a gateway with an empty store, and yield a reader of that store."""
        market, public = self.contest.market, f"127.0.0.1:{find_free_port()}"
        for operator in operators:
            await GatewaysContract(market.owner, market.deployment).set_url(operator, f"http://{public}")
        names = ",".join(f"0x{one.hex()}" for one in operators)
        async with (
            serve_store(self.contest.folder / names) as url,
            self.serve("gateway", IPFS_API_URL=url, PUBLIC_LISTEN=public, OPERATORS=names, **settings),
            Fetcher(list_endpoints(url)) as store,
        ):
            yield store

    @asynccontextmanager
    async def serve_relayer(self, address: str) -> AsyncIterator[None]:
        await self.contest.market.rpc.call("anvil_setBalance", f"0x{RELAYER.hex()}", hex(FUNDS))
        funds = {"RELAYER_KEY_FILE": "relayer.json", "RELAYER_KEY_PASSWORD": PASSWORD, "MAX_BONDS": "ETH=10"}
        async with (
            self.serve("evaluator") as evaluator,
            self.serve("relayer", address, EVALUATOR_ADDRESS=f"tcp:{evaluator}", DATA_DIR="relayer", **funds),
        ):
            yield


@pytest.mark.slow
@on_released_contracts
@pytest.mark.parametrize("is_client_old", [False, True], ids=["old_services", "old_client"])
async def test_client_and_peer_work_with_services_of_the_other_release(
    market: TestMarket, anvil: Anvil, tmp_path: Path, is_client_old: bool
) -> None:
    contest = prepare_for(Contest(market, "", tmp_path, project_id=1), MODEL, BASELINE)
    old, new = prepare_releases(contest, anvil)
    client, server = (old, new) if is_client_old else (new, old)
    last, *others = (keys.operator_id for keys in OPERATOR_KEYS)
    relayer = f"127.0.0.1:{find_free_port()}"
    write_files(contest, anvil.url, f"http://{relayer}")

    async with server.serve_gateway(others):
        async with server.serve_relayer(relayer):
            await reach_free_claim(client, contest)
        await reveal_and_download(client, contest)  # without the relayer, which would upload the model itself
        async with client.serve_gateway([last]) as store:
            await until(lambda: has_files(store, BASELINE, contest.test_set, MODEL))


@pytest.mark.slow
@on_released_contracts
@pytest.mark.parametrize("is_client_old", [False, True], ids=["old_relayer", "old_client"])
async def test_best_entry_is_kept_by_a_relayer_of_the_other_release(
    market: TestMarket, anvil: Anvil, tmp_path: Path, is_client_old: bool
) -> None:
    contest = add_release_key(Contest(market, "", tmp_path, BOARD_ARTEFACTS))
    old, new = prepare_releases(contest, anvil)
    client, server = (old, new) if is_client_old else (new, old)
    address, account = f"127.0.0.1:{find_free_port()}", contest.entrant(0).address
    relayer = RelayerClient(f"http://{address}", market.deployment, may_be_local=True)
    write_files(contest, anvil.url, relayer.url)
    settings = {"RELAYER_KEY_FILE": "relayer.json", "RELAYER_KEY_PASSWORD": PASSWORD, "DATA_DIR": "relayer"}
    settings |= {"MAX_BONDS": "ETH=10", "EVALUATOR_ADDRESS": "unix:/unused", "BATCH_SECONDS": "0"}
    await market.rpc.call("anvil_setBalance", f"0x{RELAYER.hex()}", hex(FUNDS))

    async with new.serve_gateway([keys.operator_id for keys in OPERATOR_KEYS]):
        async with server.serve("relayer", address, **settings):
            for slots in (0, 1):
                project = contest.artefacts, await contest.add_deadline(replace(PRIZE_TERMS, invited_entries=slots))
                await new.use_sdk(
                    "await fund_project(client, *project, payment=None, test_set=rows)",
                    project=project,
                    rows=contest.test_set,
                )
                await market.certify(Verdict())
                await relayer.put_labels(slots + 1, LABELS)
            [invitation] = await invite(replace(contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER])), 2, 1)
            models, key = [square_parameters(noise=one / 5) for one in range(4)], int.from_bytes(ENTRANTS[0].reveal())
            await client.use_sdk(ENTER_ALL, key=key, models=models, codes={1: None, 2: invitation.code})
        async with new.serve("relayer", address, **settings):  # it also opens the old relayer's database
            entered, invited = [(await relayer.fetch_history(one, account)).rows for one in (1, 2)]
            [shown] = (await relayer.fetch_board(2)).rows
    assert [row.is_stored for row in entered] == [True, False, True, True]
    counting = invited[0]
    assert (await contest.reader.holdout.fetch_choice(2, account)).commitments == (counting.commitment,)
    assert (counting.is_stored, counting.public_score) == (True, shown.score)


def prepare_releases(contest: Contest, anvil: Anvil) -> tuple[Programs, Programs]:
    old = extract_runnable_release(LAST_RELEASE, contest.folder / "old")
    return Programs(old, contest, anvil.url), Programs(ROOT, contest, anvil.url)


def write_files(contest: Contest, rpc_url: str, relayer_url: str) -> None:
    folder, record = contest.folder, contest.market.record
    file = NetworkFile((rpc_url,), "", record, (), PROCESSOR_ENGINES, formats=KNOWN_FORMATS, relayers=(relayer_url,))
    save_network(file, folder / "network.json")
    (folder / "deployment.json").write_text(dump_record(record))
    (folder / "model.safetensors").write_bytes(MODEL)
    (folder / "password").write_text(PASSWORD)
    for name, key in (("entrant", ENTRANTS[0]), ("relayer", RELAYER_KEY)):
        save_ecdsa_keystore(folder / f"{name}.json", key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)


async def reach_free_claim(client: Programs, contest: Contest) -> None:
    """Publish the competition, enter it without ETH, release its test set, and wait for the relayer's true claim."""
    project, test_set = (contest.artefacts, await contest.add_deadline(PRIZE_TERMS)), contest.test_set
    await client.use_sdk(
        "await fund_project(client, *project, payment=None, test_set=rows)", project=project, rows=test_set
    )
    await contest.market.certify(Verdict())
    await client.run_as_entrant(f"submission submit 1 model.safetensors --force --leave-with-relayer {WALLET}")
    await contest.warp((await contest.fetch()).release_from)
    await client.use_sdk("await release_test_set(client, 1, rows)", rows=test_set)
    [scores] = await score_test_set(contest.artefacts, test_set, [MODEL])
    await contest.end_check(Verdict(scores.code, scores.champion_score, scores.champion_score))
    await contest.wait_for(lambda competition: competition.claims > 0)
    [claim] = await contest.reader.holdout.fetch_claims(1)
    assert (claim.payer, claim.gain) == (RELAYER, scores.gain_lower_bound)


async def reveal_and_download(client: Programs, contest: Contest) -> None:
    entrant = contest.entrant(0)
    [ticket] = list_tickets(entrant, contest.tickets(0), 1)
    model = {"model": MODEL, "cid": CID, "salt": ticket.salt}
    await contest.end_claims()
    await client.use_sdk("await uploads.probe(len(model)); await uploads.put_model(model, salt=salt)", **model)
    await contest.market.rpc.call("anvil_setBalance", f"0x{entrant.address.hex()}", hex(FUNDS))
    await entrant.holdout.enter_and_reveal(1, CID, ticket.salt)
    await client.use_sdk(
        "await uploads.restore_model(model, salt=salt); assert await files.fetch(cid, max_bytes=len(model)) == model",
        **model,
    )


async def has_files(store: Fetcher, *files: bytes) -> bool:
    with suppress(Retry):
        return all([await store.fetch(compute_cid(file), max_bytes=len(file)) == file for file in files])
    return False
