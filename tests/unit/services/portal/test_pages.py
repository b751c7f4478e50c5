"""Tests for the portal's formatting of numbers and times, and for the layout of the score plot."""

import hashlib
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from services.portal.pages.formatting import format_duration, format_raw_score
from services.portal.pages.metric import Metric
from services.portal.pages.plot import build_plot, choose_ticks
from services.portal.pages.render import HERE, read_static
from services.portal.pages.wallet import find_origin
from services.portal.schemas import Submission, Token
from services.portal.tokens import format_token_amount
from zarathustra.cli.main import cli
from zarathustra.relaying.responses import Baseline

START = datetime(2026, 1, 1, tzinfo=UTC)
BASELINE = Submission(
    project_id=1,
    index=0,
    contributor="0x",
    status="FINAL",
    outcome="NOT_IMPROVED",
    committed_at=START,
    settled_at=START,
    champion_score=500_000,
    challenger_score=500_000,
    gain_lower_bound=0,
)
WINNER = replace(
    BASELINE, index=1, settled_at=START + timedelta(hours=1), challenger_score=700_000, gain_lower_bound=150_000
)


@pytest.mark.parametrize(
    ("amount", "text"),
    [
        ("0", "0 ETH"),
        ("1500000000000000000", "1.5 ETH"),
        ("1234000000000000000000", "1,234 ETH"),
        ("1", "< 0.0001 ETH"),
        (None, "–"),
    ],
)
def test_native_currency_is_shown_in_eth(amount: str | None, text: str) -> None:
    assert format_token_amount(amount) == text


def test_token_amount_uses_the_tokens_units_and_fits_a_table() -> None:
    token = "0x" + "ab" * 20
    assert format_token_amount("1000", token) == "1,000 units of 0xabab…abab"
    assert format_token_amount(f"123{18 * '0'}", token) == "1.23 × 10²⁰ units of 0xabab…abab"
    assert format_token_amount(f"123{18 * '0'}", token, Token("DAI", 18)) == "123 DAI"


def test_negative_score_uses_the_unicode_minus_sign() -> None:
    assert (format_raw_score(-1_500_000), format_raw_score(None)) == ("−1.5000", "–")


def test_duration_is_shown_in_at_most_two_units() -> None:
    assert [format_duration(seconds) for seconds in (0, 59, 60, 61, 3_700, 90_000)] == [
        "0 s",
        "59 s",
        "1 min",
        "1 min 1 s",
        "1 h 1 min",
        "1 d 1 h",
    ]


def test_plot_steps_up_where_a_new_champion_was_settled() -> None:
    plot = build_plot([BASELINE, WINNER], [], START + timedelta(hours=2), width=1_000, height=300)
    first, second = plot.champions
    assert second.y < first.y  # SVG's y axis points down
    assert plot.line == f"M{first.x} {first.y}H{second.x}V{second.y}H{1_000 - plot.right}"


@pytest.mark.parametrize("metric", [Metric("R²"), Metric("MAE", -80_000)])
def test_champions_with_distant_scores_are_plotted_at_their_true_values(metric: Metric) -> None:
    scores = (-1_410_000, -30_000, 840_000, 988_000, 993_000)
    champions = [replace(WINNER, index=index, challenger_score=score) for index, score in enumerate(scores)]
    plot = build_plot(champions, [], START, width=1_000, height=300, metric=metric)
    low, high = (float(mark.text.replace("−", "-").replace(",", "")) for mark in (plot.scores[0], plot.scores[-1]))
    bottom, top = plot.scores[0].at, plot.scores[-1].at
    read_off = [low + (high - low) * (dot.y - bottom) / (top - bottom) for dot in plot.champions]
    assert read_off == pytest.approx([metric.to_value(score) for score in scores], abs=(high - low) / 1_000)


def test_far_worse_submission_is_marked_as_off_the_scale() -> None:
    far = replace(WINNER, index=2, challenger_score=-(10**9))
    plot = build_plot([BASELINE, WINNER], [far], START + timedelta(hours=2), width=1_000, height=300)
    assert plot.others[0].off_scale == -1
    assert plot.others[0].y > plot.scores[0].at  # below the axis, so that it cannot be read as a value


def test_plot_is_empty_without_scores() -> None:
    assert build_plot([replace(BASELINE, challenger_score=None)], [], START, width=1_000, height=300) is None


@pytest.mark.parametrize("scores", [[0], [-(10**9), 10**9], [993_900, 791_100], [-1_485_800], [5, 6]])
def test_axis_ticks_enclose_the_scores_in_a_few_steps(scores: list[int]) -> None:
    marks = choose_ticks(scores)
    assert marks[0] <= min(scores) <= max(scores) <= marks[-1]
    assert 3 <= len(marks) <= 8


@pytest.mark.parametrize(
    ("address", "origins"),
    [
        ("https://box.example:8443/a?b#c", ("https://box.example:8443",)),
        ("http://user:password@[2001:db8::1]/", ("http://[2001:db8::1]",)),
        ("https://box.example;sandbox/", ()),
        ("https://*/", ()),
        ("", ()),
    ],
)
def test_owners_url_adds_at_most_one_origin_to_the_content_security_policy(
    address: str, origins: tuple[str, ...]
) -> None:
    assert find_origin(address) == origins


def test_wallet_bundle_matches_its_sources() -> None:
    sources = HERE.parent / "wallet"
    names = (*sorted(path.name for path in sources.glob("*.js")), "package.json", "package-lock.json")
    digest = hashlib.sha256(b"".join((sources / name).read_bytes() for name in names)).hexdigest()
    assert digest in read_static("wallet.js").partition(b"\n")[0].decode()


def test_cli_commands_shown_on_pages_exist() -> None:
    pages = "".join(path.read_text() for path in (HERE / "templates").rglob("*.html"))
    commands = re.findall(r"(?m)(?:<code>|%}|^)zarathustra ([a-z]+ [a-z][a-z-]*)", pages)
    assert commands
    for command in commands:
        group, name = command.split()
        assert name in getattr(cli.commands[group], "commands", {name})  # `verify` has no subcommands


def test_margin_is_shown_without_the_chains_rounding_error() -> None:
    assert [Metric("RMSE", -9.098).gain(1_099), Metric().gain(9_999)] == ["0.01", "0.009999"]


@pytest.mark.parametrize(
    ("to_beat", "shown"),
    [(-1_547_846, "1.5480 1.5478"), (-1_547_999, "1.548000 1.547999"), (-1_500_000, "1.548 1.500"), (None, "1.548 –")],
)
def test_score_to_beat_never_rounds_to_the_champions(to_beat, shown):
    loss, champion = Metric("loss", -1), -1_548_000
    assert f"{loss.value_beside(champion, to_beat)} {loss.value_beside(to_beat, champion)}" == shown


def test_only_exact_scores_in_one_column_get_the_same_decimals() -> None:
    public = Metric().align([885_000, 880_000, None], Baseline(500_000, 10_000))
    assert list(public.values()) == ["0.885", "0.88", "–"]
    assert list(Metric("RMSE", -1).align([-9_876_000, -10_123_000]).values()) == ["9.876", "10.123"]
