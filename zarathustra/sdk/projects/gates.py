"""Sets up a project's gate: a contract that supplies the test data after submissions have been committed."""

from zarathustra.chain.calls import fetch_code, fetch_head
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, ProjectId
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid


async def validate_gate(reader: Reader, gate: Address) -> None:
    """Raise Invalid(BAD_TERMS) unless a contract exists at the address of the gate, which supplies the test data.

    A gate cannot be changed later, and submissions would wait in vain for an address without code.
    """
    if not await fetch_code(reader.rpc, gate):
        raise Invalid(Reason.BAD_TERMS, "gate: no contract has this address", address=format_data(gate))


def compute_data_digest(content: bytes) -> bytes:
    """Return the 32-byte digest of a data set's CID, which is how a gate contract identifies the data set."""
    return parse_cid(compute_cid(content)).digest


async def set_project_gate(client: Client, project_id: ProjectId, gate: Address, *, blocks: int) -> Receipt:
    """Set a project's gate, the contract that supplies its test data.

    Only the owner can do this, once, while the baseline is being evaluated. If the gate supplies no test data for a
    submission within `blocks` blocks, the submission is cancelled and its bond is refunded. Raises Invalid(BAD_TERMS)
    if no contract has the address.
    """
    await validate_gate(client.reader, gate)
    head = await fetch_head(client.reader.rpc)
    return await client.market.set_gate(project_id, gate, BlockNumber(head.number + blocks))
