"""Says why a model of a continuous project was not paid, in the sentences that the command line uses too."""

from collections.abc import Iterable
from typing import NamedTuple

from services.portal.schemas import Project, Return, Submission
from services.portal.tokens import get_token
from zarathustra.core.events import SubmissionReturned
from zarathustra.core.formatting.explanations import classify_refused_win, explain_refused_win, explain_returned
from zarathustra.core.outcomes import Outcome
from zarathustra.core.rewards import Ledger, compute_reward, compute_unpaid
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.formats.cap_texts import explain_reduction
from zarathustra.formats.gain_texts import explain_miss


class Label(NamedTuple):
    """A badge's text, and the CSS class that colours it."""

    text: str
    tone: str


def is_miss(submission: Submission) -> bool:
    """Return whether a contributor's model got NOT_IMPROVED. For a baseline or a claim, that means something else."""
    is_model = submission.index != 0 and not submission.is_check and submission.claim_number is None
    return is_model and submission.outcome == Outcome.NOT_IMPROVED.name


def explain_unpaid_model(submission: Submission, project: Project, champions: Iterable[Submission]) -> str:
    """Say why a model missed or was returned; empty for others. `champions` tell what the cap had left for it."""
    if submission.returned:
        return _explain_return(submission, submission.returned, project)
    if not is_miss(submission):
        return ""
    bound, terms = submission.gain_lower_bound or 0, project.terms.rewards
    if submission.price is not None and bound >= terms.min_gain:
        unpaid = _compute_unpaid_before(submission, project, champions)
        price, token = int(submission.price), get_token(project)
        return explain_refused_win(terms, gain=bound, price=price, token=token, unpaid=unpaid, price_name="price")
    is_unit_known = project.champion_value is not None
    return explain_miss(
        project.measure if is_unit_known else None,
        champion=submission.champion_score or 0,
        challenger=submission.challenger_score or 0,
        bound=bound,
        min_gain=terms.min_gain,
    )


def explain_reduced_win(submission: Submission, project: Project, champions: Iterable[Submission]) -> str:
    """Say whether the cap or the pool reduced a winner's reward; empty if neither did."""
    if submission.reward is None:
        return ""
    terms, gain, reward = project.terms.rewards, submission.gain_lower_bound or 0, int(submission.reward)
    worth = compute_reward(terms, gain, unpaid=_compute_unpaid_before(submission, project, champions))
    is_pool_limited = project.pays_remainder and reward < worth
    return explain_reduction(terms, gain=gain, reward=reward, is_pool_limited=is_pool_limited, token=get_token(project))


def _compute_unpaid_before(submission: Submission, project: Project, champions: Iterable[Submission]) -> Wei | None:
    """Return what the cap had left for a model at its verdict."""
    paid = sum(int(win.reward or 0) for win in champions if win.index < submission.index)
    ledger = Ledger(project.baseline_score or 0, paid)
    return compute_unpaid(project.terms.rewards, ledger, submission.challenger_score or 0)


def _explain_return(submission: Submission, returned: Return, project: Project) -> str:
    price, token = Wei(int(submission.price or 0)), get_token(project)
    event = SubmissionReturned(
        project_id=ProjectId(project.project_id),
        index=SubmissionIndex(submission.index),
        champion_index=SubmissionIndex(returned.champion_index),
        rewards_paid=Wei(int(returned.rewards_paid)),
        remainder=Wei(int(returned.remainder)),
        price=price,
        paid_limit=Wei(int(returned.paid_limit)),
    )
    return explain_returned(event, token, is_plain=submission.price is None)


def label_submission(submission: Submission, project: Project) -> Label:
    """Return the badge of a submission's state or result. A miss is named after the rule that decided."""
    if is_miss(submission):
        return _label_miss(submission, project)
    if submission.returned:
        return Label("overtaken", "warn")
    if submission.is_undone:
        return Label("undone", "warn")
    if submission.reward_status == "RETURNED":
        return Label("overturned", "bad")
    if submission.outcome == Outcome.NOT_IMPROVED.name and submission.claim_number is None:
        return Label("accepted", "good")
    if submission.status == "REVEALED" and submission.price is not None:
        return Label("offered", "info")  # a sealed model stays secret
    name = (submission.outcome or submission.status).lower()
    return Label(name.replace("_", " "), name)


def _label_miss(submission: Submission, project: Project) -> Label:
    bound, terms = submission.gain_lower_bound or 0, project.terms.rewards
    if bound >= terms.min_gain:
        return Label(classify_refused_win(terms, gain=bound, price=int(submission.price or 0)).value, "warn")
    if (submission.challenger_score or 0) <= (submission.champion_score or 0):
        return Label("not improved", "")
    return Label("gain too small" if bound > 0 else "gain not proven", "")
