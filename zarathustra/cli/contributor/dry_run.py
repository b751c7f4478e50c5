"""`zarathustra submission dry-run`: score a model locally before paying."""

import sys
from contextlib import redirect_stdout
from pathlib import Path

import click

from zarathustra.cli.context import ID, NEW_FILE, Steps, echo_command_result, json_option, network_option, wrap
from zarathustra.cli.contributor.checking import ModelFile, model_argument, prepare_model
from zarathustra.cli.contributor.notices import print_engine_warning
from zarathustra.cli.json_fields import add_amounts, describe_metric, to_proven_gain
from zarathustra.cli.output import echo_warning
from zarathustra.cli.running import read
from zarathustra.cli.trust import trust_owner_option
from zarathustra.core.findings import Finding, Refusal, decide_and_warn
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.types import ProjectId, Wei
from zarathustra.files.user_files import write_file
from zarathustra.formats.gain_texts import COUNTED_GAIN, CUMULATIVE_PAY, describe_deciding_batches, format_proven_gain
from zarathustra.formats.measures import Measure
from zarathustra.sdk.competitions.late_scores import try_and_place
from zarathustra.sdk.competitions.prizes import fetch_prize_terms
from zarathustra.sdk.competitions.score_values import add_values
from zarathustra.sdk.evaluation.dry_runs import ScoredOn, Trial
from zarathustra.sdk.evaluation.text_samples import label_samples
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE
from zarathustra.telemetry.status_line import reporting_progress


@click.command("dry-run")
@click.argument("project_id", type=ID)
@model_argument
@click.option("--save", type=NEW_FILE, help="Save the converted entry to this file, to submit it on the website.")
@trust_owner_option
@json_option
@network_option
def dry_run(
    network: Network,
    project_id: int,
    parameters: ModelFile,
    save: Path | None,
    as_json: bool,
    trust_owner: bool = False,
) -> None:
    """Score the file ENTRY against the champion with the operators' code. Nothing is sent or paid.

    ENTRY can be any file that `submission submit` accepts.

    Until a competition's test set is released, this uses the training rows, or only validates a file of predictions.
    After that, it gives the exact verdict, and the place that the entry would have had. You need no account, and the
    competition may be over.
    """
    read(network, lambda reader: print_engine_warning(reader, ProjectId(project_id)))
    steps = Steps(as_json=True)  # it only collects the scores, which become one of the rows below
    with reporting_progress("downloading the project and scoring the file"), redirect_stdout(sys.stderr):
        model = read(network, lambda reader: prepare_model(reader, project_id, parameters, steps))
        try:
            decide_and_warn(model.findings, parameters.accepted, echo_warning)
        except Refusal as refusal:
            if model.check:  # its row below is never reached
                refusal.add_note(f"The model has {model.check.describe()}.")
            raise
        content = model.content
        trial = read(
            network, lambda reader: try_and_place(reader, ProjectId(project_id), content, trust_owner=trust_owner)
        )
    if save is not None:
        write_file(save, content)
    document = {
        "project_id": project_id,
        "is_promoted": trial.is_promoted,
        "miss": trial.miss,
        **vars(trial),
        "warnings": trial.warnings,
        "findings": [finding.to_document() for finding in trial.findings],
        "examples": [example._asdict() for example in trial.examples],
        **steps.document,
    }
    scores = {"champion_score": trial.champion_score, "challenger_score": trial.challenger_score}
    if trial.scored_on in (ScoredOn.TRAINING_ROWS, ScoredOn.VALIDATION_CHATS, ScoredOn.TEST_SET):
        terms = read(network, lambda reader: fetch_prize_terms(reader, ProjectId(project_id)))
        document |= add_values(scores, terms.measure)
        rows = describe_trial(trial, terms.token, shows_training_scores=model.check is None)
        rows |= {} if terms.competition.phase.is_over else {terms.label: terms.describe()}
        if not terms.project.max_reward:
            rows = {name: text for name, text in rows.items() if name not in ("outcome", "reward")}
    else:
        document |= add_values(scores, trial.measure) if trial.measure and trial.outcome in SCORED else {}
        rows = describe_trial(trial, read(network, lambda reader: reader.tokens.fetch(trial.token)))
    measure = trial.measure or UNKNOWN_MEASURE
    gain = to_proven_gain(measure, trial.gain_lower_bound, trial.champion_score) if trial.outcome in SCORED else None
    document = add_amounts({**document, **describe_metric(measure), "proven_gain": gain})
    if model.check:
        rows["score"] = model.check.describe()
    rows |= {"size": trial.usage.describe()} if trial.usage and model.usage else {}
    indent = max(map(len, rows)) + 2
    echo_command_result(document, {name: wrap(text, indent=indent) for name, text in rows.items()}, as_json=as_json)


