"""Creates contracts through a DeploymentFactory, so that an interrupted deployment continues without paying twice.

The chain is the only record. A later run finds the factory among the contracts that the key has created, and the
factory's hash of all creation codes so far tells which steps of a plan are done.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence, Sized
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import accumulate
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, encode_arguments, encode_call, load_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view
from zarathustra.chain.codec import CodecError
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.immutables import FIRST_NONCE, fill_template
from zarathustra.chain.deployments.wiring import fetch_codes
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, ZERO_ADDRESS, Address, BlockNumber

SEARCHED_NONCES: Final = 256  # each costs one RPC call
MAX_CONFLICTS: Final = 3
# The contracts are already paid for when we read them back, so retry while a node lags or restarts.
READ_ATTEMPTS: Final = 30
READ_PAUSE_S: Final = 1.0


@dataclass(frozen=True)
class Step:
    """One contract to deploy, with its precomputed address and its constructor arguments."""

    contract: str
    nonce: int  # of its creator
    address: Address
    arguments: tuple[object, ...]

    @cached_property
    def code(self) -> bytes:
        return build_creation_code(self.contract, self.arguments)

    @property
    def gas(self) -> GasUse:
        """The allowance for its transaction. A constructor fills a few slots, and more for lists in its arguments."""
        contract = load_abi(self.contract)
        arguments = zip(contract.constructor_inputs, self.arguments, strict=True)
        items = sum(len(value) for kind, value in arguments if kind.type.endswith("[]") and isinstance(value, Sized))
        execution = 250_000 + 24 * len(self.code)
        return GasUse(execution, slots=6 + 3 * items, accounts=1, code_bytes=len(contract.template.code))


FACTORY_STEP: Final = Step(abi.DEPLOYMENT_FACTORY, 0, ZERO_ADDRESS, ())

OnStep = Callable[[Step, Receipt], None]
Planner = Callable[[Address], Sequence[Step]]
"""Returns the steps of a deployment for a factory's address."""


@dataclass(frozen=True)
class Progress:
    """How many of a plan's steps a factory has done. The factory's address is zero while there is none."""

    plan: Planner
    factory: Step = FACTORY_STEP
    done: int = 0

    @cached_property
    def steps(self) -> Sequence[Step]:
        return self.plan(self.factory.address)

    @property
    def has_factory(self) -> bool:
        return self.factory.address != ZERO_ADDRESS

    @property
    def remaining(self) -> Sequence[Step]:
        return self.steps[self.done :] if self.has_factory else (self.factory, *self.steps)

    @property
    def addresses(self) -> dict[str, Address]:
        return {step.contract: step.address for step in self.steps}

    def compute_hashes(self) -> list[bytes]:
        """Return the factory's `progress` before each step, and after the last."""
        return list(accumulate(self.steps, lambda last, step: keccak(last + keccak(step.code)), initial=ZERO32))


def ignore_step(_step: Step, _receipt: Receipt) -> None:
    """Do nothing. This is the default `on_step` callback."""


def plan_one(contract: str, *arguments: object) -> Planner:
    """Plan the deployment of a single contract."""
    return lambda factory: [Step(contract, FIRST_NONCE, compute_contract_address(factory, FIRST_NONCE), arguments)]


async def find_or_create(sender: Sender, rpc: Rpc, plan: Planner, *, on_step: OnStep = ignore_step) -> Progress:
    """Create those contracts of a plan that this key has not created yet."""
    furthest, *_ = await fetch_attempts(rpc, sender.address, plan)
    return await finish(sender, rpc, furthest, on_step=on_step)


async def fetch_attempts(rpc: Rpc, deployer: Address, plan: Planner) -> list[Progress]:
    """Return the key's recent attempts that agree with a plan so far, the furthest first, and then a new attempt.

    Raises Invalid(BAD_SETTING) if an argument does not fit its Solidity type.
    """
    new = Progress(plan)
    new.compute_hashes()  # encodes every argument before anything is paid
    nonces = range(await AccountView(rpc, deployer).count_mined())[::-1][:SEARCHED_NONCES]
    steps = [_plan_factory(deployer, nonce) for nonce in nonces]
    codes = await fetch_codes(rpc, (await fetch_head(rpc)).block_hash, [step.address for step in steps])
    ours = fill_template(load_abi(abi.DEPLOYMENT_FACTORY).template, {"_owner": deployer})
    found = [await _refresh(rpc, Progress(plan, step)) for step, code in zip(steps, codes, strict=True) if code == ours]
    return [*sorted(filter(None, found), key=lambda progress: -progress.done), new]


