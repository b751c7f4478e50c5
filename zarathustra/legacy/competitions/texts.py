"""Warnings about the weaker rules of release 0.3.0."""

from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contract_releases import Release
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.stored import StoredProject
from zarathustra.core.formatting.dates import format_date

UNPROTECTED_MARKET: Final = (
    "On these contracts (0.3.0), the host can close the project at any time. If your revealed entry then gets no "
    "verdict, the host has it without paying. False claims can also get their bonds back."
)


def describe_weaker_rules(release: Release) -> str:
    """Warn about a competition that was opened as in release 0.3.0. On that release's contracts, it is weaker still."""
    until = "until the release" if release.has_guarantees else "at any time, even after you have revealed your entry"
    return (
        f"This competition has the weaker rules of release 0.3.0. The host can call it off {until}, and keeps the "
        "prize if it withholds the test set. The host also chose how long operators get, so a short outage can cost "
        "a true claim its bond."
    )


async def describe_unchecked_sequence(rpc: Rpc, project: StoredProject) -> str:
    """Warn an entrant about the risks of a claim on a test set that operators have not checked."""
    head, block_seconds = await fetch_head(rpc), await fetch_block_seconds(rpc)
    minutes = max(1, round(project.max_attempts * project.attempt_blocks * block_seconds / 60))
    end = format_date(int(head.timestamp_s + (project.open_until - head.number) * block_seconds) // 60 * 60)
    return (
        f"Claims open before operators have checked the test set. An evaluation lasts {minutes:,} min, and an outage "
        f"of half that time can cost you the bond. A claim that has no verdict by about {end} is not paid."
    )
