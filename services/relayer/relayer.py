"""Assembles the relayer's parts on open clients, and runs their background steps."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Final

from services.relayer.announcements import Announcements
from services.relayer.board_rows import BoardRows
from services.relayer.bonds import Bonds
from services.relayer.bookings import Bookings, FetchNames
from services.relayer.collection import EntryCollection
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.counting import Counting
from services.relayer.duties import Duties, Upload
from services.relayer.histories import Histories
from services.relayer.intake import Intake
from services.relayer.leaderboards import Leaderboards
from services.relayer.lending import Lender
from services.relayer.model import PROBLEM_TEXTS, describe_model
from services.relayer.names import DisplayNames
from services.relayer.payments import Payments
from services.relayer.rankings import Rankings
from services.relayer.registrations import Registrations
from services.relayer.releases import Releases, UploadTestSet
from services.relayer.reminders import Reminders
from services.relayer.retention import Retention
from services.relayer.scoring import Scorer
from services.relayer.subscriptions import SendMail, Subscriptions
from services.relayer.takedown import TAKEN_DOWN, Takedowns
from services.relayer.win_notes import WinNoteStore
from services.relayer.withdrawals import Withdrawals
from services.relayer.write_ups import WriteUps
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.types import Address
from zarathustra.operator.assessment import Evaluate
from zarathustra.relaying.codes import Problem
from zarathustra.relaying.responses import Entry, EntryState, Offer
from zarathustra.runtime.lifecycle import Job
from zarathustra.runtime.stopping import cancel_on_stop, pause
from zarathustra.system.http_client import HttpClient

Step = Callable[[], Awaitable[None]]

LOCAL_STEPS: Final = ("messages", "takedowns")  # these do not read the chain, so they wait for no round
# These read the chain, but can wait.
POLLS_BETWEEN: Final = {"gauges": 30, "announcements": 30, "retention": 30, "win_notes": 30}


class Relayer:
    """All parts of the relayer. Each of `steps` reads the chain and the database afresh, and does what is due."""

    def __init__(
        self,
        context: Context,
        *,
        evaluate: Evaluate,
        upload: Upload,
        upload_test_set: UploadTestSet | None,
        webhooks: HttpClient,
        send_mail: SendMail | None,
        fetch_engines: FetchNames | None = None,
        fetch_bases: FetchNames | None = None,
    ) -> None:
        self.context = context
        self.bonds = Bonds(context)
        self.bookings = Bookings(context, fetch_engines, fetch_bases)
        self.payments = Payments(context, self.bonds, self.bookings)
        self.models = context.tables.models
        self.counting = Counting(context, self.models)
        self.registrations = Registrations(context, self.bonds, self.counting)
        self.leaderboards = Leaderboards(context, BoardRows(context, self.counting))
        self.histories = Histories(context, self.registrations, self.models, self.counting)
        self.intake = Intake(context, self.models, self.bonds, self.bookings, self.registrations, self.counting)
        self.rankings = Rankings(context, self.leaderboards, self.models)
        self.withdrawals = Withdrawals(context, self.models, self.bonds)
        self.releases = Releases(context, self.bonds, upload_test_set)
        self.subscriptions = Subscriptions(context, webhooks, send_mail)
        self.takedowns = Takedowns(context, self.leaderboards)
        self.names = DisplayNames(context, self.takedowns)
        self.write_ups = WriteUps(context, self.takedowns)
        self.win_notes = WinNoteStore(context, self.takedowns)
        self.collection = EntryCollection(context, self.takedowns)
        retention = Retention(context)
        reminders = Reminders(context, self.models, self.rankings, self.subscriptions, self.withdrawals, retention)
        self.steps: dict[str, Step] = {
            "registrations": self.registrations.step,
            "releases": self.releases.step,
            "scoring": Scorer(context, self.models, self.bookings, evaluate).step,
            "lending": Lender(context, self.models, self.bonds).step,
            "duties": Duties(context, self.models, self.bonds, self.withdrawals, upload).step,
            "withdrawals": self.withdrawals.step,
            "reminders": reminders.step,
            "retention": retention.step,
            "announcements": Announcements(context, self.subscriptions, self.takedowns).step,
            "win_notes": self.win_notes.step,
            "messages": self.subscriptions.step,
            "takedowns": self.takedowns.step,
            "gauges": _Gauges(context, self.bonds).step,
        }

    async def fetch_offer(self, snapshot: Snapshot) -> Offer:
        """Return what a new entrant would get in a competition now."""
        no_entries = await self.registrations.fetch_objection(snapshot)
        if self.takedowns.is_listed(snapshot.project_id):
            no_entries = TAKEN_DOWN
        no_bonds = await self.bonds.find_refusal(snapshot)
        counts_best = self.context.tables.competitions.counts_best(snapshot.project_id)
        return Offer(
            registers=not no_entries,
            lends=not no_bonds,
            has_leaderboard=self.leaderboards.count_rows(snapshot.project_id) > 0,
            detail=no_bonds or no_entries,
            encrypted_per_account=KEPT_PER_ACCOUNT - counts_best,
            counts_best=counts_best,
            has_test_set=self.releases.has_test_set(snapshot.project_id),
            paid=self.context.tables.ledger.sum_payments(snapshot.project_id).amount,
        )

    async def list_entries(self, snapshot: Snapshot, account: Address) -> tuple[Entry, ...]:
        """Return the state of each of an account's registrations and models."""
        entries = {entry.commitment: entry for entry in await self.registrations.list_entries(snapshot, account)}
        for model in self.models.list_of_account(snapshot.project_id, account):
            entry, known = describe_model(snapshot, model, self.context.wallet.address), entries.get(model.commitment)
            if known is None and snapshot.competition.is_by_invitation:
                entry = replace(
                    entry, problem=Problem.NOT_CHOSEN, detail=PROBLEM_TEXTS[Problem.NOT_CHOSEN], needs_model=False
                )
            if known is None or known.state is not EntryState.MISSED:
                entries[model.commitment] = entry
        scores = self.counting.list_scores(snapshot.project_id, account)
        return tuple(replace(one, public_score=scores.get(key, one.public_score)) for key, one in entries.items())

    def build_jobs(self) -> dict[str, Job]:
        """Build one loop for each step, so that a slow model or mail server cannot delay a reveal."""
        rounds, stop = self.context.rounds, self.context.runtime.stop
        jobs: dict[str, Job] = {name: partial(self._repeat, name, step) for name, step in self.steps.items()}
        return jobs | {"clock": partial(rounds.clock.run, stop), "rounds": partial(cancel_on_stop, rounds.run, stop)}

    async def _repeat(self, name: str, step: Step) -> None:
        runtime, rounds = self.context.runtime, self.context.rounds
        while not runtime.stop.is_set():
            current = rounds.current
            try:
                await step()
            except Retry as error:
                current.note_failure(error)
                runtime.log.warning("Step failed", step=name, error=str(error))
            if name in LOCAL_STEPS or name in POLLS_BETWEEN:
                await pause(runtime.stop, POLLS_BETWEEN.get(name, 1) * rounds.poll_seconds)
            if name == "registrations":
                await cancel_on_stop(partial(rounds.wait_for_queue, current), runtime.stop)
            elif name not in LOCAL_STEPS:
                await cancel_on_stop(current.ended.wait, runtime.stop)


