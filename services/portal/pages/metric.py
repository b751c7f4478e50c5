"""Shows scores the way people know them: with the metric's usual name and sign, in the target's own unit."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation
from functools import cached_property, partial
from typing import Final

from services.portal.pages.description import read_description
from services.portal.schemas import Project, Submission
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.formats.measures import MAX_DIGITS, ONE, Measure, count_digits, format_number
from zarathustra.relaying.precision import estimate_step
from zarathustra.relaying.responses import Baseline

SCIENTIFIC: Final = (1e-6, 1e12)  # numbers outside this range are too long for a table


@dataclass(frozen=True)
class Metric:
    """The familiar metric, such as RMSE, in which the portal shows a project's scores.

    `factor`, `offset` and `goal` are those of `Measure`. Gains start from the score `champion` by default.
    """

    name: str = "score"
    factor: float = 1.0
    offset: float = 0.0
    goal: float | None = None
    champion: int | None = None

    @cached_property
    def measure(self) -> Measure:
        """The conversion between scores and values."""
        return Measure("shown", "", "", None, 0, name=self.name, factor=self.factor, offset=self.offset, goal=self.goal)

    @property
    def title(self) -> str:
        """The metric's name, capitalized for a heading or the start of a sentence."""
        return capitalize(self.name)

    @property
    def direction(self) -> str:
        return "lower is better" if self.factor < 0 else "higher is better"

    def to_value(self, score: int) -> float:
        """Convert an on-chain score to the metric's value."""
        return self.measure.to_value(score)

    def value(self, score: int | None) -> str:
        """Format a score, such as "548.2"."""
        return "–" if score is None else format_significant(self.to_value(score), best=self.offset)

    def value_beside(self, score: int | None, other: int | None) -> str:
        """Format a score with enough digits to tell it from another one, such as 1.5478 beside 1.5480."""
        if score is not None and other is not None:
            for extra in range(MAX_DIGITS):
                show = partial(format_significant, best=self.offset, extra_digits=extra)
                if (text := show(self.to_value(score))) != show(self.to_value(other)):
                    return text
        return self.value(score)

    def rounded(self, score: int | None, baseline: Baseline | None) -> str:
        """Format a score on the public rows without the digits that its rounding has made meaningless."""
        if score is None:
            return "–"
        return format_significant(self.to_value(score), step=self.to_value(estimate_step(score, baseline)))

    def rounded_gain(self, score: int, baseline: Baseline) -> str:
        """Format a public score's gain over the baseline, with its sign and as finely as both scores are known."""
        gain = abs(self.factor) * (score - baseline.score) / ONE
        step = abs(self.factor) * max(estimate_step(score, baseline), baseline.step) / ONE
        return f"{'+' if gain > 0 else ''}{format_significant(gain, step=step)}"

    def align(self, scores: Iterable[int | None], baseline: Baseline | None = None) -> dict[int | None, str]:
        """Format a table's column of exact scores with the same number of decimals.

        Pass `baseline` for public scores. Each keeps its own decimals, because zeros would claim digits that it lacks.
        """
        texts = {score: self.rounded(score, baseline) if baseline else self.value(score) for score in scores}
        texts = dict(zip(texts, self.unify(texts.values()), strict=True))
        if baseline:
            return texts
        plain = [score for score, text in texts.items() if score is not None and "e" not in text]
        if decimals := max((len(texts[score].partition(".")[2]) for score in plain), default=0):
            texts |= {score: f"{self.to_value(score):z,.{decimals}f}".replace("-", "−") for score in plain}
        return texts

    def values(self, submissions: Iterable[Submission]) -> list[str]:
        """Format the scores of a table's rows in one notation."""
        return self.unify(self.value(submission.challenger_score) for submission in submissions)

    def gains(self, wins: Iterable[Submission]) -> list[str]:
        """Format each winner's gain over its champion in one notation."""
        scores = [(win.champion_score or 0, win.challenger_score or 0) for win in wins]
        return self.unify(self.gain(challenger - champion, champion) for champion, challenger in scores)

    def proven_gains(self, wins: Iterable[Submission]) -> list[str]:
        return self.unify(self.gain(win.gain_lower_bound, win.champion_score) for win in wins)

    def unify(self, texts: Iterable[str]) -> list[str]:
        """Return a column of formatted numbers in one notation: if any has an exponent, all get one."""
        column = list(texts)
        if not any("e" in text for text in column):
            return column
        return [_add_exponent(text) for text in column]

    def gain(self, gain: int | None, start: int | None = None) -> str:
        """Format the difference between two scores. An improvement is positive, even if lower values are better."""
        if gain is None:
            return "–"
        start = self.champion if start is None else start
        if start is None and self.goal is not None:
            return self.measure.format_gain(gain)
        return format_significant(self.measure.to_gain(gain, start or 0), trim=True)

    def shortfall(self, gain: int, champion: int | None = None) -> str:
        """Format how much worse than the champion a model is whose score is lower by `gain`."""
        return self.gain(-gain, champion).lstrip("−-")

    def score(self, score: int | None) -> str:
        """Format a score with the metric's name, such as "RMSE 548.2"."""
        return f"{self.name} {self.value(score)}"

    def describe(self, score: int | None) -> str:
        """Format a score with name and direction, such as "RMSE 548.2, lower is better"."""
        return f"{self.score(score)}, {self.direction}"


def find_metric(project: Project) -> Metric:
    """Return the metric in which a project's scores are shown, such as RMSE.

    Until the portal has fetched the project's evaluator file, the metric is just called "score".
    """
    measure, about = project.measure, project.about
    if measure is None:
        return Metric()
    if about and project.target_scale is None and measure.unit_power:
        described = read_description(project)
        if described.target:
            measure = measure.in_target_unit(described.target.scale)
        elif about.preprocessing_cid or described.formulas:  # the target was scaled, by a factor that is unknown
            return Metric(f"standardized {measure.name}", measure.factor)
    return Metric(measure.name, measure.factor, measure.offset, measure.goal, project.champion_score)


def format_significant(
    value: float, *, trim: bool = False, step: float = 0.0, best: float = 0.0, extra_digits: int = 0
) -> str:
    """Format a finite number as `format_number` does. `trim` drops trailing zeros after the point."""
    digits = count_digits(value, best) + extra_digits
    if value and not SCIENTIFIC[0] <= abs(value) < SCIENTIFIC[1]:
        text = f"{Decimal(value):.{digits - 1}e}".replace("-", "−")
        return re.sub(r"\.?0+e", "e", text) if trim else text
    text = format_number(value + 0.0, step, digits=digits).replace("-", "−")
    return text.rstrip("0").rstrip(".") if trim and "." in text else text


def _add_exponent(text: str) -> str:
    """Rewrite a formatted number with the same digits. Zero and placeholders stay as they are."""
    try:
        number = Decimal(text.replace("−", "-").replace(",", ""))
    except InvalidOperation:
        return text
    return f"{number:e}".replace("-", "−") if number else text
