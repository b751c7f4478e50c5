"""What owners do about a gate: the contract for whose data their project's submissions wait, hidden."""

from zarathustra.chain.calls import fetch_code, fetch_head
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, ProjectId
from zarathustra.sdk.client import Client, Reader
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid


async def validate_gate(reader: Reader, gate: Address) -> None:
    """Raise Invalid(BAD_TERMS) unless there is a contract: nothing else ever opens, and a gate cannot be changed."""
    if not await fetch_code(reader.rpc, gate):
        raise Invalid(Reason.BAD_TERMS, "gate: no contract has this address", address=format_data(gate))


def name_data(content: bytes) -> bytes:
    """Return the 32 bytes by which a gate names a data set: the digest in its CID."""
    return parse_cid(compute_cid(content)).digest


async def name_gate(client: Client, project_id: ProjectId, gate: Address, *, blocks: int) -> Receipt:
    """Name a project's gate, once, while its baseline is evaluated. The project's owner only.

    Submissions for which it has named no data after so many blocks are cancelled, and their bonds come back. Raises as
    `validate_gate`.
    """
    await validate_gate(client.reader, gate)
    head = await fetch_head(client.reader.rpc)
    return await client.market.set_gate(project_id, gate, BlockNumber(head.number + blocks))
