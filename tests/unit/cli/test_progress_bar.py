"""Tests of the progress bar for uploads and downloads."""

from zarathustra.cli.progress_bar import ProgressBar
from zarathustra.telemetry.progress import track_transfer, watch_transfers


def draw(megabytes_by_second: dict[float, int]) -> list[str]:
    lines, times = list[str](), iter([*megabytes_by_second, 1_000])
    with watch_transfers(ProgressBar(lines.append, lambda: next(times))), track_transfer("Uploading", 10**8) as one:
        for megabytes in megabytes_by_second.values():
            one.update(megabytes * 10**6)
    return lines


def test_time_left_ignores_the_bytes_of_an_earlier_attempt() -> None:
    assert draw({0: 40, 80: 50, 80.1: 51}) == ["Uploading [##########----------] 50.0 of 100.0 MB, 0:06:40 left", ""]


def test_quick_transfer_draws_nothing() -> None:
    assert draw({0: 0, 0.1: 100}) == []
