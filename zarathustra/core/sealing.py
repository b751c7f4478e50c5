"""The parties of a sealed model: who sells it, and which operators can read it before it has won."""

from dataclasses import dataclass

from zarathustra.core.types import Address, ProjectId, SetVersion


@dataclass(frozen=True)
class Seller:
    """A contributor in one project. A file that was sealed for one seller is invalid for any other."""

    market: Address
    project_id: ProjectId
    contributor: Address


@dataclass(frozen=True)
class Recipients:
    """The X25519 public keys that the members of one operator set have published, in the set's order."""

    set_id: SetVersion
    keys: tuple[bytes, ...]
