"""The owner's side of a competition: checks before paying, opening it, and releasing the test set."""

from pathlib import Path

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project import MAX_OPEN_BLOCKS, PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId
from zarathustra.formats.evaluators.holdout import BLOCKS, FORMAT, find_holdout
from zarathustra.sdk.accounts.profiles import find_folder
from zarathustra.sdk.competitions.test_set_copies import LocalTestSetStore, compute_seal
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import wait_for_time
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.gates import compute_data_digest
from zarathustra.sdk.projects.terms import DAYS_AFTER_DEADLINE, MAX_BLOCK_SECONDS
from zarathustra.sdk.projects.upload_service import find_upload_service


def is_competition(artefacts: Artefacts, terms: Terms) -> bool:
    """Return whether a project's evaluator or terms declare a competition on a hidden test set."""
    return terms.deadline != 0 or find_holdout(artefacts.evaluator) is not None


def validate_competition_terms(artefacts: Artefacts, terms: Terms) -> None:
    """Raise Invalid(BAD_TERMS) if the evaluator and `terms.toml` disagree about the competition. Needs no network."""
    has_test_set = find_holdout(artefacts.evaluator) is not None
    rules = (
        (has_test_set, "deadline: only a project with a hidden test set has one; see `project init --holdout`"),
        (terms.deadline != 0, "deadline: a project with a hidden test set needs one, such as 2027-02-01"),
        (terms.gate == ZERO_ADDRESS, "gate: a project with a hidden test set cannot have a gate of its own"),
        (terms.tolerance == 0, "tolerance: must be 0 with a hidden test set, so that a true claim stays true"),
        (terms.rounds == BLOCKS, f"rounds: must be {BLOCKS} with a hidden test set"),
    )
    if problems := [problem for is_fine, problem in rules if not is_fine]:
        raise Invalid(Reason.BAD_TERMS, "; ".join(problems))


async def validate_competition(reader: Reader, artefacts: Artefacts, terms: Terms) -> None:
    """Raise Invalid if the network cannot run this competition. Does nothing for other projects."""
    if not is_competition(artefacts, terms):
        return
    validate_competition_terms(artefacts, terms)
    get_newest_holdout(reader)
    if FORMAT not in reader.network.formats:
        raise Invalid(Reason.BAD_TERMS, f"this network's operators have not enabled hidden test sets ({FORMAT})")
    if not reader.network.upload_url:
        raise Invalid(Reason.NO_DROP_BOX, "the network file has no upload_url, where the winner hands in its model")
    await count_open_blocks(reader, terms.deadline)


async def validate_baseline_on_test_set(artefacts: Artefacts, test_set: bytes) -> None:
    """Score the baseline on the test set, and raise Invalid if that fails. A published test set cannot be replaced."""
    if find_holdout(artefacts.evaluator) is None:
        raise Invalid(Reason.WRONG_TEST_SET, "the evaluator declares no hidden test set; see `project init --holdout`")
    if not test_set:
        raise Invalid(Reason.WRONG_TEST_SET, "the evaluator declares a hidden test set, but none was given")
    await score_test_set(artefacts, test_set)


def get_newest_holdout(reader: Reader) -> Address:
    """Return the address of the Holdout contract for new competitions. Raises Invalid(EARLIER_CONTRACTS) if none."""
    return require_holdout(reader.deployment, ProjectId(reader.deployment.newest_market * PROJECTS_OF_MARKET)).address


async def count_open_blocks(reader: Reader, deadline: int) -> int:
    """Return the lifetime in blocks that keeps a competition's project on chain active 45 days past its deadline.

    The block time is rounded down, since closing late is harmless and closing early is not. Raises Invalid(BAD_TERMS)
    if the deadline has passed or is too far away.
    """
    head = await fetch_head(reader.rpc)
    if deadline <= head.timestamp_s:
        raise Invalid(Reason.BAD_TERMS, f"deadline: {format_date(deadline)} has already passed")
    block_seconds = min(max(1, int(await fetch_block_seconds(reader.rpc))), MAX_BLOCK_SECONDS)
    overtime = DAYS_AFTER_DEADLINE * 86_400
    latest = head.timestamp_s + MAX_OPEN_BLOCKS * block_seconds - overtime
    if deadline > latest:
        raise Invalid(Reason.BAD_TERMS, f"deadline: the latest one that this chain allows is {format_date(latest)}")
    return (deadline - head.timestamp_s + overtime) // block_seconds


