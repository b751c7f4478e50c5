"""Join codes, with which a host invites entrants to a competition.

A code is a one-time key together with the host's signature of that key's address. The entrant signs its own account
with the key and publishes only the two signatures, so a relayer or a front-runner cannot use the code for another
account. In every function, `domain` is that of the Holdout contract.

A class hands out codes as join links. The code's key is then also the entrant's account, so the link is all it needs.
"""

import re
from base64 import b32decode, b32encode
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from zarathustra.core.competition import Admission
from zarathustra.core.digests import Domain, invitation_digest, join_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, EcdsaSignature, ProjectId
from zarathustra.signing.ecdsa import compute_address, recover_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey

KEY_LENGTH: Final = 32
CHECKSUM_LENGTH: Final = 3  # makes 100 bytes with the key and the signature, so base32 needs no padding
CODE_PATTERN: Final = re.compile(r"join-([0-9]{1,13})-([a-z2-7]{160})")
NAME_SUFFIX: Final = re.compile(r"(?:&|&amp;|%26)name(?:=|%3d)[^#&]*$")
LINK_PATTERN: Final = re.compile(
    r"[\W_]*(?P<website>https?://[^#?]+)/projects/[0-9]+/enter"
    r"(?:[^#]*#|[^#]*?%23)"  # mail scanners can escape the `#`, and the rest of the fragment with it
    r"(?P<code>[a-z0-9-]*[a-z0-9])"
    r"(?:(?:&|&amp;|%26)name(?P<equals>=|%3D)(?P<name>[^#&]*[^\W_])?)?"
    r"[\W_]*",  # the brackets and punctuation of the sentence around the link
    re.IGNORECASE,
)


@dataclass(frozen=True)
class JoinCode:
    """A secret invitation to one competition, which one account can use."""

    project_id: ProjectId
    key: EcdsaSecretKey
    host_signature: EcdsaSignature

    @property
    def address(self) -> Address:
        """The code's public identifier, by which the contract records who used it."""
        return compute_address(self.key)

    def encode(self) -> str:
        """Return the text that the host hands out. It contains the key, so never log it."""
        prefix, content = f"join-{self.project_id}-", self.key.reveal() + self.host_signature
        checksum = keccak(prefix.encode() + content)[:CHECKSUM_LENGTH]
        return prefix + b32encode(content + checksum).decode().lower()

    def to_link(self, website: str, name: str = "") -> str:
        """Return the join link. The code and the student's name are in the fragment, which browsers never send."""
        link = f"{website.rstrip('/')}/projects/{self.project_id}/enter#{self.encode()}"
        return f"{link}&name={_escape(name)}" if name else link


def _escape(name: str) -> str:
    """Percent-encode all but ASCII letters and digits, so that a link never ends in punctuation."""
    return re.sub(rb"[^A-Za-z0-9]", lambda found: b"%%%02X" % ord(found[0]), name.encode()).decode()


def parse_join_link(text: str) -> tuple[str, JoinCode]:
    """Return a link's website and code. The Invalid(BAD_KEY) never quotes the text."""
    found = _match_link(text)
    return found["website"], parse_join_code(found["code"])


def parse_link_name(text: str) -> str:
    """Return the student's name in a link, without control characters, or "" if the link has no name."""
    found = _match_link(text)
    name = unquote(found["name"] or "")
    if found["equals"] != "=":  # the whole fragment was escaped once more
        name = unquote(name)
    return "".join(filter(str.isprintable, " ".join(name.split())))


def _match_link(text: str) -> re.Match[str]:
    if (found := LINK_PATTERN.fullmatch("".join(text.split()))) is None:
        raise Invalid(Reason.BAD_KEY, "this is not a whole join link, which ends in /enter#join-…: copy it again")
    return found


def parse_join_code(text: str) -> JoinCode:
    """Parse a code, ignoring case and the line breaks that mail programs add. Raises Invalid(BAD_KEY).

    A link's part after the `#` is a code too, even if it ends in the student's name.
    """
    found = CODE_PATTERN.fullmatch(NAME_SUFFIX.sub("", "".join(text.lower().split())))
    if found is None:
        raise Invalid(Reason.BAD_KEY, "this is not a whole join code: expected `join-PROJECT-` and 160 more characters")
    content = b32decode(found[2].upper())[:-CHECKSUM_LENGTH]
    key, signature = EcdsaSecretKey(content[:KEY_LENGTH]), EcdsaSignature(content[KEY_LENGTH:])
    code = JoinCode(ProjectId(int(found[1])), key, signature)
    if code.encode() != found[0]:
        raise Invalid(Reason.BAD_KEY, "the join code has a typo; copy it again")
    return code


def sign_admission(domain: Domain, code: JoinCode, account: Address) -> Admission:
    """Use a code for an account. The result is safe to publish."""
    signature = sign_digest(code.key, join_digest(domain, code.project_id, account))
    return Admission(code.address, code.host_signature, signature)


def validate_admission(
    domain: Domain, project_id: ProjectId, owner: Address, account: Address, admission: Admission
) -> None:
    """Raise Invalid(BAD_SIGNATURE) unless the project's owner issued the code, and the code signed this account.

    Only the contract knows whether another account has used the code already.
    """
    invitation = invitation_digest(domain, project_id, admission.code)
    if recover_address(invitation, EcdsaSignature(admission.host_signature)) != owner:
        raise Invalid(Reason.BAD_SIGNATURE, "the join code was not issued for this competition by its host")
    joining = join_digest(domain, project_id, account)
    if recover_address(joining, EcdsaSignature(admission.code_signature)) != admission.code:
        raise Invalid(Reason.BAD_SIGNATURE, "the join code was signed for another account")
