"""The phases of a competition, the ways in which it ends early, and the stages of an entrant."""

from enum import IntEnum, StrEnum


class Phase(IntEnum):
    """The phase of a competition. Append-only, shared with `IHoldout.sol`, so the values are not in time order."""

    NONE = 0
    REGISTRATION = 1
    AWAITING_TEST_SET = 2
    CLAIMS = 3
    TURN = 4
    VERIFICATION = 5
    WON = 6
    NO_WINNER = 7
    CHECKING = 8  # before CLAIMS: operators score the baseline on the released test set

    @property
    def is_over(self) -> bool:
        return self in (Phase.WON, Phase.NO_WINNER)


class Ending(IntEnum):
    """The reason why a competition was ended early. Append-only, shared with `IHoldout.sol`."""

    NONE = 0
    WITHHELD = 1  # operators did not get the test set in time; the owner forfeits the guaranteed prize
    UNUSABLE = 2  # the baseline cannot be scored on the test set; the owner forfeits the guaranteed prize
    UNCHECKED = 3  # operators gave no verdict on the test set
    ABANDONED = 4  # the network could not run the competition for months


class Stage(StrEnum):
    """The stage of one account in one competition. The values appear in `--json` output."""

    UNREGISTERED = "unregistered"  # a ticket exists, but its registration is not on chain yet
    REGISTERED = "registered"  # waiting for the test set, and for the operators' check of it
    CLAIMABLE = "claimable"  # the test set is released: score the models, and claim if one wins
    STANDING_BY = "standing_by"  # claims are open, but so many are better that one more is not worth a bond
    RELAYED = "relayed"  # a relayer has the model, and its claim is not on chain yet
    CLAIMED = "claimed"  # the bond is staked; waiting for the turn
    YOUR_TURN = "your_turn"
    REVEALING = "revealing"  # the claim is in the market, and the model is still private
    VERIFYING = "verifying"  # operators and keepers do the rest
    REFUNDABLE = "refundable"

    WON = "won"
    OUTRANKED = "outranked"  # a better claim won, or there are too many better claims
    NO_GAIN = "no_gain"  # no model beats the baseline
    RANKED = "ranked"  # a competition without a prize needs nothing more from the entrant
    ENDED = "ended"  # a class has no place for the entrant: its entry is private, or the host grades without a ranking
    FAILED = "failed"  # the claim was false, or its author missed the turn
    MISSED = "missed"  # the deadline or the claim period passed
    CALLED_OFF = "called_off"  # the competition ended without a winner

    @property
    def is_final(self) -> bool:
        losses = Stage.OUTRANKED, Stage.NO_GAIN, Stage.FAILED, Stage.MISSED, Stage.CALLED_OFF
        return self in (Stage.WON, Stage.RANKED, Stage.ENDED, *losses)

    @property
    def is_bond_at_risk(self) -> bool:
        """Whether the entrant loses its deposit (bond) unless its client acts in time."""
        return self in (Stage.CLAIMED, Stage.YOUR_TURN, Stage.REVEALING)
