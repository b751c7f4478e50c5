"""Finds the operators who can read a model that is sealed now, and makes sure that they can give a verdict."""

from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients
from zarathustra.core.types import Bps
from zarathustra.sdk.network.client import Reader


async def fetch_recipients(reader: Reader, quorum_bps: Bps) -> Recipients:
    """Return the chain's current recipients. Raises Invalid(QUORUM_UNREACHABLE) unless they hold a project's quorum."""
    roster = await OperatorKeysReader(reader.rpc, reader.deployment).fetch_roster()
    if not roster.has_quorum(quorum_bps):
        raise Invalid(
            Reason.QUORUM_UNREACHABLE,
            f"only {len(roster.keys)} of the {len(roster.operators.operators)} operators have published a key for "
            "sealed models, which is too little stake for a verdict, so nothing was paid. Ask the network's "
            "administrator to have the others upgrade, and try again",
        ).with_own_remedy()
    return roster.recipients
