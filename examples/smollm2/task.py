"""Rewrite a date in the ISO format, as in "March 5, 1987 = 1987-03-05"."""

import numpy as np

PROMPTS = 16  # in each round; without this line, creation chooses as many as operators can afford
MONTHS = "January February March April May June July August September October November December"
FORMATS = (
    "{day} {name} {year}",
    "{name} {day}, {year}",
    "{name:.3} {day} {year}",
    "{day}.{month}.{year}",
    "{month}/{day}/{year}",
    "{day:02}-{name:.3}-{year}",
)


def tasks(rng: np.random.Generator, n: int) -> list[dict[str, str]]:
    rows = []
    for date in np.datetime64("1900-01-01") + rng.integers(50_000, size=n):
        year, month, day = map(int, str(date).split("-"))
        written = rng.choice(FORMATS).format(year=year, month=month, day=day, name=MONTHS.split()[month - 1])
        rows.append({"prompt": f"{written} =", "answer": f" {date}"})
    return rows
