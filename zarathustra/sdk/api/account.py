"""`Zarathustra`: the entry point of the Python API."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from getpass import getpass
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Invalid
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, ProjectId, Wei
from zarathustra.relaying.messages import DEFAULT_ENTRANTS
from zarathustra.sdk.accounts.backup import BACKUP_FILE, load_secret, save_profile, write_backup
from zarathustra.sdk.accounts.credits import fetch_credit
from zarathustra.sdk.accounts.gasless import find_undelivered_prize, set_display_name, withdraw_to
from zarathustra.sdk.accounts.new_account import create_account
from zarathustra.sdk.accounts.profiles import Profile, is_account_named, load_profile
from zarathustra.sdk.accounts.rewards import Reward, fetch_withheld_rewards, release_due_rewards
from zarathustra.sdk.accounts.sign_ins import begin_sign_in, find_class_profile, finish_sign_in
from zarathustra.sdk.api.connection import Connection, run_sync
from zarathustra.sdk.api.projects import ProjectHandle, parse_number, parse_recipient
from zarathustra.sdk.competitions.entrant.joining import describe_sign_in, open_join_link
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import NetworkFile, load_network_file
from zarathustra.sdk.network.published import fetch_network_file
from zarathustra.sdk.submissions.retrying import Notice, log_notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.account_secret import format_secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import find_address
from zarathustra.system.config_folder import find_folder

if TYPE_CHECKING:
    from zarathustra.chain.sending.transactions import Signer
    from zarathustra.sdk.network.web3 import Web3Connector


class Zarathustra(Connection):
    """Your account on one network. Create it with `connect`, `from_profile` or `from_web3`.

    All calls block, and work in any thread and in notebooks. An interrupted call stops, but a transaction that it has
    already sent may still be mined.

    Example:
        account = zarathustra.Zarathustra.from_profile()
        print(account.project(2).load_champion().predict("new.csv").values)
    """

    @classmethod
    def from_profile(cls, name: str | None = None, *, ask: Callable[[str], str] = getpass) -> "Zarathustra":
        """Use the network and the key of a profile that `zarathustra config init` has saved.

        The variables `ZARATHUSTRA_NETWORK`, `ZARATHUSTRA_KEY_FILE` and `ZARATHUSTRA_KEY_PASSWORD_FILE` override it.

        Args:
            name: The profile. By default, the one that the command line uses.
            ask: Prompts for the key's password when it is first needed, if neither a file nor the keyring has it.

        Raises:
            Invalid: The profile does not exist, or has no network.
        """
        account = cls._open(load_profile(name), ask)
        account._profile_name = name
        account._is_named = is_account_named(name)
        return account

    @classmethod
    def from_web3(
        cls, w3: Any, signer: "Signer | str | None" = None, *, network: str | PathLike[str] | None = None
    ) -> "Zarathustra":
        """Use your own web3.py connection, with its provider and middleware, and an account of yours.

        Args:
            w3: A `Web3` or an `AsyncWeb3`.
            signer: An object with `address` and `sign_transaction`, such as an account of eth_account or a hardware
                wallet. If it is an address, your middleware, provider or node signs. If omitted, you can only read.
            network: The path of the network file. By default, that of the profile in use.

        Raises:
            Invalid: There is no network file, or it is malformed.
        """
        from zarathustra.sdk.network.web3 import Web3Connector

        profile = load_profile() if network is None else Profile(network=Path(network))
        return cls._open(profile, getpass, Web3Connector(w3, signer, is_for_one_loop=True))

    @classmethod
    def _open(cls, profile: Profile, ask: Callable[[str], str], door: "Web3Connector | None" = None) -> "Zarathustra":
        if profile.network is None:
            raise Invalid(Reason.BAD_SETTING, "no network is set; run `zarathustra config init`")
        return cls._open_file(load_network_file(profile.network), profile, ask, door)

    @classmethod
    def _open_file(
        cls, file: NetworkFile, profile: Profile, ask: Callable[[str], str], door: "Web3Connector | None" = None
    ) -> "Zarathustra":
        account = cls(file.network, profile, TicketFolder(find_folder() / "tickets"), ask, door)
        account._network_file = file
        account._is_named = is_account_named(None)
        return account

    def __repr__(self) -> str:
        address = compute_address(self._key) if self._key else None
        if address is None and self._door is None and self._profile.key_file:
            with suppress(Invalid):
                address = find_address(self._profile.key_file)
        name = f"account {format_address(address)}" if address else "your account" if self.has_key else "no account yet"
        return f"<Zarathustra: {name} on chain {self.settings.deployment.chain_id}>"

    def save_secret(self, path: str | PathLike[str] = BACKUP_FILE) -> Path:
        """Write your account's secret to a file, and return the path. If you have no account, this creates one.

        The secret restores the account in `connect`, on the command line and on the website. Anybody who has it can
        take your prizes, so move the file out of a notebook that you publish.

        Raises:
            Invalid: The file exists with other content, or your own web3.py signer has the key.
        """
        if self._door is not None:
            raise Invalid(Reason.BAD_SETTING, "your own signer has this account's key, so back it up there")
        if not self.has_key:
            self._profile = create_account(self._profile_name)
        write_backup(Path(path), self._unlock())
        return Path(path)

    def save_profile(self, name: str | None = None) -> None:
        """Save the network and the account on this machine, as the active profile of `from_profile` and all commands.

        Args:
            name: The profile. By default, the one in use.

        Raises:
            Invalid: That profile has another account or network, or you use your own web3.py connection.
        """
        if self._door is not None:
            raise Invalid(Reason.BAD_SETTING, "a profile cannot store your own web3.py connection")
        account = self._key if self._key and self._profile.key_file is None else self._profile
        self._profile_name = save_profile(name or self._profile_name, self._network_file, account)

    @property
    def address(self) -> str:
        """Your account's Ethereum address. Send ETH to it to pay for prizes, bonds and gas."""

        async def read_address(client: Client, _tickets: TicketFolder) -> str:
            return format_address(client.address)

        return self.act(read_address)

    def project(self, project_id: int) -> ProjectHandle:
        """Return a handle to a published project. This does not contact the network yet.

        Raises:
            Invalid: `project_id` cannot be the number of a project.
        """
        number = ProjectId(parse_number(project_id, "a project", MAX_PROJECT))
        class_profile = None if self._door else find_class_profile(self._profile.key_file, number)
        if class_profile is None:
            return ProjectHandle(self, number)
        account = Zarathustra(self.settings, class_profile, self._tickets, self._ask)
        account._is_named = self._is_named
        return ProjectHandle(account, number)

    def publish(
        self,
        folder: str | PathLike[str],
        *,
        test_set: str | PathLike[str] | None = None,
        entrants: int = DEFAULT_ENTRANTS,
        max_relayer_price: str | None = None,
        leave_test_set: bool | None = None,
        accept: Sequence[str] = (),
        force: bool = False,
    ) -> ProjectHandle:
        """Check a project, upload its public files, and pay its reward pool and evaluation budget into escrow.

        It runs the checks of `check_project`, or reuses their result. Unlike `project publish`, it does not ask for
        confirmation. It is safe to repeat: it finishes an interrupted call, and returns your open project with the same
        files and terms if there is one.

        For a competition, this also pays up to two relayers, so that entering is free. Their quotes are logged first.

        Args:
            folder: The project's folder, with the amounts in `terms.toml`.
            test_set: The hidden test set, if it is no longer next to the folder. Only its hash is published.
            entrants: The number of free entrants that you pay relayers for.
            max_relayer_price: The most to pay each relayer, such as "0.2 ETH", or "0" to pay none. A relayer that asks
                for more is not paid. If omitted, each relayer is paid for as many of the entrants as 0.1 ETH covers,
                or a tenth of a prize in ETH if that is less. Unless this is "0", at least one relayer must be paid.
            leave_test_set: Have a relayer keep the test set and release it. It can then read the labels and every
                entry, so a prize on a public network rules this out. By default, it stays on your machine.
            accept: The ids of the rules whose findings you accept, such as "weak-baseline". The folder remembers them,
                except for those by which you could pay twice.
            force: Accept every objection, except for those by which you could pay twice.

        Raises:
            Refusal: The checks have found errors, or objections that you have not accepted.
            Invalid: The project is unusable, or your balance is too low.
        """
        from zarathustra.sdk.publishing.flow import publish_folder
        from zarathustra.sdk.publishing.relayer_quotes import RelayerBudget

        hidden, budget = None if test_set is None else Path(test_set), RelayerBudget(entrants, max_relayer_price)
        return self.project(
            self.act(
                lambda client, _tickets: publish_folder(
                    client,
                    Path(folder),
                    test_set=hidden,
                    budget=budget,
                    leave=leave_test_set,
                    accept=accept,
                    force=force,
                )
            )
        )

    def withdraw(self, *, token: str | None = None, to: str | None = None) -> Wei:
        """Transfer everything that the contracts owe you to your account: rewards, bonds and leftover escrow.

        A reward can be withdrawn only after the project's dispute period, and is logged with its date until then. If
        you have won a competition and have no ETH, a relayer pays the gas.

        Args:
            token: The symbol or address of the ERC-20 token that a project pays in, such as "USDC". By default, ETH.
            to: The address that receives the money. By default, your account's.

        Returns:
            The amount in wei, or in the token's smallest unit. It is 0 if you are owed nothing.
        """
        recipient = None if to is None else parse_recipient(to)

        async def withdraw_if_owed(client: Client, _tickets: TicketFolder) -> Wei:
            currency = ZERO_ADDRESS if token is None else (await client.reader.tokens.find(token)).address
            for reward in await release_due_rewards(client, currency):
                log_notice(Notice("withheld", str(reward)))
            credit = await fetch_credit(client.reader, client.address, currency)
            is_owed = credit or (recipient and await find_undelivered_prize(client, currency, recipient))
            return await withdraw_to(client, currency, recipient) if is_owed else credit

        return self.act(withdraw_if_owed)

    def fetch_withheld_rewards(self) -> list[Reward]:
        """Return your rewards from continuous projects that are not credited yet, with their amounts and dates."""
        return self.act(lambda client, _tickets: fetch_withheld_rewards(client.reader, client.address))

    def set_name(self, name: str, *, members: Sequence[str] | None = None) -> None:
        """Set the name that leaderboards show for your account. This is free, and an empty name removes it.

        Args:
            name: Your name, or your team's.
            members: The names of up to ten people who share the account's secret. An empty list removes them.

        Raises:
            Invalid: The name is malformed or taken, or the network has no relayer.
        """
        self.act(lambda client, _tickets: set_display_name(client, name, members=members))


