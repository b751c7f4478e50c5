"""Click options and parameter types that several commands share.

The command line takes precedence over environment variables, which take precedence over the active profile.
"""

import math
import os
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any, TypeVar, cast

import click

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.cli.output import (
    Steps,
    echo_command_result,
    echo_json,
    echo_rows,
    echo_table,
    format_time,
    ignore_output_errors,
    json_option,
    wrap,
)
from zarathustra.core.config_files import unquote
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import parse_amount
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.runtime.settings import Secret, load_settings, setting
from zarathustra.sdk.accounts.profiles import Profile, is_account_named, load_profile, read_password
from zarathustra.sdk.accounts.sign_ins import find_class_profile, has_switched_profile
from zarathustra.sdk.network.config import Network, NetworkFile, load_network, load_network_file
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import find_address, load_ecdsa_keystore

# The printing helpers of `output` are re-exported, so that commands need only one import.
__all__ = [
    "Steps",
    "echo_command_result",
    "echo_json",
    "echo_rows",
    "echo_table",
    "format_time",
    "ignore_output_errors",
    "json_option",
    "wrap",
]

F = TypeVar("F", bound=Callable[..., Any])

_HASH = re.compile(r"(0x)?[0-9a-fA-F]{64}")
_WHOLE = re.compile(r"-?[0-9]+")
_NETWORK_HELP = "The network file, with the RPC URLs and contract addresses. By default, the profile's."


@dataclass(frozen=True, kw_only=True)
class NetworkSettings:
    """The environment variables from which an operator's commands build a network, instead of a network file."""

    eth_rpc_urls: Secret = setting("the operator's own nodes")
    deployment_file: Path = setting("chain id and contract addresses")
    ipfs_api_url: str = setting("the operator's own IPFS node")
    network_engines: tuple[str, ...] = setting("the `engines` of the network file", default=())


@dataclass(frozen=True)
class Account:
    """Paths of the user's keystore and password file. `unlock` decrypts the key."""

    key_file: Path
    password_file: Path | None
    shared_password_file: Path | None = None  # see `Profile`

    @property
    def profile(self) -> Profile:
        return Profile(None, self.key_file, self.password_file, self.shared_password_file)

    @property
    def address(self) -> Address:
        """The account's address. No password is needed if the keystore records it. Raises Invalid(BAD_SETTING)."""
        return find_address(self.key_file) or compute_address(self.unlock())

    def unlock(self) -> EcdsaSecretKey:
        """Decrypt the key, prompting for the password if none is stored. Raises Invalid(BAD_SETTING)."""
        return load_ecdsa_keystore(self.key_file, read_password(self.profile, ask_password))


def ask_password(question: str, *, is_new: bool = False) -> str:
    """Prompt for a password. Raises Invalid(BAD_SETTING) if standard input is not a terminal."""
    if not sys.stdin.isatty():
        raise Invalid(Reason.BAD_SETTING, "there is no terminal to ask for the password: pass --password-file")
    return str(click.prompt(question, hide_input=True, confirmation_prompt=is_new, err=True))


class PathType(click.Path):
    """A path option. Strips the quotes that `docker run --env-file` leaves around environment variables."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if param is not None and isinstance(param.envvar, str) and value == os.environ.get(param.envvar):
            try:
                value = unquote(value)
            except ValueError as error:
                self.fail(f"{param.envvar}: {error}", param, ctx)
        return super().convert(value, param, ctx)


class PlainFileType(PathType):
    """The path of a regular file or, with `dir_okay`, a folder. Reading a device or a pipe could block forever."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        path = Path(os.fsdecode(super().convert(value, param, ctx)))
        if not (path.is_file() or path.is_dir()):
            self.fail(f"{str(path)!r} is not a regular file", param, ctx)
        return path


class StrictIntRange(click.IntRange):
    """A click parameter type for an integer in plain digits. Python's `int` alone would read 1_0 as 10."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        if isinstance(value, str) and _WHOLE.fullmatch(value) is None:
            self.fail(f"{value!r} is not a whole number", param, ctx)
        return int(super().convert(value, param, ctx))


class SecondsType(click.FloatRange):
    """A duration in seconds. NaN is rejected, because such a timeout would never expire."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        seconds = float(super().convert(value, param, ctx))
        if math.isnan(seconds):
            self.fail(f"{value!r} is not a number of seconds", param, ctx)
        return seconds


