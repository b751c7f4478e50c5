"""The directory of gateways: the URLs that members of the latest operator sets have published, with their stakes."""

import math
import re
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Final, Protocol

from yarl import URL

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet
from zarathustra.core.types import OperatorId, SetVersion, Wei

LISTED_SETS: Final = 3  # operators still serve the tasks of earlier sets, and a task may outlive an epoch
MAX_URL_LENGTH: Final = 256
HOST: Final = re.compile(r"[a-z0-9._:-]+")  # a DNS name, IPv4 or IPv6

FetchUrls = Callable[[Sequence[OperatorId]], Awaitable[Mapping[OperatorId, str]]]
"""Return the URLs that these operators have published on chain. The others may be missing or empty."""


def exceeds_a_third(stake: int, total_stake: int) -> bool:
    """Return whether `stake` is over a third of the total, so that the other operators are not a quorum without it."""
    return 3 * stake > total_stake


class SetReader(Protocol):
    """The part of `TaskReader` that reads operator sets."""

    async def fetch_latest_version(self) -> SetVersion: ...

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet: ...


@dataclass(frozen=True)
class Peer:
    """One gateway, and the operators that published its URL, with their stakes in the latest set.

    Any operator can publish another's URL. Only the peer that `GatewayClient.verify` returns has confirmed operators.
    """

    url: str  # normalized, without a final slash
    stakes: Mapping[OperatorId, Wei] = field(hash=False)  # zero for an operator that is only in earlier sets

    @property
    def operators(self) -> frozenset[OperatorId]:
        return frozenset(self.stakes)

    @property
    def stake(self) -> Wei:
        return Wei(sum(self.stakes.values()))

    @property
    def host(self) -> str:
        """The server's name. Gateways with one name fail together, so they count as one holder of a file.

        A plain HTTP URL belongs to a development network, where the port tells the servers apart.
        """
        url = URL(self.url)
        return f"{url.raw_host}" if url.scheme == "https" else f"{url.raw_host}:{url.port}"

    def narrow(self, operators: Collection[OperatorId]) -> "Peer":
        """Return this peer with only those of its operators that are among `operators`."""
        return Peer(self.url, {operator: stake for operator, stake in self.stakes.items() if operator in operators})


@dataclass(frozen=True)
class Directory:
    """All published gateways, largest stake first. `total_stake` includes operators that have published no URL."""

    peers: tuple[Peer, ...] = ()
    total_stake: Wei = Wei(0)  # of the latest set
    members: frozenset[OperatorId] = frozenset()  # of all listed sets, with or without a URL

    @property
    def unlisted_stake(self) -> int:
        """The stake of the operators that have published no gateway."""
        return self.total_stake - sum(peer.stake for peer in self.peers)

    @property
    def needs_upload_service(self) -> bool:
        """Whether operators without a gateway have over a third of the stake, so that every verdict needs one."""
        return exceeds_a_third(self.unlisted_stake, self.total_stake)

    def without(self, operators: Collection[OperatorId]) -> "Directory":
        """Return the directory without the gateways of these operators. A gateway passes its own."""
        peers = tuple(peer for peer in self.peers if peer.operators.isdisjoint(operators))
        return Directory(peers, self.total_stake, self.members)

    def shuffle_by_stake(self, random: Random) -> list[Peer]:
        """Return all peers in random order, sampled by stake without replacement. Peers without stake come last."""
        return sorted(self.peers, key=lambda peer: random.expovariate(1) / peer.stake if peer.stake else math.inf)


async def fetch_directory(reader: SetReader, fetch_urls: FetchUrls) -> Directory:
    """Read the directory from the chain. Raises Retry if no node responds."""
    latest = await reader.fetch_latest_version()
    versions = range(max(1, latest - LISTED_SETS + 1), latest + 1)
    sets = [await reader.fetch_operator_set(SetVersion(version)) for version in versions]
    members = sorted({operator for one in sets for operator in one.stakes})
    return build_directory(sets, await fetch_urls(members) if members else {})


def build_directory(sets: Sequence[OperatorSet], urls: Mapping[OperatorId, str]) -> Directory:
    """Group the members of `sets`, oldest set first, by their gateway's URL. Malformed URLs are left out."""
    if not sets:
        return Directory()
    members = frozenset(operator for one in sets for operator in one.stakes)
    stakes = defaultdict[str, dict[OperatorId, Wei]](dict)
    for operator in sorted(members):
        try:
            url = normalize_url(urls.get(operator, ""))
        except Invalid:
            continue
        stakes[url][operator] = sets[-1].stakes.get(operator, Wei(0))
    peers = sorted((Peer(url, held) for url, held in stakes.items()), key=lambda peer: (-peer.stake, peer.url))
    return Directory(tuple(peers), sets[-1].total_stake, members)


def normalize_url(text: str) -> str:
    """Return the canonical form of a gateway's URL. Raises Invalid(BAD_ARGUMENT), which says what is wrong with it."""
    if len(text) > MAX_URL_LENGTH or not (text.isascii() and text.isprintable()) or " " in text:
        raise Invalid(Reason.BAD_ARGUMENT, f"a gateway's URL has at most {MAX_URL_LENGTH} ASCII characters, no spaces")
    try:
        url = URL(text)
        if URL(str(url)).raw_host != url.raw_host:  # yarl accepts some hosts in brackets, and prints them without
            raise ValueError("the host does not survive normalization")
    except (ValueError, IndexError) as error:  # yarl raises the latter for "https://[]@"
        raise Invalid(Reason.BAD_ARGUMENT, "the gateway's URL is malformed", url=text) from error
    if url.scheme not in {"https", "http"} or not url.raw_host:
        raise Invalid(Reason.BAD_ARGUMENT, "a gateway's URL starts with https:// and a host name", url=text)
    if not HOST.fullmatch(url.raw_host):  # alerts quote the URL, and a chat takes <!channel> for a mention
        raise Invalid(Reason.BAD_ARGUMENT, "a gateway's host is a DNS name or an IP address", url=text)
    if url.raw_user is not None or url.raw_password is not None or url.raw_query_string or url.raw_fragment:
        raise Invalid(Reason.BAD_ARGUMENT, "a gateway's URL is public, and has no login, query or fragment")
    return str(url).rstrip("/")


def count_hosts(peers: Iterable[Peer]) -> int:
    """Return the number of different servers among these peers."""
    return len({peer.host for peer in peers})
