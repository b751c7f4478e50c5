"""Tests for the progress that long computations show on standard error."""

import io

import pytest

from zarathustra.telemetry.status_line import StatusLine, report_rounds, report_step, reporting_progress


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def draw_rounds(stream: io.StringIO, seconds: list[int]) -> str:
    """Finish one round at each of these times, and return the output."""
    now = 0
    line = StatusLine(stream, "scoring", lambda: now)
    line.draw()
    for number, now in enumerate(seconds, 1):  # noqa: B007  (the clock reads it)
        line.set_detail(f"round {number}")
        line.draw()
    line.clear()
    return stream.getvalue()


def test_terminal_gets_one_line_that_is_erased_at_the_end() -> None:
    shown = draw_rounds(Terminal(), [1, 2])
    assert "\n" not in shown
    assert shown.split("\r\x1b[K")[-2:] == ["scoring: round 2 (2 s)", ""]


def test_redirected_output_gets_plain_lines_ever_less_often() -> None:
    assert draw_rounds(io.StringIO(), [1, 2, 6, 600, 630, 660]).splitlines() == [
        "scoring (0 s)",
        "scoring: round 1 (1 s)",
        "scoring: round 3 (6 s)",
        "scoring: round 4 (600 s)",
        "scoring: round 6 (660 s)",
    ]


def test_closed_stream_does_not_stop_the_work(monkeypatch: pytest.MonkeyPatch) -> None:
    (stream := io.StringIO()).close()
    monkeypatch.setattr("sys.stderr", stream)
    finished = []
    with reporting_progress("scoring"):
        for number in (1, 2):
            report_rounds(number, 2)
            finished.append(number)
    assert finished == [1, 2]


def test_reports_are_shown_only_within_the_block(capsys: pytest.CaptureFixture[str]) -> None:
    report_step("hidden")
    report_rounds(1, 2)
    with reporting_progress("reading"), reporting_progress("scoring"):
        report_rounds(1, 32)
    report_rounds(2, 32)
    out, err = capsys.readouterr()
    assert out == ""
    assert [line.partition(" (")[0] for line in err.splitlines()][:2] == ["reading", "scoring: round 1 of 32"]
    assert "round 2" not in err


def test_count_that_starts_again_within_a_step_names_its_pass():
    stream, clock = io.StringIO(), iter(range(0, 1000, 10))
    line = StatusLine(stream, "scoring", lambda: next(clock))
    for done in (1, 2, 1, 2):
        line.set_rounds(done, 2)
    line.draw()
    line.set_step("checking")
    line.set_rounds(1, 2)
    line.draw()
    shown = [text.partition(" (")[0] for text in stream.getvalue().splitlines()]
    assert shown == ["scoring: round 1 of 2", "scoring: pass 2, round 2 of 2", "checking: round 1 of 2"]


def test_time_left_covers_the_announced_passes():
    stream, clock = io.StringIO(), [0.0]
    line = StatusLine(stream, "scoring", lambda: clock[0])
    line.expect_passes(2)
    for done in (1, 2, 3, 4, 1, 2, 3, 4):
        clock[0] += 600 if done == 1 else 30  # the first round loads the model
        line.set_rounds(done, 4)
        line.draw()
    shown = [text.partition(" (")[0].removeprefix("scoring: ") for text in stream.getvalue().splitlines()]
    assert shown[:3] == ["round 1 of 4", "about 2 min left, round 3 of 4", "about 90 s left, pass 2, round 1 of 4"]