class AddressType(click.ParamType):
    """An Ethereum address. A mixed-case address must have a valid checksum."""

    name = "address"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Address:
        try:
            return value if isinstance(value, bytes) else parse_address(value)  # type: ignore[return-value]
        except ValueError as error:
            self.fail(str(error), param, ctx)


class OperatorType(AddressType):
    """An operator, given as its signing address or as its key folder."""

    name = "operator"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Address:
        if isinstance(value, str) and os.path.isdir(value):  # unlike Path.is_dir, this never raises
            return Address(KeyFolder(Path(value)).operator_id)
        return super().convert(value, param, ctx)


class HashType(click.ParamType):
    """A 32-byte hash in hex, with or without 0x."""

    name = "32 bytes of hex"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> bytes:
        if isinstance(value, bytes):
            return value
        if _HASH.fullmatch(value) is None:
            self.fail(f"{value!r} is not 0x and 64 hex digits", param, ctx)
        return bytes.fromhex(value.removeprefix("0x"))


class AmountType(click.ParamType):
    """An amount of ETH, such as 0.05 ETH; a number without a unit is in wei."""

    name = "amount"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Wei:
        try:
            return Wei(value) if isinstance(value, int) else parse_amount(value)
        except Invalid as error:
            self.fail(error.message, param, ctx)


FOLDER = PathType(file_okay=False, path_type=Path)
NEW_FILE = PathType(dir_okay=False, path_type=Path)
FILE = PlainFileType(exists=True, dir_okay=False)
FILE_OR_FOLDER = PlainFileType(exists=True)
PASSWORD_FILE = PathType(exists=True, dir_okay=False, path_type=Path)  # may be a pipe from a password manager
ID = StrictIntRange(min=0, max=MAX_PROJECT)  # a project id
INDEX = StrictIntRange(min=0, max=2**32 - 1)  # a submission index
SECONDS = SecondsType(min=0)
ADDRESS = AddressType()
OPERATOR = OperatorType()
HASH = HashType()
AMOUNT = AmountType()


def network_option[F: Callable[..., Any]](command: F) -> F:
    """Add the --network option, which the command receives as a `Network`."""
    return _add_network_option(command, load_network)


def optional_network_option[F: Callable[..., Any]](command: F) -> F:
    """Add an optional --network. The command receives None if the profile has no network either."""

    def resolve_network(context: click.Context, _parameter: click.Parameter, value: Path | None) -> Network | None:
        path = value or load_context_profile(context).network
        return None if path is None else load_network(path)

    return _build_network_option(resolve_network)(command)


def network_file_option[F: Callable[..., Any]](command: F) -> F:
    """Add the --network option, which the command receives as a `NetworkFile`."""
    return _add_network_option(command, load_network_file)


def services_network_option[F: Callable[..., Any]](command: F) -> F:
    """Add the --network option as a `NetworkFile`. Without a file, an operator's environment variables are used."""
    return _add_network_option(command, load_network_file, find_other=load_services_network)


def _add_network_option[F: Callable[..., Any]](
    command: F,
    load: Callable[[Path], Network | NetworkFile],
    *,
    find_other: Callable[[], NetworkFile | None] = lambda: None,
) -> F:
    def resolve_network(
        context: click.Context, parameter: click.Parameter, value: Path | None
    ) -> Network | NetworkFile:
        path = value or load_context_profile(context).network
        other = None if path else find_other()
        return other or load(_require_path_option(context, parameter, path))

    return _build_network_option(resolve_network)(command)


def _build_network_option(find: Callable[[click.Context, click.Parameter, Path | None], object]) -> Callable[[F], F]:
    return click.option("--network", envvar="ZARATHUSTRA_NETWORK", type=FILE, callback=find, help=_NETWORK_HELP)


