"""Collects the facts for `select_counting` from this machine and from relayers, which know of the other machines.

Relayers are untrusted. Picks need the account's signature, and one relayer's word never changes what another keeps.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final, TypeAlias

from zarathustra.core.competition import Choice
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT, Candidate, select_counting
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.types import Micro
from zarathustra.relaying.messages import Digests, choose_sequence, require_signer
from zarathustra.sdk.competitions.entrant.preferences import Preferences
from zarathustra.sdk.competitions.entrant.relayer_views import RelayerView
from zarathustra.sdk.submissions.tickets import Ticket

MAX_CLOCK_SKEW_MS: Final = 86_400_000

# The entries that an account wants to count, whatever it submits later. Only relayers keep picks; they are signed in
# the shape of the contract's `Choice`.
Picks: TypeAlias = Choice


def find_picks(preferences: Preferences, views: Iterable[RelayerView]) -> Picks:
    """Return the account's latest picks. Their sequence number is 0 if it has made none."""
    found = [Picks(preferences.pinned, preferences.pinned_at or int(bool(preferences.pinned)))]
    for view in views:
        if signed := view.status.picks:
            with suppress(Invalid):
                digest = Digests(view.client.deployment, view.info.address).picks(view.project_id, signed.picks)
                require_signer(view.account, digest, signed.signature)
                found.append(signed.picks)
    return max(found, key=lambda one: one.sequence)


def find_latest_sequence(reported: Iterable[int]) -> int:
    """Return the highest sequence number that a clock could have given. A false one must not use up the range."""
    limit = choose_sequence(0) + MAX_CLOCK_SKEW_MS
    return max((one for one in reported if 0 < one < limit), default=0)


def list_scores(
    preferences: Preferences, tickets: Iterable[Ticket], views: Iterable[RelayerView]
) -> dict[bytes, Micro]:
    """Return the entries' public scores. If relayers disagree, the highest counts, so that none can hide the best."""
    entries = [entry for view in views for entry in view.status.entries]
    reported = sorted((one.commitment, one.public_score) for one in entries if one.public_score is not None)
    own = map(preferences.get_candidate, tickets)
    return dict(reported) | {one.commitment: one.public_score for one in own if one.public_score is not None}


def list_held_by_all(views: Iterable[RelayerView], errors: Sequence[ZarathustraError]) -> dict[bytes, int]:
    """Return the entries that all of the account's relayers have, with their sequence numbers.

    One relayer alone could invent an entry with a high score, so there are none if another did not respond.
    """
    holders = [view for view in views if view.held]
    if errors or not holders:
        return {}
    agreed = set.intersection(*(view.held for view in holders))
    return {one.commitment: one.sequence for view in holders for one in view.status.entries if one.commitment in agreed}


def list_kept(view: RelayerView, preferences: Preferences, tickets: Sequence[Ticket], picks: Picks) -> list[Ticket]:
    """Return the tickets that a relayer should keep in an open competition, beside those from other machines."""
    own = {ticket: _find_candidate(view, preferences, ticket) for ticket in tickets}
    others = view.held - {one.commitment for one in own.values()} - set(preferences.left)
    foreign = [
        Candidate(one.commitment, one.sequence, one.public_score)
        for one in view.status.entries
        if one.commitment in others
    ]
    counts_best = preferences.counts_best or view.offer.counts_best
    kept = select_counting(
        [*own.values(), *foreign], picks.commitments, limit=KEPT_PER_ACCOUNT, counts_best=counts_best
    )
    return [ticket for ticket, candidate in own.items() if candidate.commitment in kept]


def _find_candidate(view: RelayerView, preferences: Preferences, ticket: Ticket) -> Candidate:
    local = preferences.get_candidate(ticket)
    if (entry := view.find_entry(ticket)) is None:
        return local
    if view.holds(ticket):  # its own facts decide what it keeps
        return Candidate(entry.commitment, entry.sequence, entry.public_score)
    public_score = local.public_score if entry.public_score is None else entry.public_score
    return Candidate(entry.commitment, max(entry.sequence, local.sequence), public_score)
