"""Operators' transactions: register, add stake, publish and rotate keys, seal an operator set and claim fees."""

from dataclasses import dataclass

from zarathustra.chain.contracts import COIN, Registration
from zarathustra.chain.operator_keys import OperatorKeysContract, get_key_domain
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.digests import Domain, consent_digest, key_hash, possession_digest
from zarathustra.core.task import Operator
from zarathustra.core.types import Address, EcdsaSignature, OperatorId, SetVersion, Slot, Wei
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.signing.bls import BlsBackend
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.operator_key import sign_operator_key


@dataclass(frozen=True)
class SigningConsent:
    """A signing key's signed consent to being registered by a given owner, with a given BLS key."""

    signing_address: OperatorId
    signature: EcdsaSignature


def consent_to_owner(
    deployment: Deployment, signing_key: EcdsaSecretKey, *, owner: Address, bls_key_eip2537: bytes
) -> SigningConsent:
    """Sign the consent for `owner` to register this signing key. `bls_key_eip2537` is the 128-byte public key."""
    domain = Domain(deployment.chain_id, deployment.governance)
    digest = consent_digest(domain, owner, key_hash(bls_key_eip2537))
    return SigningConsent(OperatorId(compute_address(signing_key)), sign_digest(signing_key, digest))


async def register_operator(
    client: Client,
    backend: BlsBackend,
    *,
    bls_key: BlsSecretKey,
    consent: SigningConsent,
    rewards_receiver: Address,
    stake: Wei,
    stake_token: Address = COIN,
) -> Slot:
    """Register an operator with a BLS proof of possession. The client's account pays the stake and owns it.

    Raises Invalid if the balance is too low or the token approval fails.
    """
    deployment = client.reader.deployment
    encoded_key = backend.g1_to_eip2537(backend.public_key(bls_key))
    domain = Domain(deployment.chain_id, deployment.governance)
    digest = possession_digest(domain, client.address, consent.signing_address, key_hash(encoded_key))
    proof = backend.prove_possession(bls_key, digest)
    registration = Registration(
        bls_key=encoded_key,
        possession=backend.g2_to_eip2537(proof),
        signing_key=consent.signing_address,
        consent=consent.signature,
        rewards_receiver=rewards_receiver,
        stake=stake,
    )
    value = await prepare_payment(client, stake_token, stake, to=deployment.governance)
    return await client.governance.register_operator(registration, value=value)


async def publish_operator_key(client: Client, signing_key: EcdsaSecretKey) -> Receipt | None:
    """Publish the key for sealed models that follows from an operator's signing key. Any account can pay.

    Returns None if it is published already, or if the deployment has no contract for it.
    """
    deployment = client.reader.deployment
    if deployment.operator_keys is None:
        return None
    public = derive_operator_key(signing_key.reveal()).public
    signed = sign_operator_key(signing_key, get_key_domain(deployment), public)
    return await OperatorKeysContract(client.sender, deployment).publish(signed)


async def top_up_stake(
    client: Client, operator: OperatorId, amount: Wei, *, stake_token: Address, payment: Payment | None = None
) -> Receipt:
    """Add to an operator's stake. Any account can pay.

    With a `payment` journal the call is idempotent: repeating an interrupted call returns the first receipt.
    """
    if payment is not None and (mined := await client.sender.find_mined(payment)):
        return mined.receipt
    value = await prepare_payment(client, stake_token, amount, to=client.reader.deployment.governance)
    return await client.governance.increase_stake(operator, amount, value=value, journal=payment)


async def rotate_signing_key(
    client: Client, signing_address: OperatorId, new_key: EcdsaSecretKey, *, bls_key_eip2537: bytes
) -> Receipt:
    """Replace an operator's signing key with `new_key`. Only the account that owns the operator can do this.

    The change takes effect with the next on-chain snapshot of the operator set.
    """
    reader = client.reader
    standing = await fetch_standing(reader.rpc, reader.deployment, signing_address)
    consent = consent_to_owner(reader.deployment, new_key, owner=client.address, bls_key_eip2537=bls_key_eip2537)
    await publish_operator_key(client, new_key)  # first, so that no set has the new address without its key
    return await client.governance.rotate_signing_key(
        standing.operator, consent.signing_address, bls_key_eip2537, consent.signature
    )


async def fetch_operator_set_entry(reader: Reader, standing: Standing) -> Operator | None:
    """Return the operator's entry in the newest snapshot of the operator set, or None if it is not in it.

    The entry is found by the operator's slot number, which stays the same when its keys are rotated. No other operator
    gets that number until the stake has been withdrawn.
    """
    if standing.set_version == 0 or standing.record.status in {OperatorStatus.NONE, OperatorStatus.EXITED}:
        return None
    sealed = await reader.tasks.fetch_operator_set(standing.set_version)
    return next((one for one in sealed.operators if one.slot == standing.record.slot), None)


async def seal_operator_set(client: Client) -> SetVersion:
    """Snapshot (seal) the active operators as the next version of the operator set. Any account can do this."""
    return await client.governance.seal_operator_set()


async def claim_fees(client: Client, operator: OperatorId) -> Receipt:
    """Credit the fees that an operator has earned by voting on evaluations to its payout address.

    Any account can send this transaction.
    """
    return await client.center.claim(operator, await client.reader.market.fetch_settlement_count())
