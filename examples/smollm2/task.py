"""Rewrite a date in the ISO format, as in "March 5, 1987" → "1987-03-05"."""

from typing import Any

import numpy as np

PROMPTS = 8  # in each round; without this line, creation chooses as many as the network allows
MONTHS = "January February March April May June July August September October November December"
FORMATS = (
    "{day} {name} {year}",
    "{name} {day}, {year}",
    "{name:.3} {day} {year}",
    "{day}.{month}.{year}",
    "{month}/{day}/{year}",
    "{day:02}-{name:.3}-{year}",
)


def tasks(rng: np.random.Generator, n: int) -> list[dict[str, Any]]:
    rows = []
    for date in np.datetime64("1900-01-01") + rng.integers(50_000, size=n):
        year, month, day = map(int, str(date).split("-"))
        written = rng.choice(FORMATS).format(year=year, month=month, day=day, name=MONTHS.split()[month - 1])
        prompt = [{"role": "system", "content": "Write the ISO date."}, {"role": "user", "content": written}]
        rows.append({"prompt": prompt, "answer": str(date)})
    return rows


def reward(completions: list[list[dict[str, str]]], answer: list[str], **_: Any) -> list[float]:
    """Return the share of year, month and day that each completion has right, as TRL's GRPOTrainer takes it."""
    return [compare(completion[0]["content"], date) for completion, date in zip(completions, answer, strict=True)]


def compare(text: str, date: str) -> float:
    return sum(written == right for written, right in zip(text.split("-", 2), date.split("-"), strict=False)) / 3
