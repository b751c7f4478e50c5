"""Issues the join codes of a competition by invitation, and finds the accounts that have used them."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.digests import Domain, invitation_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Digest, ProjectId
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text
from zarathustra.relaying.client import Sign
from zarathustra.sdk.network.client import Client
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.join_codes import JoinCode
from zarathustra.signing.keys import EcdsaSecretKey

MAX_INVITATIONS: Final = 10_000  # per call; each takes one request to the node


@dataclass(frozen=True)
class Invitation:
    """One person's invitation to a competition.

    Attributes:
        name: Your label for the person. It is never published.
        code: The secret join code, which one account can use.
        account: The address that has used the code, or None if nobody has yet.
    """

    name: str
    code: str = field(repr=False)
    account: str | None


async def invite(client: Client, project_id: ProjectId, people: int | Iterable[str]) -> list[Invitation]:
    """Return an invitation for each name, or for the numbers from 1 to `people`. This sends no transaction.

    A name always gets the same code. Raises Invalid unless the account owns this competition by invitation.
    """
    names, reader = list_names(people), client.reader
    owner = (await reader.market.fetch_stored_project(project_id)).owner
    if not (await reader.holdout.fetch_competition(project_id)).slots:
        raise Invalid(Reason.BAD_ARGUMENT, f"project {project_id} is not by invitation; see `project init --invited`")
    if owner != client.address:
        raise Invalid(Reason.BAD_KEY, f"only the owner, {format_address(owner)}, can invite to project {project_id}")
    if client.sign is None:
        raise Invalid(Reason.BAD_SETTING, "join codes are signed messages, and this signer signs only transactions")
    domain = Domain(reader.deployment.chain_id, require_holdout(reader.deployment, project_id).address)
    invitations = []
    for name in names:
        code = derive_join_code(domain, project_id, name, client.sign)
        account = await reader.holdout.fetch_code_account(project_id, code.address)
        invitations.append(Invitation(name, code.encode(), format_address(account) if account else None))
    return invitations


def list_names(people: int | Iterable[str]) -> list[str]:
    """Return the cleaned names, or the numbers from 1 to `people`. Raises Invalid(BAD_ARGUMENT) for a repeated name."""
    if isinstance(people, int):
        people = map(str, range(1, min(people, MAX_INVITATIONS + 1) + 1))
    names = [name for one in ([people] if isinstance(people, str) else people) if (name := clean_text(str(one)))]
    if not 1 <= len(names) <= MAX_INVITATIONS:
        raise Invalid(Reason.BAD_ARGUMENT, f"invite 1 to {MAX_INVITATIONS:,} people at a time")
    name, count = Counter(map(fold_text, names)).most_common(1)[0]
    if count > 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{name!r} is listed {count} times, and equal names would share one code")
    return names


def derive_join_code(domain: Domain, project_id: ProjectId, name: str, sign: Sign) -> JoinCode:
    """Derive a person's code from a deterministic signature that is never published, so the host stores nothing."""
    seed = f"join code/{domain.chain_id}/{domain.verifying_contract.hex()}/{project_id}/{fold_text(name)}"
    key = EcdsaSecretKey(keccak(sign(Digest(keccak(seed.encode())))))
    return JoinCode(project_id, key, sign(invitation_digest(domain, project_id, compute_address(key))))
