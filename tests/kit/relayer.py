"""Runs a relayer in the test's process, on the chain and the store of a `Contest`."""

import asyncio
import json
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import numpy as np
from safetensors.numpy import save

from services.relayer.bookings import FetchNames
from services.relayer.handlers import Api, build_middleware
from services.relayer.relayer import Relayer
from services.relayer.settings import Settings
from services.relayer.subscriptions import SendMail
from services.relayer.wiring import Clients, open_relayer, upload_test_set
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import PRIZE_ARTEFACTS, Contest
from tests.kit.chain.market import ETHER, SALT, Verdict
from tests.kit.scoring.holdout import build_rows
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.competition import Phase
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.release_key import embed_private_key, encrypt_entry, generate_key_pair
from zarathustra.formats.work import prepare_evaluator
from zarathustra.operator.assessment import Evaluate
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.relaying.public_split import encode_predictions
from zarathustra.relaying.responses import Entry, Placement
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import Secret
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.evaluation import evaluate as attribute_faults
from zarathustra.scoring.holdout import score_blocks
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.metrics import Columns
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

RELAYER_KEY = EcdsaSecretKey.from_int(0x7E1A)
RELAYER = compute_address(RELAYER_KEY)
FUNDS = 10 * ETHER

PUBLIC_ROWS = build_rows(256, seed=3)
INPUTS = save({"x": PUBLIC_ROWS["x"]})
LABELS = save({name: values for name, values in PUBLIC_ROWS.items() if name != "x"})
_SPLIT = {"rows": 256, "inputs": compute_cid(INPUTS), "labels": compute_cid(LABELS)}
BOARD_ARTEFACTS = replace(
    PRIZE_ARTEFACTS,
    metadata=json.dumps(json.loads(PRIZE_ARTEFACTS.metadata) | {"leaderboard": _SPLIT}).encode(),
    leaderboard=INPUTS,
)
RELEASE_KEY = generate_key_pair()


def add_release_key(contest: Contest) -> Contest:
    """Return an unpublished contest whose entries can be encrypted to RELEASE_KEY."""
    metadata = json.loads(contest.artefacts.metadata) | {"releaseKey": "0x" + RELEASE_KEY.public.hex()}
    artefacts = replace(contest.artefacts, metadata=json.dumps(metadata).encode())
    return replace(contest, artefacts=artefacts, test_set=embed_private_key(contest.test_set, RELEASE_KEY.private))


async def evaluate(request: EvaluateRequest) -> EvaluateResult:
    """Evaluate a competition's request as the evaluator service does, but in this process."""

    async def score(job: ScoringJob) -> ModelRun:
        architecture = parse_any_architecture(job.architecture)
        model, tensors = read_model(architecture, job.parameters, job.base)
        evaluator = prepare_evaluator(architecture, job.evaluator, job.data, job.rounds)
        return score_blocks(model, build_graph(model, tensors), evaluator)

    return await attribute_faults(score, request, "test")


@dataclass(frozen=True)
class RunningRelayer:
    """A relayer that serves HTTP on loopback."""

    url: str
    relayer: Relayer
    client: RelayerClient

    async def work(self) -> None:
        """Run each of the relayer's steps once, in the order of a competition's life."""
        for step in self.relayer.steps.values():
            await step()

    def list_messages(self, account: Address) -> dict[str, dict[str, Any]]:
        """Return the messages that were written for an account, by their kinds."""
        rows = self.relayer.context.database.read("SELECT kind, data FROM outbox WHERE account = ?", account)
        return {kind: json.loads(data) for kind, data in rows}

    def list_stored_models(self) -> list[bytes]:
        rows = self.relayer.context.database.read("SELECT content FROM files WHERE name LIKE 'models/%'")
        return [bytes(content) for (content,) in rows]

    def subscribe(self, *entrants: FreeEntrant) -> None:
        """Have messages written for entrants, but sent nowhere."""
        for one in entrants:
            statement = "INSERT INTO subscriptions VALUES (?, '', 0, ?, 1)"
            self.relayer.context.database.write(statement, one.address, one.address.hex())

    async def sign_in(self, key: EcdsaSecretKey) -> RelayedAccount:
        return await self.client.sign_in(compute_address(key), partial(sign_digest, key))


@asynccontextmanager
async def run_relayer(
    contest: Contest,
    *,
    key: EcdsaSecretKey = RELAYER_KEY,
    in_background: bool = False,
    rpc: Rpc | None = None,
    evaluator: Evaluate = evaluate,
    send_mail: SendMail | None = None,
    fetch_engines: FetchNames | None = None,
    fetch_bases: FetchNames | None = None,
    **changes: Any,
) -> AsyncIterator[RunningRelayer]:
    """Start a funded relayer with these changes to its settings. A second start finds the first one's database.

    It does nothing by itself, unless it runs `in_background`: call `work`. Claimed models go to the contest's store.
    """
    market, runtime = contest.market, Runtime("relayer")
    settings = build_settings(contest, **changes)
    if not settings.data_dir.exists():
        await market.rpc.call("anvil_setBalance", "0x" + compute_address(key).hex(), hex(FUNDS))

    async def upload(_project_id: ProjectId, model: bytes, _salt: bytes, _is_repeat: bool) -> None:
        await market.artefacts.add(model)

    settings_with_uploads = replace(settings, upload_url=contest.upload_url, peer_networks=("127.0.0.0/8",))
    release = partial(upload_test_set, None, settings_with_uploads)
    clients = Clients(market.artefacts, evaluator, upload, send_mail, release, fetch_engines, fetch_bases)
    async with open_relayer(settings, runtime, rpc or market.rpc, market.deployment, key, clients) as relayer:
        routes, middlewares = Api(relayer).build_routes(), [build_middleware(relayer)]
        app = build_app(runtime.health, runtime.metrics, routes, middlewares=middlewares)
        async with serve_http(app, "127.0.0.1:0") as port:
            url = f"http://127.0.0.1:{port}"
            jobs = [asyncio.create_task(job()) for job in relayer.build_jobs().values()] if in_background else []
            try:
                yield RunningRelayer(url, relayer, RelayerClient(url, market.deployment, may_be_local=True))
            finally:
                runtime.stop.set()
                await asyncio.gather(*jobs)


