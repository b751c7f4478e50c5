"""Records which student is signed in on this machine, so that nobody submits as the previous user of a shared one.

Each join link is an account of its own, so only the name in two links tells that they belong to one student. This
prevents mistakes. It is no access control, because a signed-out student's key stays in its profile.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.files.reading import read_file
from zarathustra.relaying.codec import decode, encode
from zarathustra.sdk.accounts.profiles import Profile, load_config, select_profile
from zarathustra.signing.join_codes import JoinCode, parse_join_link, parse_link_name
from zarathustra.signing.keystore import find_address
from zarathustra.system.atomic_files import PRIVATE, lock_folder, replace_file
from zarathustra.system.config_folder import find_folder

FILE_NAME: Final = "sign-ins.json"
FORMAT: Final = "sign-ins/1"
MAX_BYTES: Final = 1 << 20


@dataclass(frozen=True)
class OpenedLink:
    """A join link without its secret. `name` is the student's, and is empty in the links of earlier classes."""

    chain_id: int
    project_id: ProjectId
    account: Address
    name: str
    is_signed_in: bool = True


@dataclass(frozen=True)
class SignIns:
    """The links that were opened on this machine, and the `profile` that was in use after the latest one."""

    links: tuple[OpenedLink, ...] = ()
    profile: str = ""
    format: str = FORMAT

    def find_link(self, account: Address | None) -> OpenedLink | None:
        return next((link for link in self.links if link.account == account), None)

    def find_signed_in(self, chain_id: int, project_id: ProjectId) -> OpenedLink | None:
        """Return the current student's link to a class, if it was opened here."""
        in_class = (link for link in self.links if (link.chain_id, link.project_id) == (chain_id, project_id))
        return next((link for link in in_class if link.is_signed_in), None)


def load_sign_ins() -> SignIns:
    """Load the record. If it is missing or damaged, commands use the active profile as it is."""
    with suppress(Invalid):
        found = decode(SignIns, read_file(find_folder() / FILE_NAME, max_bytes=MAX_BYTES))
        if found.format == FORMAT:
            return found
    return SignIns()


def begin_sign_in(link: str) -> tuple[str, JoinCode, str]:
    """Sign out everybody but a link's student, and return its website, code and name. Raises Invalid(BAD_KEY).

    This comes before any check of the link, so that a student whose link fails cannot go on as the previous one.
    """
    try:
        website, code = parse_join_link(link)
    except Invalid:
        _sign_out(keep=lambda _link: False)
        raise
    name = parse_link_name(link)
    in_same_class = [one for one in load_sign_ins().links if one.is_signed_in and one.project_id == code.project_id]
    is_classmate = any(one.account != code.address for one in in_same_class)  # even if their names are equal
    can_match_name = bool(name) and not is_classmate
    _sign_out(keep=lambda one: one.account == code.address or (can_match_name and one.name == name))
    return website, code, name


def finish_sign_in(chain_id: int, code: JoinCode, name: str) -> None:
    """Record a link that has passed its checks, after any profile for it has been saved."""
    opened = OpenedLink(chain_id, code.project_id, code.address, name)
    _change_links(lambda links: (*(one for one in links if one.account != opened.account), opened))


def has_switched_profile(name: str | None) -> bool:
    """Return whether the user has selected another profile since the latest link, or has never opened one."""
    recorded = load_sign_ins().profile
    return not recorded or select_profile(load_config(find_folder()), name) != recorded


def find_class_profile(key_file: Path | None, project_id: ProjectId) -> Profile | None:
    """Return the signed-in student's profile for a class, if `key_file` is that student's key for another class."""
    sign_ins = load_sign_ins()
    current = sign_ins.find_link(_find_account(key_file)) if sign_ins.links else None
    if current is None or not current.is_signed_in:
        return None
    wanted = sign_ins.find_signed_in(current.chain_id, project_id)
    if wanted is None or wanted == current:
        return None
    profiles = load_config(find_folder()).profiles.values()
    return next((one for one in profiles if _find_account(one.key_file) == wanted.account), None)


def _find_account(key_file: Path | None) -> Address | None:
    with suppress(Invalid):
        return find_address(key_file) if key_file else None
    return None


def _sign_out(*, keep: Callable[[OpenedLink], bool]) -> None:
    _change_links(lambda links: tuple(one if keep(one) else replace(one, is_signed_in=False) for one in links))


def _change_links(change: Callable[[tuple[OpenedLink, ...]], tuple[OpenedLink, ...]]) -> None:
    folder = find_folder()
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with lock_folder(folder):
            changed = SignIns(change(load_sign_ins().links), select_profile(load_config(folder), None))
            replace_file(folder / FILE_NAME, encode(changed).encode(), mode=PRIVATE)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot save who is signed in", path=folder, error=error.strerror) from error