class _Gauges:
    """Exports how close the relayer is to each of its limits."""

    def __init__(self, context: Context, bonds: Bonds) -> None:
        self._context = context
        self._bonds = bonds
        metrics = context.runtime.metrics
        self._budget = metrics.gauge("gas_budget_ether", "The daily gas budget")
        self._spent = metrics.gauge("gas_spent_ether", "Spending on gas in the last 24 hours")
        self._balance = metrics.gauge("balance_ether", "The balance of the relayer's account")
        self._at_risk = metrics.gauge(
            "bonds_at_risk_ratio", "Promised, lent and recently lost bonds, over their limit", ["token"]
        )
        self._queued = metrics.gauge("queued_registrations", "Registrations that are not on chain yet")
        self._unscored = metrics.gauge("unscored_models", "Models that wait for a test set or for the evaluator")
        self._stored = metrics.gauge("stored_bytes", "Size of the stored models, labels and predictions")

    async def step(self) -> None:
        database, wallet = self._context.database, self._context.wallet
        self._budget.set(wallet.budget / ETH.unit)
        self._spent.set(wallet.get_spending().total / ETH.unit)
        for address, limits in self._context.chain.terms.tokens.items():
            ratio = self._bonds.compute_exposure(address) / max(1, limits.max_bonds)
            self._at_risk.labels(token=limits.token.symbol or address.hex()).set(ratio)
        self._queued.set(sum(self._context.tables.entries.count_queued().values()))
        self._unscored.set(self._context.tables.models.count_unscored())
        self._stored.set(database.count_stored_bytes())
        self._balance.set(await wallet.fetch_balance(ETH.address) / ETH.unit)