async def finish(sender: Sender, rpc: Rpc, progress: Progress, *, on_step: OnStep = ignore_step) -> Progress:
    """Send an attempt's remaining transactions, and call `on_step` after each.

    Raises Invalid(REVERTED) if a constructor reverts, and Invalid(WRONG_DEPLOYMENT) if another program uses the factory
    for other contracts.
    """
    conflicts = 0
    await sender.fetch_next_nonce()  # fixes it, so that a pending step and its repetition cannot both be mined
    while progress.remaining:
        try:
            progress = await (_create_next if progress.has_factory else _create_factory)(sender, rpc, progress, on_step)
        except (Invalid, Retry) as error:
            conflicts += 1
            if conflicts > MAX_CONFLICTS or not _is_conflict(error):
                error.add_note("A later run with the same key continues this deployment.")
                raise
            progress = await insist(partial(_catch_up, rpc, sender.address, progress))
    return progress


async def fetch_first_block(rpc: Rpc, progress: Progress) -> BlockNumber:
    """Return the block in which an attempt's first contract was created."""
    view = _build_view(progress, "deployedAt")
    (block,) = view.parse(await fetch_view(rpc, view))
    if not block:
        raise Retry(Reason.STALE_HEAD, "the node does not have the contracts yet")
    return BlockNumber(block)


async def _create_factory(sender: Sender, rpc: Rpc, progress: Progress, on_step: OnStep) -> Progress:
    # An earlier run's factory may be pending. With the nonce fixed first, we either see it or compete for its nonce.
    nonce = await sender.fetch_next_nonce()
    if (earlier := await _catch_up(rpc, sender.address, progress)).has_factory:
        return earlier
    mined = await sender.send(Transaction(None, FACTORY_STEP.code), may_restart=False)
    started = replace(progress, factory=_plan_factory(sender.address, nonce))
    on_step(started.factory, mined.receipt)
    # A node that lacks the factory would estimate the next transaction as a plain transfer.
    return await insist(partial(_catch_up, rpc, sender.address, started))


async def _create_next(sender: Sender, _rpc: Rpc, progress: Progress, on_step: OnStep) -> Progress:
    step, expected = progress.steps[progress.done], progress.compute_hashes()[progress.done]
    data = encode_call(load_abi(abi.DEPLOYMENT_FACTORY), "create", expected, step.code)
    mined = await sender.send(Transaction(progress.factory.address, data))
    on_step(step, mined.receipt)
    return replace(progress, done=progress.done + 1)


def _is_conflict(error: Invalid | Retry) -> bool:
    """Return whether the chain changed under a transaction: another one came first, or a fork raised its gas."""
    details = error.details
    has_failed_only_when_mined = error.reason is Reason.REVERTED and "block" in details
    return has_failed_only_when_mined or "is_nonce_taken" in details or details.get("error") == "WrongProgress"


async def _catch_up(rpc: Rpc, deployer: Address, progress: Progress) -> Progress:
    if not progress.has_factory:
        return next(one for one in await fetch_attempts(rpc, deployer, progress.plan) if one.remaining)
    if (found := await _refresh(rpc, progress)) is None:
        raise Invalid(Reason.WRONG_DEPLOYMENT, "another program is deploying other contracts with this key")
    return found


async def _refresh(rpc: Rpc, progress: Progress) -> Progress | None:
    """Read how far a factory is. Return None if it has created something that is not in the plan."""
    view, hashes = _build_view(progress, "progress"), progress.compute_hashes()
    (found,) = view.parse(await fetch_view(rpc, view))
    return replace(progress, done=hashes.index(found)) if found in hashes else None


def _plan_factory(deployer: Address, nonce: int) -> Step:
    return replace(FACTORY_STEP, nonce=nonce, address=compute_contract_address(deployer, nonce))


def _build_view(progress: Progress, function: str) -> ViewCall:
    return ViewCall(Contract(load_abi(abi.DEPLOYMENT_FACTORY), progress.factory.address), function)


async def insist[T](read: Callable[[], Awaitable[T]], *, pause_s: float = READ_PAUSE_S) -> T:
    """Call `read`, retrying on Retry up to READ_ATTEMPTS times. The last attempt's error propagates."""
    for _ in range(READ_ATTEMPTS - 1):
        try:
            return await read()
        except Retry:
            await asyncio.sleep(pause_s)
    return await read()


def build_creation_code(name: str, arguments: tuple[object, ...]) -> bytes:
    """Return a contract's bytecode followed by its ABI-encoded constructor arguments.

    Raises Invalid(BAD_SETTING) if an argument does not fit its Solidity type.
    """
    contract = load_abi(name)
    try:
        return contract.bytecode + encode_arguments(contract.constructor_inputs, arguments)
    except CodecError as error:
        raise Invalid(Reason.BAD_SETTING, "encode constructor", contract=name, cause=error) from error
