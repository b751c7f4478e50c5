"""The loop that repeats a small `evaluate` within a round. The trial runs it, and `wrapper` publishes its source.

Annotations are strings, because the published file lacks this import.
"""

from typing import Any


def repeat(evaluate_once: "Any", model: "Any", repeats: int, max_calls: int) -> "Any":
    """Return the results of up to `repeats` runs. A model with longer episodes gets fewer, within `max_calls`."""
    results, calls = [], 0

    def counted(*args: "Any", **kwargs: "Any") -> "Any":
        nonlocal calls
        calls += 1
        return model(*args, **kwargs)

    for _ in range(repeats):
        results.append(evaluate_once(counted))
        if calls > max_calls:
            # The run that crosses the limit is more often a long one, so counting it would bias the mean.
            return results[:-1] or results
    return results
