"""The relayers that a network file lists. They let accounts without ETH take part in competitions."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress

from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.relaying.responses import RelayerInfo
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network


def list_relayers(network: Network, *, first: str = "") -> list[RelayerClient]:
    """Return a client for each of the network's relayers, starting with the one whose URL is `first`."""
    urls = sorted(network.relayers, key=lambda url: url != first)
    return [
        RelayerClient(url, network.deployment, may_be_local=network.is_local, networks=network.private_ranges)
        for url in urls
    ]


async def sign_in(client: Client, relayer: RelayerClient) -> RelayedAccount:
    """Return the client for an account's signed requests. Raises Invalid(BAD_SETTING) if it cannot sign messages."""
    if client.sign is None:
        raise Invalid(Reason.BAD_SETTING, "a relayer needs signed messages, and this signer signs only transactions")
    return await relayer.sign_in(client.address, client.sign)


async def try_relayers[T](relayers: Sequence[RelayerClient], request: Callable[[RelayerClient], Awaitable[T]]) -> T:
    """Send a request to each relayer in turn, and return the first result.

    If all fail, this raises a temporary error if there was one, because that relayer may still accept the request.
    """
    errors: list[ZarathustraError] = []
    for relayer in relayers:
        try:
            return await request(relayer)
        except ZarathustraError as error:
            errors.append(error)
    raise choose_error(errors)


async def ask_relayers[T](
    relayers: Sequence[RelayerClient], request: Callable[[RelayerClient], Awaitable[T]]
) -> tuple[list[T], dict[str, ZarathustraError]]:
    """Send a request to all relayers at once. Return the results, and the errors by URL, in the relayers' order."""

    async def ask(relayer: RelayerClient) -> tuple[str, T | ZarathustraError]:
        try:
            return relayer.url, await request(relayer)
        except ZarathustraError as error:
            return relayer.url, error

    responses = await asyncio.gather(*map(ask, relayers))
    results = [one for _, one in responses if not isinstance(one, ZarathustraError)]
    return results, {url: one for url, one in responses if isinstance(one, ZarathustraError)}


def choose_error(errors: Iterable[ZarathustraError]) -> ZarathustraError:
    """Return the first temporary one of several relayers' errors, or else the first."""
    missing = Invalid(Reason.RELAYER_DECLINED, "the network file lists no relayer")
    return min(errors, key=lambda error: not isinstance(error, Retry), default=missing)


async def fetch_deadline_margin(network: Network) -> int:
    """Return how many seconds before a competition's deadline the first relayer stops taking entries."""
    infos, _errors = await ask_relayers(list_relayers(network), RelayerClient.fetch_info)
    assumed = RelayerInfo.deadline_margin_seconds if network.relayers else 0
    return max((info.deadline_margin for info in infos), default=assumed)


async def find_leaderboard_host(network: Network, project_id: ProjectId) -> RelayerClient:
    """Return the relayer that has the labels of a competition's public leaderboard.

    Raises Invalid(NOT_FOUND) if none has them, and Retry if one that might is down.
    """

    async def require_labels(relayer: RelayerClient) -> RelayerClient:
        await relayer.fetch_info()  # an outdated relayer must not hide another one's leaderboard
        if not (await relayer.fetch_offer(project_id)).has_leaderboard:
            why = f"the host has not given any relayer the labels of project {project_id}"
            raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
        return relayer

    return await try_relayers(list_relayers(network), require_labels)


async def list_relayers_of(network: Network, project_id: ProjectId, *, first: str = "") -> list[RelayerClient]:
    """Return the network's relayers. By default the leaderboard's is `first`, so that entrants meet in one ranking."""
    if len(network.relayers) > 1 and not first:
        with suppress(ZarathustraError):
            return list_relayers(network, first=(await find_leaderboard_host(network, project_id)).url)
    return list_relayers(network, first=first)
