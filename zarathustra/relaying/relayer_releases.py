"""The releases of the relayer that clients work with, and how their capabilities differ.

This is the only Python module that compares protocol numbers. Other code asks a `RelayerRelease` for a capability.
Lists of entries need none: they fall back if a route or a field is missing, which saves a request for each account.
"""

from dataclasses import dataclass, replace
from typing import Final


@dataclass(frozen=True)
class RelayerRelease:
    """The capabilities of the relayers that report one `protocol` number."""

    protocol: int
    gives_quotes: bool = False  # a host can ask for the price of a competition, and prepay it
    takes_encrypted_entries: bool = False
    takes_payees: bool = False  # a signed payee names the wallet for a prize, in place of a signed withdrawal
    hides_private_scores: bool = False
    evicts_oldest_upload: bool = False  # it keeps an account's latest uploads, whatever their scores
    applies_counting_rule: bool = False  # it keeps what `select_counting` says, and reports sequences and public scores
    takes_picks: bool = False  # an account can pick entries that later ones do not replace
    takes_signed_terms: bool = False  # signatures also cover an entry's terms, its predictions and a relayed choice
    stores_before_choice: bool = False  # an invited account can upload an entry before the chain names it
    releases_test_sets: bool = False  # a host can leave the test set with it
    hands_entries_to_host: bool = False  # it keeps a class's entries, and the host can fetch them after the deadline


FIRST: Final = RelayerRelease(protocol=1)  # 0.4.0
SECOND: Final = replace(  # 0.5.0
    FIRST,
    protocol=2,
    gives_quotes=True,
    takes_encrypted_entries=True,
    takes_payees=True,
    hides_private_scores=True,
    evicts_oldest_upload=True,
)
THIRD: Final = replace(  # 0.6.0
    SECOND,
    protocol=3,
    evicts_oldest_upload=False,
    applies_counting_rule=True,
    takes_picks=True,
    takes_signed_terms=True,
    stores_before_choice=True,
    releases_test_sets=True,
)
NEWEST: Final = replace(THIRD, protocol=4, hands_entries_to_host=True)

RELEASES: Final = (FIRST, SECOND, THIRD, NEWEST)


def get_relayer_release(protocol: int) -> RelayerRelease:
    """Return the capabilities for a protocol number. A relayer that is newer than this client counts as the newest."""
    return next((release for release in reversed(RELEASES) if release.protocol <= protocol), FIRST)
