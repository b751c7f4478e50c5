"""Adapts a new project to the network that it is meant for. `project init` and the Python API share this."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.core.errors import Retry
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.types import ProjectId
from zarathustra.formats.architecture import FLOAT32, OPEN_FORMAT
from zarathustra.formats.evaluators.holdout import FORMAT
from zarathustra.formats.open_architecture import OpenArchitecture, parse_any_architecture
from zarathustra.sdk.client import OpenReader, open_reader
from zarathustra.sdk.creating.drafts import Options
from zarathustra.sdk.network import PROCESSOR_ENGINES, Network
from zarathustra.sdk.project.folder import ARCHITECTURE


async def adapt_options(options: Options, network: Network | None, connect: OpenReader = open_reader) -> Options:
    """Return the options with the network's engines and block time, and a fixed architecture if it needs one."""
    needs_fixed = network is not None and not has_open_architectures(network) and options.model is None
    return replace(
        options,
        engines=list_engines(network),
        is_fixed=options.is_fixed or needs_fixed,
        block_seconds=await measure_block_seconds(network, connect),
    )


async def measure_block_seconds(network: Network | None, connect: OpenReader = open_reader) -> float:
    """Return the chain's block time, or Ethereum's if no node responds: `project check` compares it again."""
    if network is not None:
        with suppress(Retry):
            async with connect(network) as reader:
                return await fetch_block_seconds(reader.rpc)
    return ETHEREUM_BLOCK_SECONDS


def list_engines(network: Network | None) -> tuple[str, ...]:
    """Return the network's engines, or all CPU engines if there is no network."""
    return tuple(network.engines if network else PROCESSOR_ENGINES)


def has_open_architectures(network: Network) -> bool:
    """Return whether the network accepts projects in which each submission brings its own architecture."""
    return OPEN_FORMAT in network.formats and FLOAT32 in network.engines


def check_competition_support(network: Network | None) -> list[str]:
    """Return a warning if the network cannot run competitions."""
    if network is None:
        return []
    deployment = network.deployment
    needs = {
        "a Holdout contract": deployment.find_holdout(ProjectId(deployment.newest_market * PROJECTS_OF_MARKET)),
        f"operators who have enabled {FORMAT}": FORMAT in network.formats,
        "an upload_url": network.upload_url,
    }
    missing = [name for name, found in needs.items() if not found]
    return [f"You cannot publish this on your network, which lacks {' and '.join(missing)}."] if missing else []


def check_architecture_support(folder: Path, network: Network | None) -> list[str]:
    """Return a warning if the network lacks the project's engine or format. A causal model cannot use `exact`."""
    architecture = parse_any_architecture((folder / ARCHITECTURE).read_bytes())
    if architecture.engine not in list_engines(network):
        return [f"You cannot publish this until your network lists the engine {architecture.engine}."]
    if network and isinstance(architecture, OpenArchitecture) and not has_open_architectures(network):
        return [f"You cannot publish this until your network lists the format {OPEN_FORMAT}."]
    return []
