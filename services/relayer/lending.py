"""Lends the bond for the best model that the relayer has scored itself, while claims are open."""

import asyncio
from typing import Final

from services.relayer.bonds import Bond, Bonds, BondState
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.models import Model, Models
from services.relayer.policy import BOND_SCHEDULE, DUTY_GAS, Purpose, could_win, is_bond_due
from services.relayer.scoring import UNSCORED
from services.relayer.wallet import GAS, Funds
from zarathustra.chain.contracts import COIN
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei

BEST: Final = """problem = '' AND gain >= max(min_gain, ?) AND commitment NOT IN (SELECT commitment FROM bonds)
    ORDER BY gain DESC, registered_at, rowid LIMIT 1"""
AUTHORS_FAULTS: Final = ("BadSignature", "NotRegistered")  # the contract's errors
LENT: Final = (BondState.SENDING, BondState.PAID)


class Lender:
    """Chooses and sends the relayer's claims."""

    def __init__(self, context: Context, models: Models, bonds: Bonds) -> None:
        self._context = context
        self._models = models
        self._bonds = bonds
        self._lock = asyncio.Lock()  # competitions share the limit, and the token's allowance

    async def step(self) -> None:
        query = "SELECT DISTINCT project FROM models JOIN competitions USING (project) WHERE NOT is_closed AND gain > 0"
        await self._context.attend([row[0] for row in self._context.database.read(query)], self._lend)

    async def _lend(self, snapshot: Snapshot) -> None:
        if snapshot.phase is not Phase.CLAIMS or self._models.find_objection(snapshot):
            return
        async with self._lock:
            for bond in self._bonds.list_bonds(snapshot.project_id):
                if bond.state is BondState.SENDING:  # interrupted by a crash, a timeout or a reorg
                    await self._claim(snapshot, self._get_model(bond), bond, if_rejected=BondState.ABANDONED)
            while (model := await self._choose(snapshot)) is not None:
                if await self._context.chain.has_code(model.account):
                    # The contract would run that code, which could pass the simulation and then burn our gas.
                    self._models.set_problem(model, "its author's account has code, such as a smart wallet's")
                    continue
                bond = self._bonds.add(model, snapshot.params.token, snapshot.params.bond)
                await self._claim(snapshot, model, bond, if_rejected=BondState.UNUSED)

    async def _choose(self, snapshot: Snapshot) -> Model | None:
        """Return the model that should get a bond now, if any."""
        project_id, chain = snapshot.project_id, self._context.chain
        lent = [self._get_model(one).standing for one in self._bonds.list_bonds(project_id) if one.state in LENT]
        best = next(iter(self._models.select(project_id, BEST, snapshot.params.min_gain)), None)
        if best is None or not could_win(best.standing, lent, (), snapshot.params):
            return None
        allowed = chain.terms.count_bonds(snapshot.params)
        # The author learns of an obstacle at once, even if the bond is not due yet, so that it has time to pay itself.
        obstacle = "the relayer has no bond left for this competition" if len(lent) >= allowed else ""
        obstacle = obstacle or await self._find_shortage(snapshot)
        self._models.set_obstacle(best, obstacle)
        period = (await chain.holdout.fetch_periods(project_id)).claim_time
        time_left = min(1, (snapshot.competition.claims_until - snapshot.now) / period)
        if obstacle or not is_bond_due(lent=len(lent), allowed=allowed, time_left=time_left):
            return None
        rivals = self._models.select(project_id, f"{UNSCORED} AND (is_early OR min_gain > ?) LIMIT 1", best.gain)
        if rivals and time_left > BOND_SCHEDULE[-1]:
            return None
        claims = await chain.holdout.fetch_claims(project_id)
        return best if could_win(best.standing, lent, claims, snapshot.params) else None

    async def _find_shortage(self, snapshot: Snapshot) -> str:
        """Return what the relayer lacks for another bond and the gas to see it through, or an empty string."""
        params, wallet = snapshot.params, self._context.wallet
        limit = self._context.chain.terms.tokens[params.token].max_bonds
        if self._bonds.compute_exposure(params.token) + params.bond > limit:
            return "the relayer has reached its limit of bonds at risk"
        if await wallet.fetch_balance(params.token) < params.bond:
            return "the relayer's balance does not cover the bond"
        balance, price = await wallet.fetch_funds()
        funds = Funds(Wei(balance - params.bond) if params.token == COIN else balance, price)
        return wallet.find_objection(
            snapshot.project_id, Purpose.PRIZE, GAS["approve"] + GAS["claimFor"] + DUTY_GAS, funds
        )

    async def _claim(self, snapshot: Snapshot, model: Model, bond: Bond, *, if_rejected: BondState) -> None:
        """Send a claim. If its author makes it fail, give it up, so that the next model gets the bond.

        The bond then gets the state `if_rejected`. It stays at risk if an earlier transaction may still be pending.
        """
        chain, wallet, project_id = self._context.chain, self._context.wallet, snapshot.project_id
        if number := (await chain.holdout.fetch_entry(project_id, model.account, model.commitment)).number:
            if await chain.holdout.fetch_payer(project_id, number) == wallet.address:
                self._bonds.set_state(bond, BondState.PAID)
            else:
                self._give_up(model, bond, if_rejected, "its author has claimed with it, and must reveal it too")
            return
        holdout = require_holdout(chain.deployment, project_id)
        value = await wallet.prepare_payment(
            project_id, Purpose.PRIZE, snapshot.params.token, holdout.address, bond.amount
        )
        arguments = project_id, model.account, model.commitment, model.gain, model.min_gain, model.signature
        try:
            await wallet.send(project_id, Purpose.PRIZE, holdout, "claimFor", *arguments, value=value)
        except Invalid as error:
            if error.details.get("error") == "AlreadyClaimed":
                raise  # perhaps by our own earlier transaction, which the next pass finds out
            if not (
                error.details["was_sent"]
                or error.reason is Reason.GAS_CAP
                or error.details.get("error") in AUTHORS_FAULTS
            ):
                raise
            self._give_up(
                model,
                bond,
                if_rejected,
                f"the contract rejected the claim: {error.details.get('error', 'too much gas')}",
            )
        else:
            self._bonds.set_state(bond, BondState.PAID)

    def _give_up(self, model: Model, bond: Bond, state: BondState, problem: str) -> None:
        with self._context.database.transaction():
            self._models.set_problem(model, problem)
            self._bonds.set_state(bond, state)

    def _get_model(self, bond: Bond) -> Model:
        return self._models.select(bond.project_id, "commitment = ?", bond.commitment)[0]
