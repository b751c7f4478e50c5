"""Stores keystore passwords in the system keyring (GNOME, KDE, macOS or Windows). Needs the extra `keyring`."""

from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.starter_kit.install_source import build_install_hint

SERVICE: Final = "zarathustra"


def find_password(account: Address) -> str | None:
    """Return the password of an account's keystore; None if none is kept, or no keyring can be used."""
    try:
        import keyring
        from keyring.errors import KeyringError
    except ImportError:
        return None
    try:
        return keyring.get_password(SERVICE, format_address(account))
    except KeyringError:
        return None


def save_password(account: Address, password: str) -> None:
    """Save a password, replacing any earlier one. Raises Invalid(BAD_SETTING) if no keyring is available."""
    try:
        import keyring
        from keyring.errors import KeyringError
    except ImportError as error:
        raise Invalid(Reason.BAD_SETTING, f"cannot use the keyring: {build_install_hint('keyring')}") from error
    try:
        keyring.set_password(SERVICE, format_address(account), password)
    except KeyringError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot use the system's keyring", cause=type(error).__name__) from error
