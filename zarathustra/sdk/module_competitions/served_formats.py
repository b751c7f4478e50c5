"""Finds out whether a network's gateways and relayers know `evaluator/11`. They may lag behind its operators."""

from dataclasses import replace

from zarathustra.core.errors import Invalid, Retry
from zarathustra.drafting.options import Options
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.versions import EVALUATOR_11
from zarathustra.relaying.client import RelayerClient
from zarathustra.sdk.network.client import OpenReader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers
from zarathustra.sdk.projects.uploads import require_upload_format


async def drop_unserved_format(options: Options, network: Network | None, connect: OpenReader) -> Options:
    """Remove `evaluator/11` from the options' formats if servers that the competition needs are too old for it.

    A server that does not respond is not taken for an old one. `publish` checks the gateways again.
    """
    if network is None or EVALUATOR_11 not in options.formats or not options.metric:
        return options
    if not get_metric(options.metric).is_classification:  # it has no older scoring to fall back on
        return options
    if await _has_current_relayer(network) and await _has_current_gateways(network, connect):
        return options
    return replace(options, formats=tuple(name for name in options.formats if name != EVALUATOR_11))


async def _has_current_relayer(network: Network) -> bool:
    """One is enough for the leaderboard and for entrants without ETH."""
    infos, _errors = await ask_relayers(list_relayers(network), RelayerClient.fetch_info)
    return not infos or any(not info.find_format_objection([EVALUATOR_11]) for info in infos)


async def _has_current_gateways(network: Network, connect: OpenReader) -> bool:
    try:
        async with connect(network) as reader:
            await require_upload_format(reader, EVALUATOR_11)
    except Retry:
        return True
    except Invalid:
        return False
    return True
