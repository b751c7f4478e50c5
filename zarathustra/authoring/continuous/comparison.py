"""Checks that the published evaluator is the owner's test: for one seed, both files give the same results."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import numpy as np

from zarathustra.authoring.continuous.own_code import OwnFile, TrialRound, generate_arrays, run_round
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.trial import TorchTrial, get_round_key
from zarathustra.authoring.continuous.wrapper import SCALED_LOSSES, Wrapper, write_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule


def check_wrapper(
    file: OwnFile, wrapper: Wrapper, signature: Signature, trial: TorchTrial, *, rows: int
) -> Iterator[Finding]:
    """Check that the wrapper changes neither the values of the trial's first round, nor `rows` generated samples."""
    scale, key = wrapper.scale, get_round_key(trial.seed, 0)
    source = write_evaluator(file, replace(wrapper, adapter="")).decode()  # the owner's module needs no adapter
    published = replace(file, source=f"{source}evaluate = {SCALED_LOSSES}\n", restored_types={})

    def scale_losses(own: TrialRound) -> Any:
        return own.checksum, (np.minimum(own.values.ravel(), trial.highest_loss) - scale.best) * scale.scale

    def run(either: OwnFile) -> Any:
        result = run_round(either, signature, key, scale.name)
        return scale_losses(result) if either is file else (result.checksum, result.values.ravel())

    yield from check_same_result(file, published, "evaluate", run, expected=scale_losses(trial.rounds[0]))
    if rows:
        yield from check_same_result(file, published, "generate", lambda either: generate_arrays(either, rows))


def check_same_result(
    original: OwnFile, published: OwnFile, function: str, run: Callable[[OwnFile], Any], expected: Any = None
) -> Iterator[Finding]:
    """Check that `run`, which calls `function` with a fixed seed, cannot tell the files apart.

    It may return arrays, strings and numbers, in lists, tuples and dicts. `expected` saves a run of the original.
    """
    expected = run(original) if expected is None else expected
    try:
        if _are_equal(run(published), expected):
            return
        difference = "gives other results"
    except Invalid as error:
        difference = f"fails ({error.message})"
    if not _are_equal(run(original), expected):
        return  # an imported module keeps state in this process, so nothing can be compared; `check` tests determinism
    yield Finding(
        Rule.ALTERED_TEST,
        f"`{function}` of {original.path.name} {difference} with the code that Zarathustra adds to publish it.",
        "Do not read `globals()` or `__doc__`, and do not redefine a built-in name, such as `len`.",
    )


def _are_equal(first: Any, second: Any) -> bool:
    with suppress(AssertionError):
        np.testing.assert_equal(first, second)
        return True
    return False