def describe_trial(trial: Trial, token: Token = ETH, *, shows_training_scores: bool = True) -> dict[str, str]:
    """Format the result of a local trial evaluation as the labelled lines that `submission dry-run` prints.

    Turn `shows_training_scores` off if the file's conversion has already scored both models on training rows.
    """
    if trial.measure and trial.outcome is Outcome.NONE:
        return _describe_training_rows(trial, trial.measure, shows_scores=shows_training_scores)
    if trial.measure and trial.outcome in SCORED and trial.scored_on is ScoredOn.TEST_SET:
        return _describe_test_set(trial, trial.measure, token)
    verdict = "it would be the new champion" if trial.is_promoted else "it would not be promoted"
    rows = {"outcome now": f"{trial.outcome.name}: {verdict}"}
    if trial.outcome not in SCORED:
        rows |= {"warning": " ".join(map(Finding.describe, trial.findings))} if trial.findings else {}
        return {**rows, "reason": f"{trial.reason.code}: {trial.reason.long}"} if trial.reason else rows
    is_public, measure = trial.scored_on is ScoredOn.PUBLIC_ROWS, trial.measure or UNKNOWN_MEASURE
    return {
        **rows,
        "scored on": "the project's public rows, which you may have trained on" if is_public else "generated samples",
        "champion": measure.format_score(trial.champion_score),
        "challenger": measure.format_score(trial.challenger_score),
        **_describe_gain(trial, measure),
        **({"why": trial.miss} if trial.miss else {}),
        "chance": f"about {trial.promotion_chance:.0%} to be promoted, based on {trial.drawings * trial.rounds} rounds",
        **_describe_reward(trial, token),
        **_describe_worth(trial, token),
        **label_samples(trial.examples),
        **({"warning": " ".join(map(Finding.describe, trial.findings))} if trial.findings else {}),
    }


def _describe_gain(trial: Trial, measure: Measure) -> dict[str, str]:
    needed = f"{measure.format_gain(trial.min_gain, trial.champion_score)}, in {trial.rounds} rounds with a new seed"
    if measure.goal is None:
        low, high = map(measure.format_gain, (trial.gain_lower_bound, trial.gain_upper_bound))
        return {"gain between": f"{low} and {high}", "gain needed": needed}
    proven = format_proven_gain(measure, trial.gain_lower_bound, trial.champion_score)
    rows = {"proven gain": f"{proven}, judged by {describe_deciding_batches(trial.rounds)}", "gain needed": needed}
    if trial.cumulative_gain:
        rows[COUNTED_GAIN] = f"{measure.format_gain(trial.cumulative_gain, trial.champion_score)}: {CUMULATIVE_PAY}"
    return rows


def _describe_reward(trial: Trial, token: Token) -> dict[str, str]:
    if not trial.best_reward:
        return {}
    own = token.format(trial.reward) if trial.reward else "none"
    if trial.next_step:
        return {"reward": f"{own} with these scores; {trial.next_step}"}
    return {"reward": f"{own} with these scores; a perfect model earns up to {token.format(trial.best_reward)} now"}


def _describe_worth(trial: Trial, token: Token) -> dict[str, str]:
    if not (trial.reward and trial.worth) or trial.worth == trial.reward:
        return {}
    return {"worth": f"{token.format(trial.worth)}, which the project cannot pay until its owner tops it up"}


def _describe_training_rows(trial: Trial, measure: Measure, *, shows_scores: bool) -> dict[str, str]:
    if not measure.entry.is_runnable:
        return {"predictions": "valid: operators can score them", "verdict": "unknown until the labels are released"}
    scores = {"baseline": trial.champion_score, "your model": trial.challenger_score} if shows_scores else {}
    advice = (
        "A model that memorizes these rows scores well here and loses on the test set, so judge by your own validation "
        "split"
    )
    if trial.scored_on is ScoredOn.VALIDATION_CHATS:
        advice = "These chats are not in train.jsonl, so their loss estimates the test's, unless you trained on them"
    return {
        "model": "valid: operators can score it",
        "scored on": f"{trial.scored_on.value}, because the test set is still hidden",
        **{name: measure.format_score(score) for name, score in scores.items()},
        "verdict": f"unknown until the release. {advice}",
    }


def _describe_test_set(trial: Trial, measure: Measure, token: Token) -> dict[str, str]:
    reward = token.format(trial.reward or Wei(0))
    verdict = "it does not beat the baseline"
    if trial.is_promoted:
        verdict = "it beats the baseline"
    elif trial.challenger_score > trial.champion_score:
        verdict = "it is better than the baseline, but not by enough to win"
    bound, needed = measure.format_gain(trial.gain_lower_bound), measure.format_gain(trial.min_gain)
    proof = "" if measure.is_plain_gain else f", with a lower bound of {bound}; the bound must reach {needed}"
    if measure.is_rescaled:
        proof = f", of which {bound} remains after both models are rescaled; a win needs {needed}"
    elif measure.has_step_test and not trial.is_promoted and trial.challenger_score > trial.champion_score:
        proof = ", which does not pass the test against luck"
    elif measure.is_plain_gain and trial.min_gain > 1:
        proof = f"; a win needs {needed}, which is {measure.format_score(trial.champion_score + trial.min_gain)}"
    rows = {
        "outcome": f"{trial.outcome.name}: {verdict}",
        "scored on": "the released test set, exactly as operators score it",
        "baseline": measure.format_score(trial.champion_score),
        f"your {measure.entry.noun}": measure.format_score(trial.challenger_score),
        "gain": measure.format_gain(trial.challenger_score - trial.champion_score) + proof,
        "reward": f"{reward}, if it was registered before the deadline, is claimed in time "
        "(by a relayer or `submission resume --wait`), "
        "and no better claim is verified"
        if trial.is_promoted and trial.reward != 0
        else "none",
    }
    if trial.late_place and trial.late_place.is_over:
        rows["reward"] = "none: the competition is over"
    return rows | ({"ranking": str(trial.late_place)} if trial.late_place else {})
