"""Tests for the chart and the text that explain a verdict in the portal."""

from dataclasses import replace
from xml.etree import ElementTree

import pytest

from services.portal.pages.badge import draw_badge
from services.portal.pages.formatting import format_message_html, invite
from services.portal.pages.verdict import build_verdict, describe_verdict
from services.portal.projection.reads.accounts import find_next_step
from services.portal.projection.views import (
    Dated,
    ProjectStage,
    build_project_response,
    fold_project,
    fold_submission,
    to_time,
)
from services.portal.schemas import About, Project, Submission, SubmissionStory
from tests.kit.chain.projects import OWNER, build_params
from zarathustra.chain.contract_releases import SIXTH
from zarathustra.core import events
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex, Wei

CREATED = events.ProjectCreated(ProjectId(1), OWNER, build_params(max_reward=Wei(2 * 10**18)))
CHAMPION = Submission(1, 0, "0x", "FINAL", "NOT_IMPROVED", to_time(0), challenger_score=990_700)
STAGE = fold_project(ProjectStage(), [Dated(CREATED, BlockNumber(1), 0)])


def build_project() -> Project:
    found = build_project_response(
        replace(STAGE, champion_index=0), champion=CHAMPION, baseline=CHAMPION, submission_count=0, is_awaited=False
    )
    assert found is not None
    return found


@pytest.mark.parametrize("gain", [-900_000, -500, 0, 50, 900_000])
def test_verdict_chart_shows_any_gain_within_its_confidence_bounds(gain: int) -> None:
    one = replace(CHAMPION, champion_score=0, challenger_score=gain, gain_lower_bound=gain - 20)
    picture = build_verdict(one, STAGE.project.terms, width=360)  # type: ignore[union-attr]
    assert 0 < picture.low.at <= picture.middle <= picture.high.at < 360
    assert 45 < picture.loses.at < picture.champion < picture.wins.at < 360 - 45  # leaves space for the labels
    assert (picture.low.at >= picture.wins.at) == (gain - 20 >= 100)
    assert (picture.high.at < picture.loses.at) == (gain + 20 < -1_000)


@pytest.mark.parametrize("outcome", ["WORSE", "UNREVEALED"])
def test_verdict_with_a_partial_bond_refund_says_that_only_a_fee_is_lost(outcome: str) -> None:
    def tell(bond_returned: str | None) -> str:
        submission = replace(CHAMPION, index=1, outcome=outcome, bond_returned=bond_returned)
        return describe_verdict(SubmissionStory(submission, "", (), (), None, None), build_project())

    assert "the bond is lost" in tell(None)
    assert "one fee is lost" in tell("20")


def test_author_is_prompted_to_prepay_when_a_task_has_no_verdict() -> None:
    place = ProjectId(1), SubmissionIndex(1)
    facts = events.SubmissionCommitted(*place, OWNER, bytes(32)), events.SubmissionReopened(*place)
    submission = fold_submission(Dated(fact, BlockNumber(1), 0) for fact in facts)
    assert "prepays" in find_next_step(submission, build_project(), SIXTH).text


def test_reveal_reminder_also_fits_a_file_of_predictions() -> None:
    fact = events.SubmissionCommitted(ProjectId(1), SubmissionIndex(1), OWNER, bytes(32))
    submission = fold_submission([Dated(fact, BlockNumber(1), 0)])
    assert "reveal the entry" in find_next_step(submission, build_project(), SIXTH).text


def test_invitation_shows_the_score_to_beat_and_the_reward() -> None:
    project = build_project()
    assert invite(project) == "Beat the champion's score of 0.9907 by 0.0001 and win 2 ETH."
    assert (
        invite(replace(project, obstacle="the project is closed")) == "Nothing can be won now: the project is closed."
    )


def test_badge_escapes_a_malicious_title() -> None:
    about = About('</text><script>alert("x")</script>', "", "", (), {}, "")
    picture = ElementTree.fromstring(draw_badge(replace(build_project(), about=about)))  # noqa: S314  (our own output)
    texts = [one.text for one in picture.iter("{http://www.w3.org/2000/svg}text")]
    assert texts == ['</text><script>alert("x")</scri…', "score 0.9907", "prize 2 ETH"]


def test_text_between_backticks_is_rendered_as_code() -> None:
    assert format_message_html("run `a <b>` now <i>") == "run <code>a &lt;b&gt;</code> now &lt;i&gt;"
