"""Stakes and moves bonds for the best models that the relayer has scored itself, while claims are open."""

import asyncio
from dataclasses import replace
from functools import partial
from typing import Final

from services.relayer.bonds import SHORT_OF_GAS, Bonds
from services.relayer.claim_plan import Plan, Situation, find_unclaimed, list_beaten, plan_claim
from services.relayer.competitions import MAX_CACHED, Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.policy import Purpose
from services.relayer.tables.models import Models
from zarathustra.chain.holdout import require_holdout
from zarathustra.core import gas_costs
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import Claim
from zarathustra.core.competition.duties import Step
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId

AUTHORS_FAULTS: Final = ("BadSignature", "NotRegistered")  # the contract's errors
OUTDATED: Final = ("AlreadyClaimed", "NotBetter", "WrongPhase")  # the chain has moved on, which the next pass sees
MAX_REVERTED: Final = 3  # in a competition; a smart account's code could pass each simulation, and then burn our gas


class Lender:
    """Sends the claims that `plan_claim` asks for, and deletes the models that they beat."""

    def __init__(self, context: Context, models: Models, bonds: Bonds) -> None:
        self._context = context
        self._chain = context.chain
        self._wallet = context.wallet
        self._models = models
        self._bonds = bonds
        self._reverted = BoundedDict[ProjectId, int](MAX_CACHED)
        self._lock = asyncio.Lock()  # competitions share the limit, and the token's allowance

    async def step(self) -> None:
        await self._context.attend(self._context.tables.competitions.list_open(), self._lend)

    async def _lend(self, snapshot: Snapshot) -> None:
        while any(duty.step is Step.CLAIM for duty in self._context.list_due(snapshot)):
            async with self._lock:
                if (plan := await self._plan(snapshot)) is None:
                    break
                await self._claim(snapshot, plan)
            snapshot = await self._chain.fetch(snapshot.project_id)
        if own := list(self._list_revealable(snapshot).values()):
            await self._models.discard_all(list_beaten(self._models.list_scored(snapshot.project_id), own))

    def _list_revealable(self, snapshot: Snapshot) -> dict[int, Claim]:
        """Return our claims, except those whose model was lost with the disk. They will fail, so they beat nothing."""
        return {
            number: claim
            for number, claim in self._context.list_own_claims(snapshot).items()
            if (model := self._models.find(snapshot.project_id, claim.author, claim.commitment)) and model.file
        }

    async def _plan(self, snapshot: Snapshot) -> Plan | None:
        """Return the claim that is due now, if any. An author learns at once if its model gets no bond."""
        project_id, own = snapshot.project_id, self._list_revealable(snapshot)
        candidates = [one for one in self._models.list_scored(project_id) if _is_claimable(snapshot, one)]
        if find_unclaimed(candidates, own, has_runner_up=snapshot.has_payer_claims) is None:  # whatever the funds
            for model in candidates:
                self._models.set_delay_reason(model, "")
            return None
        period = (await self._chain.holdout.fetch_periods(project_id)).claim_time
        is_short_of_gas = await self._bonds.is_short_of_gas()
        # Nothing is awaited from here on, or an entry elsewhere could be promised the same bond.
        (spare, limit), loan = await self._bonds.count_spare(snapshot), self._bonds.get_loan(snapshot)
        situation = Situation(
            candidates=candidates,
            own=own,
            orphans={
                number: one for number, one in self._context.list_own_claims(snapshot).items() if number not in own
            },
            spare_bonds=spare,
            can_move=snapshot.has_payer_claims,
            time_left=snapshot.competition.claims_until - snapshot.now,
            period=period,
            is_scoring=self._models.has_unscored(project_id),
            is_scoring_early=self._models.has_unscored_early(project_id),
            is_short_of_gas=is_short_of_gas,
            expects_models=bool(self._models.list_absent(project_id)),
            is_over_budget=self._wallet.is_over_budget,
            claims_sent=loan.claims_sent,
            idle_for=snapshot.now - loan.claimed_at,
        )
        plan = plan_claim(situation)
        for model in candidates:
            if plan is None or model is not plan.model:
                self._models.set_delay_reason(model, "")
            elif not plan.is_due:
                shortage = SHORT_OF_GAS if situation.is_short_of_gas and own and not model.is_early else ""
                self._models.set_delay_reason(model, limit if plan.lacks_bond else shortage)
        if plan is None or not plan.is_due:
            return None
        if not plan.moved:
            # A bond that cannot move is spent for good, so the unscored models need another.
            needs_another = not situation.can_move and situation.is_scoring_early and spare > 1
            self._bonds.set_aside(snapshot, 2 if needs_another else 1)
        return plan

    async def _claim(self, snapshot: Snapshot, plan: Plan) -> None:
        """Send a claim. If its author makes it fail, postpone it, so that the next model gets the bond."""
        model = plan.model
        reverted = self._reverted.get(model.project) or 0
        runs_code = await self._chain.runs_code_of(snapshot, model.account)
        if runs_code and reverted >= (1 if await self._bonds.is_short_of_gas() else MAX_REVERTED):
            self._models.postpone(snapshot, model, "its author is a smart account, and too many such claims failed")
            return
        cap = await self._bonds.fetch_gas_cap(gas_costs.CLAIM) if runs_code else gas_costs.FOREIGN_GAS_CAP
        try:
            await self._send(snapshot, plan, cap)
        except Retry as error:
            if error.reason is not Reason.RPC_TIMEOUT:  # otherwise the claim may be pending
                self._models.set_delay_reason(model, f"the relayer cannot send the claim for now: {error.reason.short}")
            raise
        except Invalid as error:
            if (cause := error.details.get("error")) in OUTDATED:
                raise
            if not (error.details.get("was_sent") or error.reason is Reason.GAS_CAP or cause in AUTHORS_FAULTS):
                self._models.set_delay_reason(model, "the bond cannot be paid for now; its token may be paused")
                await self._context.send_if_due(snapshot, "prolong")
                raise
            self._reverted[model.project] = reverted + 1 if error.details.get("was_sent") else reverted
            self._models.postpone(snapshot, model, "the contract rejected the claim, or it needs too much gas")
        else:
            loan = self._bonds.get_loan(snapshot)
            self._bonds.save(replace(loan, claims_sent=loan.claims_sent + 1, claimed_at=snapshot.now))

    async def _send(self, snapshot: Snapshot, plan: Plan, cap: gas_costs.GasUse) -> None:
        project_id, params, model, wallet = snapshot.project_id, snapshot.params, plan.model, self._wallet
        holdout = require_holdout(self._chain.deployment, project_id)
        entry = model.account, model.commitment, model.gain, model.min_gain, model.signature
        await self._bonds.require_affordable(snapshot, gas_costs.CLAIM)
        send = partial(wallet.send, project_id, Purpose.PRIZE, holdout, cap=cap)
        if plan.moved:
            await send("moveClaim", project_id, plan.moved, *entry)
            return
        value = await wallet.prepare_payment(project_id, Purpose.PRIZE, params.token, holdout.address, params.bond)
        await send("claimFor", project_id, *entry, value=value)


def _is_claimable(snapshot: Snapshot, model: Model) -> bool:
    """Return whether the contract would take a claim with a scored model. Before 0.5.0, an entry gets only one."""
    is_taken = not snapshot.has_payer_claims and any(map(model.is_entry_of, snapshot.claims.values()))
    is_enough = (model.gain or 0) >= max(model.min_gain, snapshot.params.min_gain)
    return is_enough and not is_taken and model.retry_at <= snapshot.now
