"""The base models of a local network. Its evaluators share the user's cache of bases with the user's dry runs."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from devnet.bootstrap import PERIOD_SECONDS
from devnet.network import Devnet
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP, TFLOP
from zarathustra.scoring.bases import get_base_folder
from zarathustra.sdk.bases import add_base
from zarathustra.sdk.network.config import load_network_file, save_network
from zarathustra.sdk.publishing.network_bases import compute_claim_seconds


def choose_claim_period(names: Sequence[str], max_tflop: int | None) -> int:
    """Return a new network's claim period in seconds. With a base, it covers the largest allowed test."""
    if not names:
        return PERIOD_SECONDS
    return max(PERIOD_SECONDS, compute_claim_seconds((max_tflop or DEFAULT_MAX_TFLOP) * TFLOP))


async def offer_bases(devnet: Devnet, names: Sequence[str], max_tflop: int | None = None) -> None:
    """Prepare bases and add them to the network file, before the services start.

    A resumed network keeps its earlier bases, because their projects may still run.
    """
    file = load_network_file(devnet.network_file)
    bases = [await asyncio.to_thread(add_base, name, get_base_folder()) for name in (*file.bases, *names)]
    listed = tuple(dict.fromkeys(base.name for base in bases))
    file = replace(file, bases=listed, max_tflop=max_tflop or file.max_tflop)
    save_network(file, devnet.network_file)
    devnet.network = file.network
