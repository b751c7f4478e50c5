"""Tests for the demo's progress output."""

import io

import pytest
from rich.console import Console

from devnet.running.progress import Progress

LONG = "Anyone can check a verdict: seed, votes, report, scores and outcome of submission 1"


@pytest.mark.parametrize(("width", "lines_each"), [(80, 2), (160, 1)])
def test_long_step_name_fits_the_width(width: int, lines_each: int) -> None:
    output = io.StringIO()
    with Progress(Console(file=output, width=width)).step(LONG):
        pass
    lines = output.getvalue().splitlines()
    assert len(lines) == 2 * lines_each  # one when it starts, one when it ends
    assert max(map(len, lines)) <= width
    assert output.getvalue().split().count("verdict:") == 2


def test_long_command_is_not_wrapped() -> None:
    output = io.StringIO()
    Progress(Console(file=output, width=80)).say("zarathustra " + "x" * 100)
    assert len(output.getvalue().splitlines()) == 1