def build_settings(contest: Contest, **changes: Any) -> Settings:
    settings = Settings(
        eth_rpc_urls=Secret(""),
        deployment_file=contest.folder / "unused",
        relayer_key_file=contest.folder / "unused",
        relayer_key_password=Secret(""),
        data_dir=contest.folder / "relayer",
        evaluator_address="",
        max_bonds=("ETH=10",),
        batch_seconds=0,
        poll_seconds=0.05,
        requests_per_minute=1_000_000,
    )
    return replace(settings, **changes)


async def release_with_real_check(contest: Contest) -> None:
    """Release the test set, and certify the baseline's real score. The relayer lends only if it finds the same."""
    await contest.release(passes_check=False)
    [scores] = await score_test_set(contest.artefacts, contest.test_set)
    await contest.end_check(Verdict(scores.code, scores.champion_score, scores.challenger_score))


async def fetch_balance(contest: Contest, account: Address) -> int:
    return await contest.reader.market.fetch_balance(account)


@dataclass(frozen=True)
class FreeEntrant:
    """An entrant with one model, who goes through the relayer."""

    account: RelayedAccount
    project_id: ProjectId
    model: bytes

    @property
    def address(self) -> Address:
        return self.account.account

    @property
    def commitment(self) -> bytes:
        return self.account.digests.commitment(self.project_id, self.address, compute_cid(self.model), SALT)

    async def register(self) -> Entry:
        return await self.account.register(self.project_id, self.commitment)

    async def predict(self, *, is_linked: bool = False) -> Placement:
        file = encode_predictions(predict(self.model))
        return await self.account.put_predictions(self.project_id, file, self.commitment if is_linked else b"")

    async def leave_model(self, min_gain: int = 1) -> Entry:
        return await self.account.put_claim(self.project_id, self.model, compute_cid(self.model), SALT, Micro(min_gain))

    async def leave_encrypted(self, ciphertext: bytes = b"", *, is_private: bool = False, work: int = 0) -> Entry:
        file = ciphertext or encrypt_entry(RELEASE_KEY.public, self.model, SALT)
        return await self.account.put_encrypted(
            self.project_id, self.commitment, file, Micro(1), is_private=is_private, work=work
        )

    async def fetch_entry(self) -> Entry:
        entries = (await self.account.client.fetch_status(self.project_id, self.address)).entries
        return next(entry for entry in entries if entry.commitment == self.commitment)


async def register_all(
    running: RunningRelayer, contest: Contest, models: Sequence[bytes], keys: Sequence[EcdsaSecretKey] = ()
) -> list[FreeEntrant]:
    """Register each model with its own key, by default one without ETH, and let the relayer send the batch."""
    keys = keys or [EcdsaSecretKey.from_int(0xF000 + number) for number in range(len(models))]
    pairs = zip(keys, models, strict=True)
    entrants = [FreeEntrant(await running.sign_in(key), contest.project_id, model) for key, model in pairs]
    for entrant in entrants:
        await entrant.register()
    await running.work()
    return entrants


async def reach_turn(running: RunningRelayer, contest: Contest, entrant: FreeEntrant) -> None:
    """Release the test set, let the relayer claim for a registered entrant, and end the claim period."""
    await release_with_real_check(contest)
    await entrant.leave_model()
    await running.work()
    await contest.end_claims()


async def let_task_expire(contest: Contest) -> None:
    market = contest.market
    task, sender = await market.open_task(), market.task_sender(3)
    await mine(market.rpc, task.deadline - task.seed_block)
    await sender.expire_task(task.task_id)
    await sender.advance(contest.project_id, 1)


async def finish(running: RunningRelayer, contest: Contest) -> None:
    """End the claim period, confirm the claim that the relayer reveals, and let it deliver the prize."""
    await contest.end_claims()
    await running.work()
    await contest.verify()
    await contest.keep("settle")
    await running.work()


async def let_the_relayer_win(contest: Contest) -> None:
    """Wait for the relayer's claim and its reveal, verify the model, and wait until the relayer has settled."""
    await contest.wait_for(lambda competition: competition.claims > 0)
    await contest.end_claims()
    await contest.wait_for(lambda competition: competition.phase is Phase.VERIFICATION)
    await contest.verify()
    await contest.wait_for(lambda competition: competition.phase is Phase.WON)


async def win_prize(running: RunningRelayer, contest: Contest, entrant: FreeEntrant) -> None:
    """Take a registered entrant through its claim, the reveal and the verdict, and settle the competition."""
    await reach_turn(running, contest, entrant)
    await running.work()
    await contest.verify()
    await contest.keep("settle")


def predict(model: bytes) -> Columns:
    """Return a model's outputs for the public rows."""
    architecture, tensors = read_model(parse_any_architecture(BOARD_ARTEFACTS.architecture), model)
    batches = build_graph(architecture, tensors).iter_batches({"x": PUBLIC_ROWS["x"].astype(np.float64)})
    return np.concatenate([outputs[architecture.outputs[0]] for _rows, outputs in batches])
