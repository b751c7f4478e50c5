"""Collects the facts for `select_counting` from this machine and from relayers, which know of the other machines.

Relayers are untrusted. Picks need the account's signature, and one relayer's word never changes what another keeps.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from zarathustra.core.competition import Choice
from zarathustra.core.competition.counting import RELAYED_SLOTS, Candidate, select_counting
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Micro
from zarathustra.relaying.messages import Digests, choose_sequence, require_signer
from zarathustra.sdk.competitions.entrant.relayer_choice import RelayerChoice
from zarathustra.sdk.competitions.entrant.relayer_views import RelayerView
from zarathustra.sdk.submissions.tickets import Ticket

MAX_CLOCK_SKEW_MS: Final = 86_400_000


def find_picks(choice: RelayerChoice, views: Iterable[RelayerView]) -> Choice:
    """Return the account's latest picks. Their sequence number is 0 if it has made none."""
    found = [Choice(choice.pinned, choice.pinned_at or int(bool(choice.pinned)))]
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


def list_scores(choice: RelayerChoice, tickets: Iterable[Ticket], views: Iterable[RelayerView]) -> dict[bytes, Micro]:
    """Return the entries' public scores. If relayers disagree, the highest counts, so that none can hide the best."""
    entries = [entry for view in views for entry in view.status.entries]
    reported = sorted((one.commitment, one.public_score) for one in entries if one.public_score is not None)
    own = map(choice.get_candidate, tickets)
    return dict(reported) | {one.commitment: one.public_score for one in own if one.public_score is not None}


def list_kept(view: RelayerView, choice: RelayerChoice, tickets: Sequence[Ticket], picks: Choice) -> list[Ticket]:
    """Return the tickets that a relayer should keep in an open competition, beside those from other machines."""
    own = {ticket: _find_candidate(view, choice, ticket) for ticket in tickets}
    others = view.held - {one.commitment for one in own.values()} - set(choice.left)
    latest = 0 if view.is_current else choose_sequence(0)  # a relayer of 0.5.0 does not tell the order
    foreign = [
        Candidate(one.commitment, one.sequence or latest, one.public_score)
        for one in view.status.entries
        if one.commitment in others
    ]
    counts_best = choice.counts_best or view.offer.counts_best
    kept = select_counting([*own.values(), *foreign], picks.commitments, slots=RELAYED_SLOTS, counts_best=counts_best)
    return [ticket for ticket, candidate in own.items() if candidate.commitment in kept]


def _find_candidate(view: RelayerView, choice: RelayerChoice, ticket: Ticket) -> Candidate:
    local = choice.get_candidate(ticket)
    if (entry := view.find_entry(ticket)) is None:
        return local
    sequence = entry.sequence if view.is_current and view.holds(ticket) else max(entry.sequence, local.sequence)
    is_reported = entry.public_score is not None or (view.is_current and view.holds(ticket))
    return Candidate(entry.commitment, sequence, entry.public_score if is_reported else local.public_score)
