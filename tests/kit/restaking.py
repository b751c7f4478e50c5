"""Sets up a network with an EigenLayer adapter through the CLI. EigenLayer comes from `chain.eigenlayer`."""

import asyncio
import io
import json
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.eigenlayer import EigenLayer, open_eigenlayer
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER, OWNER_KEY, TREASURY
from tests.kit.simnet.stage import PASSWORD, SLOTS_IN_AN_EPOCH, Operator
from zarathustra.chain.deployments.addresses import format_checksum
from zarathustra.cli.main import main
from zarathustra.core.types import Address
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore, write_private

ADMIN = format_checksum(compute_address(OWNER_KEY))
RECIPIENT = format_checksum(Address(b"\x4e" * 20))
RESTAKED = 100 * ETHER
EPOCH_BLOCKS = 25


def build_account(number: int) -> EcdsaSecretKey:
    """Return the key that owns operator `number`, and is its address in EigenLayer. Number 0 is the admin."""
    return EcdsaSecretKey.from_int(0xE1_00 + number) if number else OWNER_KEY


def get_address(number: int) -> str:
    return format_checksum(compute_address(build_account(number)))


@dataclass(frozen=True)
class Folder:
    """A CLI working folder with the keys of an admin and three operators, and a chain with EigenLayer."""

    path: Path
    anvil: Anvil
    eigenlayer: EigenLayer
    operators: tuple[Operator, ...]

    def run(self, *arguments: object, by: int | None = None, status: int = 0) -> Any:
        """Run a command with the key of account `by`, and return its JSON document."""
        options: list[object] = [] if arguments[1] == "deploy" else ["--network", self.path / "network.json"]
        if by is not None:
            options += ["--key-file", self.path / f"{by}.json", "--password-file", self.path / "password"]
        with redirect_stdout(io.StringIO()) as out, pytest.raises(SystemExit) as ended:
            main((*map(str, [*arguments, *options]), "--json"))
        assert int(ended.value.code or 0) == status, out.getvalue()
        return json.loads(out.getvalue())

    def deploy(self, *lines: str, by: int = 0, status: int = 0, **changes: object) -> Any:
        """Run `admin deploy`. `lines` go into the parameters file, and `changes` into its table [eigenlayer]."""
        table = {
            "allocation_manager": self.eigenlayer.allocation_manager.address,
            "strategy": self.eigenlayer.strategy.address,
            "recipient": RECIPIENT,
            "metadata_uri": "https://example.org/avs.json",
            "rewards_coordinator": self.eigenlayer.rewards.address,
            "weth": self.eigenlayer.weth.address,
        }
        text = [f'guardian = "{ADMIN}"', f'resolver = "{ADMIN}"', f'treasury = "{format_checksum(TREASURY)}"']
        text += ["is_registration_open = true", f"epoch_blocks = {EPOCH_BLOCKS}", *lines, "[eigenlayer]"]
        text += [f"{name} = {json.dumps(value)}" for name, value in (table | changes).items() if value is not None]
        (self.path / "parameters.toml").write_text("\n".join(text))
        chain = ("--rpc-url", self.anvil.url, "--chain-id", self.anvil.chain_id, "--ipfs-api-url", "http://127.0.0.1:1")
        files = ("--out", self.path / "deployment.json", "--network-out", self.path / "network.json", "--force")
        return self.run("admin", "deploy", self.path / "parameters.toml", *chain, *files, by=by, status=status)

    def join(self, number: int, *options: object, by: int | None = None, status: int = 0) -> Any:
        """Run `operator register` for operator `number`, by default with its own account."""
        keys = self.operators[number - 1].directory
        return self.run("operator", "register", keys, *options, by=by or number, status=status)


@contextmanager
def open_folder(path: Path) -> Iterator[Folder]:
    """Start a chain with EigenLayer, and write and fund all keys. Our contracts are not deployed yet."""
    operators = tuple(Operator(number, path / f"operator-{number}") for number in (1, 2, 3))
    write_private(path / "password", PASSWORD)
    for number in range(len(operators) + 1):
        save_ecdsa_keystore(path / f"{number}.json", build_account(number), PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    keys = [OWNER_KEY, *CONTRIBUTOR_KEYS]
    for operator in operators:
        operator.save()
        write_private(operator.directory / "password", PASSWORD)
        keys += [build_account(operator.number), operator.signing, operator.keeper]
    anvil = Anvil(slots_in_an_epoch=SLOTS_IN_AN_EPOCH, log_file=path / "anvil.log")
    with asyncio.Runner() as runner:
        runner.run(anvil.__aenter__())
        try:
            eigenlayer = open_eigenlayer(anvil.url)
            for key in keys:
                funds = [format_checksum(compute_address(key)), hex(1_000 * ETHER)]
                eigenlayer.w3.manager.request_blocking("anvil_setBalance", funds)
            yield Folder(path, anvil, eigenlayer, operators)
        finally:
            runner.run(anvil.__aexit__(None, None, None))
