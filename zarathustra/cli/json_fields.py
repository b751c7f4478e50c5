"""The fields that spare a contributor's script any conversion: amounts of one type, and values in the owner's unit."""

from typing import TYPE_CHECKING, Any, Final

from zarathustra.core.outcomes import SCORED
from zarathustra.core.project import Submission
from zarathustra.wire.json_view import to_json_value

if TYPE_CHECKING:
    from zarathustra.formats.measures import Measure

AMOUNTS: Final = frozenset(
    {"amount", "balance", "credit", "sent", "withdrawn", "bond", "fee", "gas_cost"}
    | {"reward", "worth", "best_reward", "max_reward", "reward_rate", "rewards_paid", "guaranteed"}
    | {"pool", "pool_free", "budget", "budget_free"}
)


def add_amounts(document: object) -> Any:
    """Convert to JSON, with a decimal string `bond_wei` beside each `bond`, and so on.

    The original field is a number up to 2**53 wei, or 0.009 ETH, and a string above. Released scripts rely on that.
    """
    plain = to_json_value(document)
    if isinstance(plain, list):
        return [add_amounts(item) for item in plain]
    if not isinstance(plain, dict):
        return plain
    fields = {name: add_amounts(value) for name, value in plain.items()}
    for name in AMOUNTS & plain.keys():
        if plain[name] is None:
            fields[f"{name}_wei"] = None
        elif str(plain[name]).isdecimal():
            fields[f"{name}_wei"] = str(plain[name])
    return fields


def describe_metric(measure: "Measure") -> dict[str, object]:
    """Return a project's metric and goal. They are null while its files are unavailable."""
    fields: dict[str, object] = {"metric": measure.name, "higher_is_better": measure.factor > 0, "goal": measure.goal}
    return fields if measure.kind else dict.fromkeys(fields)


def describe_verdict(submission: Submission, measure: "Measure") -> dict[str, object]:
    """Return a verdict's values in the metric's unit. They are null unless both models were scored."""
    from zarathustra.sdk.competitions.score_values import to_value  # loads numpy

    values: dict[str, object] = {
        "champion_value": to_value(measure, submission.champion_score),
        "challenger_value": to_value(measure, submission.challenger_score),
        "proven_gain": to_proven_gain(measure, submission.gain_lower_bound, submission.champion_score),
    }
    return describe_metric(measure) | (values if submission.outcome in SCORED else dict.fromkeys(values))


def to_proven_gain(measure: "Measure", bound: int, champion_score: int) -> float | None:
    """Convert a verdict's `gain_lower_bound` to the metric's unit. The result is 0 if no gain is proven."""
    return measure.to_gain(max(bound, 0), champion_score) if measure.kind else None