def load_services_network() -> NetworkFile | None:
    """Build the network from the services' environment variables, or return None if they are not set."""
    if os.environ.keys().isdisjoint({"ETH_RPC_URLS", "ETH_RPC_URLS_FILE"}):
        return None
    settings = load_settings(NetworkSettings, os.environ)
    record = load_record(settings.deployment_file)
    return NetworkFile(
        settings.eth_rpc_urls.reveal_list(), settings.ipfs_api_url, record, engines=settings.network_engines
    )


def account_options[F: Callable[..., Any]](command: F) -> F:
    """Add --key-file and --password-file, which the command receives together as `account`."""
    return _add_account_options(command, is_required=True)


def optional_account_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of `account_options`. The command's `account` is None if the user has no key."""
    return _add_account_options(command, is_required=False)


def build_missing_key_error() -> click.UsageError:
    """Return the error of a command with `optional_account_options` that turns out to need a key."""
    context = click.get_current_context()
    return _build_missing_option_error(context, next(one for one in context.command.params if one.name == "key_file"))


def _add_account_options[F: Callable[..., Any]](command: F, *, is_required: bool) -> F:
    def find_key(context: click.Context, parameter: click.Parameter, value: Path | None) -> Path | None:
        path = value or load_context_profile(context).key_file
        return _require_path_option(context, parameter, path) if is_required else path

    key = click.option(
        "--key-file",
        envvar="ZARATHUSTRA_KEY_FILE",
        type=FILE,
        callback=find_key,
        help="Your encrypted key (a web3 v3 keystore). By default, the profile's.",
    )
    password = click.option(
        "--password-file",
        envvar="ZARATHUSTRA_KEY_PASSWORD_FILE",
        type=PASSWORD_FILE,
        help="The file that holds the keystore's password. If omitted, the password is read from the system keyring, "
        "or you are prompted for it.",
    )

    @wraps(command)
    def call_with_account(*arguments: Any, key_file: Path | None, password_file: Path | None, **options: Any) -> Any:
        stored = Profile() if password_file else load_context_profile(click.get_current_context())
        profile = stored.override(key_file=key_file, password_file=password_file)
        if (project_id := options.get("project_id")) is not None and not _has_key_option():
            profile = find_class_profile(key_file, project_id) or profile
        account = profile.key_file and Account(profile.key_file, profile.password_file, profile.shared_password_file)
        return command(*arguments, account=account, **options)

    return cast(F, key(password(call_with_account)))


def is_account_explicit() -> bool:
    """Return whether the user has named the current command's account, which a join link then does not sign out."""
    name = click.get_current_context().find_root().params.get("profile")
    return _has_key_option() or is_account_named(name) or has_switched_profile(name)


def _has_key_option() -> bool:
    return click.get_current_context().get_parameter_source("key_file") is click.core.ParameterSource.COMMANDLINE


def signing_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of a command that uses an account: --network, the key options and --json."""
    return json_option(account_options(network_option(command)))


def owner_options[F: Callable[..., Any]](command: F) -> F:
    """Add --network (passed as a `NetworkFile`), --key-file, --password-file and --json to a command."""
    return json_option(account_options(network_file_option(command)))


def load_context_profile(context: click.Context) -> Profile:
    """Load the active profile, with the overrides from environment variables."""
    return load_profile(context.find_root().params.get("profile"))


def _require_path_option(context: click.Context, parameter: click.Parameter, value: Path | None) -> Path:
    if value is None:
        raise _build_missing_option_error(context, parameter)
    return value


def _build_missing_option_error(context: click.Context, parameter: click.Parameter) -> click.UsageError:
    alternative = f"Or pass {parameter.opts[0]}, or set {parameter.envvar}."
    if parameter.name != "network":
        return click.UsageError(f"You have no account yet. Run `zarathustra config init`. {alternative}", context)
    return click.UsageError(
        'No network is set up yet. In a class, run `zarathustra account join "LINK"`. Otherwise, run '
        f"`zarathustra config init` with --network and the website's URL. {alternative}",
        context,
    )


def champion_option[F: Callable[..., Any]](command: F) -> F:
    """Add --champion, which selects one of a project's earlier champions."""
    text = "Take this earlier champion, as `project show` lists it. The baseline is 0."
    return click.option("--champion", type=INDEX, metavar="SUBMISSION", help=text)(command)