async def open_competition(client: Client, project_id: ProjectId, test_set: bytes, deadline: int) -> None:
    """Store the test set's hash and the deadline on chain. Does nothing if they are already stored."""
    if (await client.reader.holdout.fetch_competition(project_id)).deadline:
        return
    try:
        await client.holdout.open(project_id, compute_seal(test_set), deadline)
    except Invalid as error:
        if not (await client.reader.holdout.fetch_competition(project_id)).deadline:
            error.add_note(
                f"Project {project_id} is paid for, but its competition is not open. If the deadline has passed, get "
                f"the escrow back with `zarathustra project close {project_id}` and `project withdraw {project_id}`."
            )
            raise


def save_test_set_copy(test_set: bytes) -> Path:
    """Save a private copy of the test set in the user's configuration folder, where `release_test_set` finds it."""
    return _open_test_set_folder().keep(test_set)


async def release_test_set(
    client: Client, project_id: ProjectId, test_set: bytes | None = None, *, wait: bool = False
) -> Competition:
    """Publish a competition's test set after the deadline, which starts the period for claiming the prize.

    It is safe to call this more than once. By default the file is the copy that `save_test_set_copy` saved. Nothing is
    uploaded until the contract would accept the publication. With `wait`, a call that comes too early sleeps until
    then.

    Raises Invalid(WRONG_PHASE | WRONG_TEST_SET), and Retry(DROP_BOX_FAILED) if the upload fails.
    """
    competition = await client.reader.holdout.fetch_competition(project_id)
    test_set = _require_committed_test_set(competition, test_set)
    uploads = find_upload_service(client.reader, project_id)
    if wait and not competition.phase.is_over:
        await wait_for_time(client.reader, competition.release_from)
        competition = await client.reader.holdout.fetch_competition(project_id)
    if not competition.is_released:
        await _validate_release(client, project_id, competition, test_set)
        await uploads.probe(0)  # the claim period must not start while entrants cannot get the file
        await client.holdout.release(project_id, compute_data_digest(test_set))
    await uploads.put_test_set(test_set)
    if client.writer is not None:
        await client.writer.add(test_set)
    return await client.reader.holdout.fetch_competition(project_id)


def _require_committed_test_set(competition: Competition, test_set: bytes | None) -> bytes:
    if not competition.deadline:
        raise Invalid(Reason.WRONG_PHASE, "this project has no hidden test set")
    if test_set is None:
        test_set = _open_test_set_folder().find(competition.seal)
    if test_set is None:
        raise Invalid(
            Reason.WRONG_TEST_SET,
            "this machine has no copy of the test set: name the .test-set.safetensors file that `project init` wrote",
        )
    if compute_seal(test_set) != competition.seal:
        raise Invalid(Reason.WRONG_TEST_SET, "this is not the file that was sealed when the project was published")
    return test_set


async def _validate_release(client: Client, project_id: ProjectId, competition: Competition, test_set: bytes) -> None:
    if competition.phase is Phase.NO_WINNER:
        raise Invalid(Reason.WRONG_PHASE, "the project was closed before the release, so the competition is over")
    try:
        await client.holdout.validate_release(project_id, compute_data_digest(test_set))
    except Invalid as error:
        if (await fetch_head(client.reader.rpc)).timestamp_s >= competition.release_from:
            raise
        message = f"the test set can be released from {format_date(competition.release_from)}"
        raise Invalid(Reason.WRONG_PHASE, message) from error


def _open_test_set_folder() -> LocalTestSetStore:
    return LocalTestSetStore(find_folder() / "test-sets")
