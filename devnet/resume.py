"""Keeps the network of `devnet up` in its folder, and resumes it with the same keys, data and ports."""

import asyncio
import fcntl
import itertools
import json
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from devnet.bootstrap import PERIOD_SECONDS, TOKEN_HOLDER, create_faucet
from devnet.keys import load_administrator_key, load_operator_keys
from devnet.network import READY_SECONDS, SETUP_STEP, Devnet, found_devnet, start_broker
from devnet.parts.chain import ChainError
from devnet.parts.chains import DEFAULT_CHAIN, build_chain
from devnet.parts.ports import find_free_port, reserve_port
from devnet.running.processes import Supervisor
from devnet.running.progress import Progress
from devnet.sites import SitePorts, create_sites
from devnet.token import USDC, DevelopmentToken, DevelopmentUsdc
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.tokens import TokenContract
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.network.config import load_network_file, save_network
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.system.atomic_files import PRIVATE, replace_file

FORMAT: Final = "devnet/1"
LAYOUT_FILE: Final = "devnet.json"  # written once the network is set up, before its services start
LOCK_FILE: Final = "devnet.lock"  # also marks the folder as one of `devnet up`
CHAIN_FOLDER: Final = "chain"
SETUP_FOLDERS: Final = (CHAIN_FOLDER, "administrator", "operator-[1-3]", "kafka", "kafka-[1-3]")
SITES: Final = 2  # the fewest with which every verdict crosses a gateway


@contextmanager
def claim_directory(directory: Path, *, can_resume: bool) -> Iterator[None]:
    """Create a run's folder, and lock it if it can be resumed. Raises ChainError if it is in use or has other files."""
    with ExitStack() as stack:
        try:
            directory.mkdir(parents=True, exist_ok=True)
            if any(directory.iterdir()) and not (can_resume and (directory / LOCK_FILE).exists()):
                raise ChainError(f"{directory} has files that this command cannot resume: choose another --directory")
            if can_resume:
                fcntl.flock(stack.enter_context((directory / LOCK_FILE).open("w")), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise ChainError(f"the network in {directory} is already running") from error
        except OSError as error:
            raise ChainError(f"cannot use {directory} as a folder: {error.strerror}") from error
        yield


@asynccontextmanager
async def keep_devnet(
    directory: Path,
    progress: Progress,
    *,
    chain_name: str | None,
    site_count: int | None,
    period_s: int = PERIOD_SECONDS,
) -> AsyncIterator[Devnet]:
    """Resume the network in `directory`, or set up a new one. The caller starts its services. Raises ChainError."""
    async with AsyncExitStack() as stack:
        if (directory / LAYOUT_FILE).exists():
            layout = _load_layout(directory, chain_name, site_count)
            with progress.step(f"Chain ({layout['chain']}), each site's Apache Kafka and content store: resumed"):
                devnet = await _resume(stack, directory, layout)
        else:
            _remove_interrupted_setup(directory)
            chain = build_chain(chain_name := chain_name or DEFAULT_CHAIN, directory / "logs")
            chain.kept_in, chain.port = directory / CHAIN_FOLDER, find_free_port()
            with progress.step(SETUP_STEP.format(chain=chain_name)):
                devnet = await found_devnet(
                    stack, directory, chain, period_s=period_s, site_count=site_count or SITES, has_relayer=True
                )
                devnet = replace(devnet, ports={"portal": find_free_port()})
                _save_layout(devnet, chain_name)
        try:
            yield devnet
        finally:
            await devnet.supervisor.stop()
            await asyncio.gather(devnet.chain.stop(), *(site.broker.stop() for site in devnet.sites))


def _remove_interrupted_setup(directory: Path) -> None:
    for folder in [folder for pattern in SETUP_FOLDERS for folder in directory.glob(pattern)]:
        shutil.rmtree(folder)
    (directory / "network.json").unlink(missing_ok=True)


def _save_layout(devnet: Devnet, chain_name: str) -> None:
    layout = {
        "format": FORMAT,
        "chain": chain_name,
        "ports": {**devnet.ports, "chain": devnet.chain.port, "relayer": urlsplit(devnet.network.relayers[0]).port},
        "sites": [site.ports for site in devnet.sites],
        "aggregators": devnet.aggregators,
        "owner_keys": [keys.owner.reveal().hex() for keys in devnet.operators],
        "token": format_address(devnet.token.address),
    }
    replace_file(devnet.directory / LAYOUT_FILE, json.dumps(layout).encode(), mode=PRIVATE)


def _load_layout(directory: Path, chain_name: str | None, site_count: int | None) -> dict[str, Any]:
    """Load a saved network's layout, and reserve its ports, which profiles and the chain itself refer to."""
    layout: dict[str, Any] = json.loads((directory / LAYOUT_FILE).read_text(encoding="utf-8"))
    if layout["format"] != FORMAT:
        raise ChainError(f"a newer release created the network in {directory}")
    if chain_name not in (None, layout["chain"]) or site_count not in (None, len(layout["sites"])):
        options = f"--chain {layout['chain']} --sites {len(layout['sites'])}"
        raise ChainError(f"the network in {directory} has {options}: keep those, or choose another --directory")
    for port in itertools.chain(layout["ports"].values(), *layout["sites"]):
        if not reserve_port(port, is_restart=True):
            raise ChainError(f"the network in {directory} needs port {port}: stop the program that uses it")
    return layout


async def _resume(stack: AsyncExitStack, directory: Path, layout: dict[str, Any]) -> Devnet:
    chain = build_chain(layout["chain"], directory / "logs")
    chain.kept_in, chain.port = directory / CHAIN_FOLDER, layout["ports"]["chain"]
    if not chain.is_saved:
        raise ChainError(f"the chain in {directory} was killed and has lost blocks: delete the folder to start over")
    await stack.enter_async_context(chain)
    supervisor = await stack.enter_async_context(Supervisor(directory / "logs"))
    operators = [
        load_operator_keys(number, directory / f"operator-{number}", EcdsaSecretKey(bytes.fromhex(owner)))
        for number, owner in enumerate(layout["owner_keys"], start=1)
    ]
    ports = [SitePorts(*one) for one in layout["sites"]]
    sites = create_sites(supervisor, directory, operators, len(ports), ports=ports)
    await asyncio.gather(*(start_broker(site.broker, stack) for site in sites))
    await supervisor.wait_until_ready([one.spec.name for one in supervisor.processes], timeout_s=READY_SECONDS)
    rpc = await stack.enter_async_context(HttpRpc([chain.url]))
    file, token = load_network_file(directory / "network.json"), parse_address(layout["token"])
    if not {*KNOWN_FORMATS} <= {*file.formats}:  # all of its operators now run this release
        file = replace(file, formats=KNOWN_FORMATS)
        save_network(file, directory / "network.json")
    holder = await create_faucet(chain, rpc, TOKEN_HOLDER)
    return Devnet(
        directory=directory,
        network=file.network,
        network_file=directory / "network.json",
        rpc=rpc,
        supervisor=supervisor,
        operators=operators,
        administrator=load_administrator_key(directory / "administrator"),
        treasury=file.record.parameters.treasury,
        chain=chain,
        token=DevelopmentToken(token, TokenContract(rpc, holder, token)),
        usdc=DevelopmentUsdc(file.tokens[USDC], holder),
        broker=sites[0].broker,
        sites=sites,
        aggregators=layout["aggregators"],
        ports=layout["ports"],
    )
