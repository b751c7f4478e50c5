"""Runs the asynchronous SDK from synchronous code, even in a thread that already has an event loop."""

import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING, Any, TypeVar

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.accounts.new_account import create_account
from zarathustra.sdk.accounts.profiles import Profile, read_password
from zarathustra.sdk.accounts.sign_ins import has_switched_profile
from zarathustra.sdk.network.client import Client, Reader, open_client, open_reader
from zarathustra.sdk.network.config import Network, NetworkFile
from zarathustra.sdk.submissions.retrying import Notice, log_notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore
from zarathustra.system.sync_runner import run_cancellably, run_interruptibly

if TYPE_CHECKING:
    from zarathustra.sdk.network.web3 import Web3Connector

T = TypeVar("T")


class Connection:
    """A network and an account. Each call opens its own connections and closes them, so there is nothing to close."""

    def __init__(
        self,
        network: Network,
        profile: Profile,
        tickets: TicketFolder,
        ask: Callable[[str], str],
        door: "Web3Connector | None" = None,
    ) -> None:
        """Store the connection settings without connecting.

        `ask` prompts for the keystore's password. `door` wraps a user's own web3.py connection; if it is given, it is
        used instead of the network's RPC nodes and the profile's key.
        """
        self.settings = network
        self._profile = profile
        self._tickets = tickets
        self._ask = ask
        self._door = door
        self._key: EcdsaSecretKey | None = None
        self._profile_name: str | None = None
        self._is_named = True  # False for an account that is merely the active profile's
        self._network_file: NetworkFile | None = None

    @property
    def has_key(self) -> bool:
        """Whether there is an account. If not, `submit` creates one in a competition that can be entered for free."""
        return self._door is not None or self._key is not None or self._profile.key_file is not None

    @property
    def is_account_explicit(self) -> bool:
        """Whether the caller has named this account, so that another student's join link does not sign it out."""
        is_from_profile = self._door is None and self._profile.key_file is not None
        return self._is_named or not is_from_profile or has_switched_profile(self._profile_name)

    def create_key(self) -> None:
        """Generate a key, and save it in the profile."""
        self._profile = create_account(self._profile_name)
        log_notice(
            Notice("account", "created. Keep the file that `save_secret()` writes: it is the key to your prize.")
        )

    def open_reader(self, network: Network) -> AbstractAsyncContextManager[Reader]:
        """Open a network for reading, through the user's own web3.py if there is one."""
        return self._door.open_reader(network) if self._door else open_reader(network)

    def read(self, work: Callable[[Reader], Coroutine[Any, Any, T]]) -> T:
        """Run a coroutine of the asynchronous SDK that only reads, and return its result."""

        async def run_with_reader() -> T:
            async with self.open_reader(self.settings) as reader:
                return await work(reader)

        return run_sync(run_with_reader())

    def act(self, work: Callable[[Client, TicketFolder], Coroutine[Any, Any, T]]) -> T:
        """Run a coroutine of the asynchronous SDK with the account, and return its result."""

        async def run_with_client() -> T:
            async with opened as client:
                return await work(client, self._tickets)

        opened = self._door.open_client(self.settings) if self._door else open_client(self.settings, self._unlock())
        with _default_torch_modes():
            return run_cancellably(run_with_client())

    def _unlock(self) -> EcdsaSecretKey:
        """Return the account's key. The password is requested only once."""
        if self._key is None:
            if self._profile.key_file is None:
                advice = "pass your secret to `connect`, or create an account with `save_secret()`"
                raise Invalid(Reason.BAD_SETTING, f"no key is set; run `zarathustra config init`, {advice}")
            password = read_password(self._profile, self._ask)
            self._key = load_ecdsa_keystore(self._profile.key_file, password)
        return self._key


def run_sync[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that pays nothing, even in a notebook. Ctrl-C stops it."""
    with _default_torch_modes():
        return run_interruptibly(work)


@contextmanager
def _default_torch_modes() -> Iterator[None]:
    """Set aside the caller's inference mode, autocast and default device, which would change how modules convert."""
    if (torch := sys.modules.get("torch")) is None:
        yield
        return
    device = nullcontext() if torch.get_default_device().type == "cpu" else torch.device("cpu")
    with torch.inference_mode(False), torch.autocast("cpu", enabled=False), device:
        yield
