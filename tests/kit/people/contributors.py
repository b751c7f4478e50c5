"""A history of contributors to a project with a goal, who overlap, repeat commands and lose their machines.

The invariant: a model that improves on the champion that its author pulled costs at most one fee. The client and the
contracts are real. Simulated time cannot wait for a sandbox, so verdicts and dry runs compare the exact losses.
"""

import asyncio
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from unittest.mock import patch

from tests.kit.chain.accounts import publish
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ETHER, IMPROVED, WORSE, Verdict, open_market
from tests.kit.chain.winner_keys import publish_winners_key, read_as_operator
from tests.kit.dry_runs import EXPOSED, FORCED
from tests.kit.free_entry.chain import Chain, Network
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, compute_loss, open_with_key
from tests.kit.people.history import Result
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from zarathustra.chain.contracts import COIN
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.sdk.evaluation.dry_runs import Trial
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.converting import convert_and_check
from zarathustra.sdk.submissions.flow import enter, resume_submission
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

STEPS = 30
PATIENCE_SECONDS = 3  # after which a command that waits in the queue is stopped
MAX_REQUESTS = 110  # about as many as a whole submission sends
TERMS = replace(LINE_TERMS, reveal_blocks=100)
VERDICTS = {Outcome.IMPROVED: IMPROVED, Outcome.NOT_IMPROVED: Verdict(), Outcome.WORSE: WORSE}


@dataclass
class Contributor:
    name: str
    key: EcdsaSecretKey
    home: Path
    submissions: int = 0  # before the current model
    lost: int = 0  # likewise
    has_sandbox: bool = True

    @property
    def folder(self) -> Path:
        return self.home / "pulled"

    @property
    def model(self) -> Path:
        return self.folder / "model.safetensors"

    @contextmanager
    def use_machine(self) -> Iterator[TicketFolder]:
        with patch.dict(os.environ, XDG_CONFIG_HOME=str(self.home / "machine")):
            yield TicketFolder(self.home / "machine" / "tickets")