def connect(url: str, *, secret: str | PathLike[str] | None = None, private: bool = False) -> Zarathustra:
    """Connect to the network behind a website. This needs no setup, and saves nothing.

    Args:
        url: The website's address, such as "https://ml.example.org".
        secret: Your account's secret, or the path of the file from `save_secret`. By default, the active profile's
            account is used. If there is none, `save_secret` or your first free entry creates one.
        private: Whether this is a private network, whose servers may be on your intranet and use plain HTTP.

    Raises:
        Invalid: The website serves no network file, or the secret is mistyped.
        Retry: The website is down.

    Example:
        account = zarathustra.connect("https://ml.example.org", secret="zarathustra-secret.txt")
        print(account.project(2).submit("predictions.csv"))
    """
    key = None if secret is None else load_secret(secret)
    file = run_sync(fetch_network_file(url, is_private=private))
    account = Zarathustra._open_file(file, Profile() if key else load_profile(), getpass)
    account._key = key
    return account


def join(link: str, *, private: bool = False) -> ProjectHandle:
    """Open a class with your join link. The link is your account, so keep it out of a notebook that you share.

    This logs the student's name if the link has one. The handle always submits as that student, but the command line
    signs every other student out.

    Args:
        link: The link that the host has sent you.
        private: Whether the class is on a private network, as in `connect`.

    Raises:
        Invalid: The link is incomplete, or the host has replaced it.
        Retry: The website is down.

    Example:
        print(zarathustra.join(getpass.getpass("Join link: ")).submit("predictions.csv"))
    """
    website, code, name = begin_sign_in(link)
    account = connect(website, secret=format_secret(code.key), private=private)
    account.act(lambda client, tickets: open_join_link(client, tickets, code))
    finish_sign_in(account.settings.deployment.chain_id, code, name)
    for notice in account.act(lambda client, _tickets: describe_sign_in(client, code.project_id, name)):
        log_notice(notice)
    return account.project(code.project_id)
