"""Checks a new project's significance level, the chance that a model wins by luck, against its reward."""

from decimal import Decimal

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_LEVEL
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_min_reward
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.versions import find_level, find_opt_in_format, has_goal
from zarathustra.sdk.projects.definition import Terms


def validate_level(evaluator: bytes, terms: Terms) -> None:
    """Raise Invalid(BAD_TERMS) if resubmitting the champion until it wins by chance would be profitable.

    The champion is the project's best model so far. Each resubmission costs one evaluation fee, and wins with a
    probability of at most the evaluator's significance level. A lucky win earns about the smallest possible reward.
    """
    if has_goal(evaluator) and terms.alpha_ppm != Terms.alpha_ppm:
        raise Invalid(Reason.BAD_TERMS, "alpha_ppm has no effect in a project with a goal: remove it from terms.toml")
    level = find_level(evaluator)
    if level is None:
        return
    if terms.alpha_ppm != Terms.alpha_ppm:
        raise Invalid(
            Reason.BAD_TERMS, f"alpha_ppm has no effect with {find_opt_in_format(evaluator)}: set the evaluator's level"
        )
    reward = compute_min_reward(terms)
    if not terms.fee or reward * level <= terms.fee:
        return
    needed = Decimal(1).scaleb((Decimal(terms.fee) / reward).adjusted())
    setting = f"LEVEL = {needed:g}" if is_python(evaluator) else f'"level": {needed:g}'
    advice = f"set {setting} in the evaluator, or " if needed >= MIN_LEVEL else ""
    raise Invalid(
        Reason.BAD_TERMS,
        f"the smallest win earns {reward / terms.fee:,.0f} fees, so at the level {level:g} it pays to submit models "
        f"that are no better: {advice}raise the fee, or pay in proportion to the gain",
    )
