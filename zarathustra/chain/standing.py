"""Reads an operator's on-chain state at one block: its registration, and how far it has claimed its fees."""

from dataclasses import dataclass

from zarathustra.chain import abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view, fetch_views
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import OperatorRecord
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion


@dataclass(frozen=True)
class Standing:
    """An operator's registration and fee claims at one block.

    `operator` is its first signing address, which remains its id in the contracts after a key rotation.
    """

    operator: OperatorId
    block: BlockNumber
    record: OperatorRecord
    set_version: SetVersion  # the newest sealed one; 0 before the first
    settlements: int  # of all tasks until now
    claimed: int  # up to which of them the operator has claimed its fees, in every market

    @property
    def unclaimed(self) -> int:
        """The number of tasks settled since the operator last collected its fees. Each may have earned it a fee."""
        return self.settlements - self.claimed


async def fetch_standing(rpc: Rpc, deployment: Deployment, signing_address: OperatorId) -> Standing:
    """Return the registration and fee claims of the operator that has, or had, this signing address.

    The status is NONE if there is no such operator. Raises Retry if no node responds.
    """
    governance = deployment.get_contract(abi.GOVERNANCE)
    center = deployment.get_contract(abi.ATTESTATION_CENTER)
    head = await fetch_head(rpc)
    named = ViewCall(governance, "operatorOf", (signing_address,))
    operator = OperatorId(named.parse((await fetch_views(rpc, head.block_hash, [named]))[0])[0])

    record = ViewCall(governance, "getOperator", (operator,))
    numbers = [
        ViewCall(governance, "latestVersion"),
        ViewCall(center, "settlementCount"),
        ViewCall(center, "cursorOf", (operator,)),
        *(ViewCall(center, "cursorIn", (market.number, operator)) for market in deployment.later_markets),
    ]
    found, *answers = await fetch_views(rpc, head.block_hash, [record, *numbers])
    version, settlements, *cursors = (int(view.parse(one)[0]) for view, one in zip(numbers, answers, strict=True))
    return Standing(
        operator=operator,
        block=head.number,
        record=record.parse_struct(found, OperatorRecord),
        set_version=SetVersion(version),
        settlements=settlements,
        claimed=min(cursors),
    )


async def fetch_is_admitted(rpc: Rpc, deployment: Deployment, account: Address) -> bool:
    """Return whether an account may register an operator while registration is closed."""
    view = ViewCall(deployment.get_contract(abi.GOVERNANCE), "isAdmitted", (account,))
    return bool(view.parse(await fetch_view(rpc, view))[0])