class Contributors:
    """Three contributors. `force` and `has_key` turn off the two protections, to show that the invariant needs them."""

    def __init__(
        self, network: Network, chain: Chain, folder: Path, result: Result, *, force: bool = False, has_key: bool = True
    ) -> None:
        self._market, self._chain, self._result = open_market(chain, network.record), chain, result
        self._random, self._has_key = Random(result.seed), has_key
        self._accepted = FORCED if force else EXPOSED
        names = "Ada", "Ben", "Cleo"
        self._people = [
            Contributor(name, key, folder / name) for name, key in zip(names, CONTRIBUTOR_KEYS, strict=True)
        ]

    async def play(self) -> None:
        self._project = await publish(self._market, TERMS, artefacts=build_artefacts())
        for person in self._people:
            await self._chain.call("anvil_setBalance", "0x" + compute_address(person.key).hex(), hex(100 * ETHER))
            await self._train(person)
        weights = {
            self._submit: 3,
            self._interrupt: 4,
            self._resume: 1,
            self._lose_machine: 2,
            self._pull: 1,
            self._train: 2,
        }
        for step in self._random.choices(list(weights), list(weights.values()), k=STEPS):
            await step(self._random.choice(self._people))
            if self._random.random() < 0.25:
                await self._evaluate()
        await self._finish_queue()
        for person in self._people:
            await self._audit(person)

    async def _pull(self, person: Contributor) -> None:
        with person.use_machine():
            await pull_project(open_with_key(self._market, person.key).reader, self._project, person.folder)
        self._note(person, "pulls")

    async def _train(self, person: Contributor) -> None:
        if Outcome.NONE in await self._fetch_outcomes(person):
            return
        await self._resume(person)  # an unpaid ticket would otherwise count against the next model
        if Outcome.NONE in await self._fetch_outcomes(person):
            return
        await self._audit(person)
        await self._pull(person)
        loss = compute_loss((person.folder / "champion.safetensors").read_bytes()) * self._random.uniform(0.5, 0.95)
        person.model.write_bytes(build_model(loss))
        person.has_sandbox = self._random.random() < 0.7
        self._note(person, f"trains to {loss:.4f}")

    async def _lose_machine(self, person: Contributor) -> None:
        """Delete the configuration folder. Once the model is committed, the pulled folder's manifest goes too."""
        shutil.rmtree(person.home / "machine", ignore_errors=True)
        if len(await self._fetch_outcomes(person)) > person.submissions:
            (person.folder / ".pulled.json").unlink(missing_ok=True)
        self._note(person, "loses the machine")

    async def _interrupt(self, person: Contributor) -> None:
        await self._submit(person, requests=self._random.randrange(MAX_REQUESTS))

    async def _submit(self, person: Contributor, requests: int | None = None) -> None:
        async def submit(client: Client, tickets: TicketFolder) -> None:
            model = (await convert_and_check(client.reader, self._project, person.model)).content
            score = partial(self._dry_run, person)
            entered = await enter(client, tickets, self._project, model, score=score, accepted=self._accepted)
            entered.end(tickets, is_final=False)

        await self._run(person, submit, requests)

    async def _resume(self, person: Contributor) -> None:
        async def resume(client: Client, tickets: TicketFolder) -> None:
            for path, ticket in tickets.list_open(self._market.deployment, client.address).tickets:
                await resume_submission(client, tickets, path, ticket, score=partial(self._dry_run, person))

        await self._run(person, resume, None)

    async def _run(self, person: Contributor, command, requests: int | None) -> None:
        """Run a command, which hangs after so many RPC requests, and kill it if it does not return."""
        sent = count()

        async def hang(_calls: object) -> None:
            if requests is not None and next(sent) >= requests:
                await asyncio.Event().wait()

        client = open_with_key(self._market, person.key, HookedRpc(self._chain, after=hang))
        try:
            with person.use_machine() as tickets:
                await asyncio.wait_for(
                    command(
                        client if self._has_key else replace(client, derive_salt=None, derive_model_key=None), tickets
                    ),
                    PATIENCE_SECONDS,
                )
            ending = "done"
        except TimeoutError:
            ending = "killed"
        except Invalid as error:
            if error.reason is not Reason.NEW_CHAMPION and self._has_key:
                raise
            ending = f"stopped: {error.message[:50]}"
        outcomes = await self._fetch_outcomes(person)
        self._note(person, f"{command.__name__}: {ending} {[outcome.name for outcome in outcomes]}")
        assert outcomes.count(Outcome.NONE) <= 1, f"{person.name} has paid a second bond"

    async def _dry_run(self, person: Contributor, _reader: object, _project: object, model: bytes) -> Trial:
        if not person.has_sandbox:
            raise Retry(Reason.SANDBOX_UNAVAILABLE, "this is a laptop")
        outcome = await self._judge(model)
        if self._random.random() < 0.5:  # a rival's verdict arrives during the scoring
            await self._evaluate()
        return Trial(outcome, None, 0, 0, 0, 0, 0, TERMS.rounds, float(outcome is Outcome.IMPROVED), 1)

    async def _judge(self, model: bytes) -> Outcome:
        champion = await self._fetch(await self._market.reader.fetch_champion_cid(self._project))
        gain = compute_loss(read_as_operator(champion)) - compute_loss(model)
        if gain == 0:
            return Outcome.NOT_IMPROVED
        return Outcome.IMPROVED if gain > 0 else Outcome.WORSE

    async def _evaluate(self) -> None:
        await self._market.owner_market.advance_if_due(self._project)  # as a keeper, for an offer that waited
        if await self._market.tasks.fetch_open_tasks():
            task = await self._market.open_task()
            file = await self._fetch(task.input.challenger_cid)
            await self._market.certify(VERDICTS[await self._judge(read_as_operator(file))])
            await publish_winners_key(self._market, task, file)

    async def _finish_queue(self) -> None:
        """Have everybody with a pending submission run `submit` again, which must empty the queue."""
        for _ in self._people:
            for person in self._people:
                if Outcome.NONE in await self._fetch_outcomes(person):
                    await self._submit(person)
                    await self._evaluate()

    async def _audit(self, person: Contributor) -> None:
        """Check what the last model has cost, by the contract's own accounts."""
        outcomes = await self._fetch_outcomes(person)
        credit = await self._market.reader.fetch_credit(compute_address(person.key), COIN)
        lost = len(outcomes) * TERMS.bond + outcomes.count(Outcome.IMPROVED) * TERMS.max_reward - credit
        assert lost - person.lost <= TERMS.fee, f"{person.name} has lost {(lost - person.lost) / TERMS.fee:g} fees"
        person.lost, person.submissions = lost, len(outcomes)

    async def _fetch_outcomes(self, person: Contributor) -> list[Outcome]:
        own = await self._market.reader.fetch_submissions_of(self._project, compute_address(person.key))
        return [stored.outcome for stored in own.values()]

    async def _fetch(self, cid: str) -> bytes:
        return await self._market.artefacts.fetch(cid, max_bytes=2_000)

    def _note(self, person: Contributor, text: str) -> None:
        self._result.log.append(f"{person.name} {text}")
