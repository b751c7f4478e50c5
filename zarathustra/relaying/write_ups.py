"""A winner's write-up: a signed text that relayers keep, so that publishing it needs no ETH."""

from dataclasses import dataclass
from functools import partial
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, EcdsaSignature, ProjectId
from zarathustra.formats.posts import encode_write_up
from zarathustra.relaying.client import RelayedAccount
from zarathustra.relaying.messages import Digests, require_signer
from zarathustra.store.unixfs import compute_cid

WRITE_UP_PATH: Final = "projects/{}/write-up"


@dataclass(frozen=True)
class SignedWriteUp:
    """The request that sets a write-up, which is also its response. The latest Unix `time` counts, even if empty."""

    account: Address
    text: str
    time: int
    signature: EcdsaSignature

    @property
    def cid(self) -> Cid:
        """The CID of the text, by which a denylist names it."""
        return compute_cid(self.text.encode())

    def validate(self, digests: Digests, project_id: ProjectId, winner: Address | None) -> None:
        """Raise Invalid unless the text is well-formed, and the competition's winner has signed it."""
        require_winner(self.account, winner)
        digest = digests.write_up(project_id, encode_write_up(self.text), self.time)
        require_signer(self.account, digest, self.signature)


def require_winner(account: Address, winner: Address | None) -> None:
    if winner is None:
        raise Invalid(Reason.WRONG_PHASE, "a write-up can be attached once a competition has a winner")
    if account != winner:
        raise Invalid(Reason.BAD_ARGUMENT, f"only the winner, 0x{winner.hex()}, can attach a write-up")


async def put_write_up(winner: RelayedAccount, project_id: ProjectId, text: str) -> None:
    """Sign a write-up, and give it to the relayer."""
    digest = partial(winner.digests.write_up, project_id, encode_write_up(text))
    await winner.post_dated(WRITE_UP_PATH.format(project_id), partial(SignedWriteUp, winner.account, text), digest)
