"""`zarathustra verify`: checks the operators' verdict on a submission locally."""

import sys
from pathlib import Path
from typing import Final

import click

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.cli.context import ID, INDEX, NEW_FILE, echo_command_result, json_option, network_option
from zarathustra.cli.help_layout import CitingCommand
from zarathustra.cli.running import read
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.sdk.audits.receipts import MAX_RECEIPT_BYTES, build_receipt, verify_receipt
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.tickets import TicketFolder

REFUSED: Final = 1
SCORES_SKIPPED: Final = (
    "not checked: a model of this task is secret. A sealed model becomes public only if it wins; to check your own "
    "miss, use the machine that has its ticket"
)


@click.command(cls=CitingCommand)
@click.argument("subject", metavar="PROJECT_ID|RECEIPT")
@click.argument("submission", type=INDEX, required=False)
@click.option("--save", type=NEW_FILE, help="Also write a receipt file, which anyone can verify independently.")
@tickets_option
@json_option
@network_option
def verify(
    network: Network, subject: str, submission: int | None, save: Path | None, tickets: TicketFolder, as_json: bool
) -> None:
    """Verify the operators' verdict on a submission by scoring it again locally.

    Pass a project id and a submission number, or a receipt file. With only a project id, it verifies the winner or the
    current champion. The command checks the seed, votes, report, scores and outcome, and in a competition also the test
    set, the claim and the reward. It uses the same entries, data and code as the operators. The exit status is 1 if a
    check fails.

    A sealed model that has missed stays secret, so its scores are checked only if you have its ticket.

    A Python evaluator can depend on the clock or the machine, so other scores do not prove its verdict false. Before
    you dispute it, follow docs/guides/disputes.md.
    """
    chosen = {}
    if submission is None and subject.isdecimal() and not Path(subject).is_file():
        submission = _find_champion(network, ProjectId(ID.convert(subject, None, None)))
        chosen = {"submission": f"{submission} of project {subject}"}
    if submission is None:
        if save is not None:
            raise click.UsageError("--save needs a project and a submission")
        receipt = read_file(Path(subject), max_bytes=MAX_RECEIPT_BYTES)
        named: dict[str, object] = {"receipt": subject}
        problems = read(network, lambda reader: verify_receipt(reader, receipt, tickets=tickets))
    else:
        project_id = ID.convert(subject, None, None)
        place = ProjectId(project_id), SubmissionIndex(submission)
        evidence = read(network, lambda reader: collect_evidence(reader, *place, tickets=tickets))
        if save is not None:
            write_file(save, build_receipt(evidence))
        named = {"project_id": project_id, "submission": submission}
        problems = check_evidence(evidence)
    skipped = {} if "scores" in problems else {"scores": SCORES_SKIPPED}
    rows = chosen | {name: problem or "ok" for name, problem in problems.items()} | skipped
    echo_command_result({**named, "checks": problems, "not_checked": list(skipped)}, rows, as_json=as_json)
    if any(problems.values()):
        sys.exit(REFUSED)


def _find_champion(network: Network, project_id: ProjectId) -> SubmissionIndex:
    index = read(network, lambda reader: reader.market.fetch_project(project_id)).champion_index
    if index == BASELINE_INDEX:
        raise click.UsageError(
            f"project {project_id} has no winner, so add the number of a submission. "
            f"`zarathustra project show {project_id}` lists them."
        )
    return index
