"""Reads and publishes the keys for which contributors seal their models, in the contract OperatorKeys."""

from collections.abc import Sequence

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, load_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_set import SealedSet, fetch_members, fetch_sealed_set
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import RECIPIENT_BLOCKS, PublishedKey, Recipients, Roster, SignedKey, Tenure
from zarathustra.core.task import OperatorSet
from zarathustra.core.types import BlockHash, BlockNumber, Bps, OperatorId, SetVersion


class OperatorKeysReader:
    """Reads operators' keys from the latest block's storage. Methods raise Retry if no node responds.

    They raise Invalid(EARLIER_CONTRACTS) if the deployment lacks the contract.
    """

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._governance = deployment.get_contract(abi.GOVERNANCE)

    async def fetch_key(self, signer: OperatorId) -> bytes | None:
        """Return the key that was published for a signing address, or None."""
        published = await self._fetch_keys([signer], (await fetch_head(self._rpc)).block_hash)
        return published[signer].key if signer in published else None

    async def fetch_roster(self) -> Roster:
        """Return the newest operator set with its members' keys. It is empty before the first set is sealed."""
        block = (await fetch_head(self._rpc)).block_hash
        version = await self._fetch_latest_version(block)
        if not version:
            return Roster(OperatorSet(version, ()), {})
        return (await self._fetch_tenure(version, version, block)).roster

    async def fetch_were_recipients(self, recipients: Recipients, offered_at: BlockNumber, quorum_bps: Bps) -> bool:
        """Return whether untrusted `recipients` were the chain's list recently enough for an offer in that block.

        An outdated list must also have had the project's quorum in that block. This needs neither logs nor old state.
        Raises Retry(STALE_HEAD) if the node does not have the block yet.
        """
        head = await fetch_head(self._rpc)
        if head.number < offered_at:
            raise Retry(Reason.STALE_HEAD, "the node does not have the offer's block yet", block=offered_at)
        version, block = recipients.set_id, head.block_hash
        latest = await self._fetch_latest_version(block)
        if not 1 <= version <= latest:
            return False
        tenure = await self._fetch_tenure(version, latest, block)
        if recipients not in tenure.list_recipients(offered_at):
            return False
        while tenure.replaced_at is not None and tenure.replaced_at <= offered_at:
            version = SetVersion(version + 1)
            tenure = await self._fetch_tenure(version, latest, block)
        return tenure.roster.accepts(recipients, offered_at=offered_at, quorum_bps=quorum_bps)

    async def fetch_valid_recipients(self, offered_at: BlockNumber) -> list[Recipients]:
        """Return every list that is recent enough for an offer in a block, newest first. It may be a future block."""
        block = (await fetch_head(self._rpc)).block_hash
        latest = await self._fetch_latest_version(block)
        lists = []
        for version in range(latest, 0, -1):
            tenure = await self._fetch_tenure(SetVersion(version), latest, block)
            lists += tenure.list_recipients(offered_at)
            if tenure.sealed_at <= offered_at - RECIPIENT_BLOCKS:
                break
        return lists

    async def _fetch_tenure(self, version: SetVersion, latest: SetVersion, block: BlockHash) -> Tenure:
        sealed = await self._fetch_summary(version, block)
        successor = await self._fetch_summary(SetVersion(version + 1), block) if version < latest else None
        operators = await fetch_members(self._rpc, version, sealed, block)
        roster = Roster(operators, await self._fetch_keys(list(operators.stakes), block))
        return Tenure(roster, sealed.sealed_at, successor.sealed_at if successor else None)

    async def _fetch_summary(self, version: SetVersion, block: BlockHash) -> SealedSet:
        return await fetch_sealed_set(self._rpc, self._governance, version, block)

    async def _fetch_latest_version(self, block: BlockHash) -> SetVersion:
        view = ViewCall(self._governance, "latestVersion")
        return SetVersion(view.parse((await fetch_views(self._rpc, block, [view]))[0])[0])

    async def _fetch_keys(self, signers: Sequence[OperatorId], block: BlockHash) -> dict[OperatorId, PublishedKey]:
        view = ViewCall(_get_contract(self._deployment), "keysOf", (tuple(signers),))
        entries = view.parse_structs((await fetch_views(self._rpc, block, [view]))[0], PublishedKey)
        if len(entries) != len(signers):
            raise Retry(Reason.RPC_ERROR, "the node returned another number of keys", keys=len(entries))
        return {signer: entry for signer, entry in zip(signers, entries, strict=True) if entry.published_at}


class OperatorKeysContract:
    """Sends transactions to OperatorKeys. Raises Invalid(EARLIER_CONTRACTS) if the deployment does not have it."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, _get_contract(deployment))

    async def publish(self, signed: SignedKey) -> Receipt | None:
        """Publish an operator's key, from any account. Return None if its signing address already has one."""
        arguments = signed.signer, signed.key, signed.signature
        return await self._contract.send_unless_done(["KeyAlreadyPublished"], "publish", *arguments)


def get_key_domain(deployment: Deployment) -> Domain:
    """Return the signing domain of `operator_key_digest`. Raises Invalid(EARLIER_CONTRACTS)."""
    return Domain(deployment.chain_id, _get_contract(deployment).address)


def _get_contract(deployment: Deployment) -> Contract:
    if deployment.operator_keys is None:
        message = "this deployment has no OperatorKeys contract, which comes with a market that seals models"
        raise Invalid(Reason.EARLIER_CONTRACTS, f"{message}: get a newer network file")
    return Contract(load_abi(abi.OPERATOR_KEYS), deployment.operator_keys)
