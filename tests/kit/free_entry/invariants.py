"""The promises of free entry, checked at the end of a history. Each function returns the violations that it finds."""

from collections.abc import Sequence

from tests.kit.free_entry.contest import BASELINE_SCORE, PROJECT, Contest
from tests.kit.free_entry.entrants import Entry
from tests.kit.free_entry.site import Site
from zarathustra.core.competition import ClaimStatus, Phase, compute_payout
from zarathustra.relaying.responses import EntryState, Evidence


async def find_winner(contest: Contest, entries: Sequence[Entry]) -> Entry | None:
    competition = await contest.fetch()
    if competition.phase is not Phase.WON:
        return None
    claim = await contest.reader.fetch_claim(PROJECT, competition.best)
    return next(one for one in entries if one.commitment == claim.commitment)


async def check_prize(contest: Contest, promised: Sequence[Entry], winner: Entry | None) -> list[str]:
    """The best entry that an honest relayer holds wins, unless a better one does, and its wallet has the prize."""
    params = contest.params
    ranks = [await _fetch_rank(contest, one) for one in promised if one.gain >= params.min_gain]
    if not ranks or not params.max_reward:
        return []
    if winner is None or await _fetch_rank(contest, winner) < max(ranks):
        return [f"the best entry has a gain of {max(ranks)[0]}, but the winner's is {winner and winner.gain}"]
    prize = compute_payout(winner.gain, prize=params.max_reward, rate=params.reward_rate, guaranteed=contest.guaranteed)
    balance = await contest.fetch_balance(winner.wallet)
    return [f"the winner's wallet has {balance} instead of {prize}"] if winner in promised and balance != prize else []


async def check_ranks(site: Site, promised: Sequence[Entry], entries: Sequence[Entry]) -> list[str]:
    """Each entrant is ranked by the checked score of its best model. Only the winner can be out of order."""
    rows = (await site.client.fetch_ranking(PROJECT)).rows
    checked = {row.account: row.score for row in rows if row.evidence in (Evidence.CHECKED, Evidence.VERIFIED)}
    # Another payer may have revealed a model that this relayer does not hold.
    verified = {(row.account, row.score) for row in rows if row.evidence is Evidence.VERIFIED}
    known = [*promised, *(one for one in entries if (one.author, BASELINE_SCORE + one.gain) in verified)]
    best = {one.author: BASELINE_SCORE + one.gain for one in sorted(known, key=lambda one: one.gain)}
    winners = {row.account for row in rows if row.is_winner}  # its model may have been at another relayer
    found = [
        f"an entrant with a score of {score} is ranked with {checked.get(author)}"
        for author, score in best.items()
        if checked.get(author) != score and author not in winners
    ]
    places = [(-row.score, row.place) for row in rows if row.account in checked.keys() - winners]
    is_ordered = sorted(places) == sorted(places, key=lambda one: one[1])
    return found if is_ordered else [*found, f"the places are out of order: {places}"]


async def check_refusals(site: Site, promised: Sequence[Entry]) -> list[str]:
    """An entry that was accepted is never refused later."""
    return [
        f"an accepted entry ended as {entry.state}: {entry.detail}"
        for author in dict.fromkeys(one.author for one in promised)
        for entry in (await site.client.fetch_status(PROJECT, author)).entries
        if entry.commitment in site.promised and entry.state not in (EntryState.WON, EntryState.LOST, EntryState.SCORED)
    ]


async def check_bonds(contest: Contest, site: Site) -> list[str]:
    """A relayer that has kept its disk gets all its bonds back."""
    return [
        f"claim {number} of an honest relayer is {claim.status.name}, with {claim.bond} locked"
        for number, claim in enumerate(await contest.reader.fetch_claims(PROJECT), 1)
        if claim.payer == site.address and not site.has_lost_disk and (claim.bond or claim.status is ClaimStatus.FAILED)
    ]


async def _fetch_rank(contest: Contest, entry: Entry) -> tuple[int, int]:
    return entry.gain, -(await contest.reader.fetch_entry(PROJECT, entry.author, entry.commitment)).registered_at
