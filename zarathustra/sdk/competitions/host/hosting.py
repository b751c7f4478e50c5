"""The owner's side of a competition: checks before paying, opening it, and releasing the test set."""

from pathlib import Path
from typing import Final

from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import MAX_MARGIN, MAX_SLOTS, Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Wei
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.measures import ONE
from zarathustra.formats.metadata import RELEASE_KEY
from zarathustra.formats.release_key import find_private_key
from zarathustra.sdk.competitions.host.releasing import Release
from zarathustra.sdk.competitions.leaderboard_rows import publish_labels
from zarathustra.sdk.competitions.test_set_copies import LocalTestSetStore, compute_seal
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import wait_for_time
from zarathustra.sdk.network.relayers import list_relayers
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.listing import fetch_published_metadata
from zarathustra.sdk.projects.uploads import find_competition_uploads
from zarathustra.system.config_folder import find_folder

# The slowest link between operators that a large test set allows for
OPERATOR_BYTES_PER_SECOND: Final = 10_000_000 // 8


def is_competition(artefacts: Artefacts, terms: Terms) -> bool:
    """Return whether a project's evaluator or terms declare a competition on a hidden test set."""
    return any((terms.deadline, terms.guaranteed, terms.invited_entries, artefacts.spec.is_competition))


def validate_competition_terms(artefacts: Artefacts, terms: Terms) -> None:
    """Raise Invalid(BAD_TERMS) if the evaluator and `terms.toml` disagree about the competition. Needs no network."""
    has_test_set = artefacts.spec.is_competition
    rules = (
        (has_test_set, "deadline: only a project with a hidden test set has one; create it with `holdout` (--holdout)"),
        (terms.deadline != 0, "deadline: a project with a hidden test set needs one, such as 2027-02-01"),
        (terms.gate == ZERO_ADDRESS, "gate: a project with a hidden test set cannot have a gate of its own"),
        (terms.tolerance == 0, "tolerance: must be 0 with a hidden test set, so that a true claim stays true"),
        (terms.rounds == BLOCKS, f"rounds: must be {BLOCKS} with a hidden test set"),
        (0 <= terms.guaranteed <= terms.max_reward, "guaranteed: must be at most the prize"),
        (
            terms.min_gain <= MAX_MARGIN or not terms.guaranteed,
            f"margin (min_gain): must be at most {MAX_MARGIN / ONE:g}, or it would void the guaranteed prize",
        ),
        (0 <= terms.invited_entries <= MAX_SLOTS, f"invited_entries: must be 1 or {MAX_SLOTS}"),
    )
    if problems := [problem for is_fine, problem in rules if not is_fine]:
        raise Invalid(Reason.BAD_TERMS, "; ".join(problems))


def validate_download_time(test_set_bytes: int, terms: Terms, block_seconds: float) -> None:
    """Raise Invalid(BAD_TERMS) if operators might call a large test set withheld while they are still downloading it.

    They may do so once half of its check is over, and the host can then lose its guarantee.
    """
    needed = test_set_bytes / OPERATOR_BYTES_PER_SECOND
    given = terms.max_attempts * terms.attempt_blocks * block_seconds / 2
    if test_set_bytes > MAX_DATA_BYTES and needed > given:
        why = f"operators have {given:.0f} s to download the test set, which takes {needed:.0f} s at 10 Mbit/s"
        raise Invalid(Reason.BAD_TERMS, f"{why}: hide fewer rows, or use a network with longer tasks")


def validate_release_key(artefacts: Artefacts, test_set: bytes) -> None:
    """Raise Invalid(WRONG_TEST_SET) if the test set would not decrypt entries that use the metadata's release key."""
    public_key = artefacts.spec.metadata.release_key
    if public_key is not None and find_private_key(test_set, public_key) is None:
        raise Invalid(
            Reason.WRONG_TEST_SET,
            "the test set lacks this project's release key, so no encrypted entry could be scored: use the file that "
            f'was created with this folder, or remove "{RELEASE_KEY}" from metadata.json',
        )


def get_newest_holdout(reader: Reader) -> Address:
    """Return the address of the Holdout contract for new competitions. Raises Invalid(EARLIER_CONTRACTS) if none."""
    return require_holdout(reader.deployment, ProjectId(reader.deployment.newest_market * PROJECTS_OF_MARKET)).address


async def open_competition(
    client: Client,
    project_id: ProjectId,
    test_set: bytes,
    deadline: int,
    *,
    guaranteed: Wei | None = None,
    slots: int = 0,
) -> None:
    """Store the test set's hash and the deadline on chain. Does nothing if they are already stored.

    With `guaranteed`, which may be 0, the competition has the rules of contracts 0.4.0, and its project's terms must
    satisfy them (see `apply_rules`). Otherwise it runs as in 0.3.0. With `slots`, it is by invitation.
    """
    if (await client.reader.holdout.fetch_competition(project_id)).deadline:
        return
    seal = compute_seal(test_set)
    try:
        if guaranteed is None:
            await client.holdout.open(project_id, seal, deadline)
        else:
            params = (await client.reader.market.fetch_project(project_id)).params
            await client.holdout.open_with_guarantee(project_id, seal, deadline, guaranteed, params, slots=slots)
    except Invalid as error:
        if not (await client.reader.holdout.fetch_competition(project_id)).deadline:
            error.add_note(
                f"Project {project_id} is paid for, but its competition is not open. If the deadline has passed, get "
                f"the escrow back with `zarathustra project close {project_id}` and `project withdraw {project_id}` "
                "(`project.close()` and `project.reclaim_escrow()` in Python)."
            )
            raise


def save_test_set_copy(test_set: bytes) -> Path:
    """Save a private copy of the test set in the user's configuration folder, where `release_test_set` finds it."""
    return _open_test_set_folder().keep(test_set)


def find_test_set_copy(seal: bytes) -> bytes | None:
    """Return the copy that `save_test_set_copy` saved, or None if this machine has none."""
    return _open_test_set_folder().find(seal)


async def release_test_set(
    client: Client, project_id: ProjectId, test_set: bytes | None = None, *, wait: bool = False
) -> Competition:
    """Publish a competition's test set after the deadline. Claims open once operators have checked it.

    Anybody who has the file can do this, and it is safe to repeat: that uploads the file again, and releases it again
    if operators could not download it. By default the file is the copy that `save_test_set_copy` saved. It is uploaded
    only once the contract would accept the release, and the transaction is sent only once the file is stored. With
    `wait`, a call that comes too early sleeps until then, and returns only when claims are open.

    Raises Invalid(WRONG_PHASE | WRONG_TEST_SET), and Retry(DROP_BOX_FAILED) if the upload fails.
    """
    competition = await client.reader.holdout.fetch_competition(project_id)
    test_set = require_committed_test_set(competition, test_set)
    release = Release(client, project_id, test_set, await find_competition_uploads(client.reader, project_id))
    waited_until = 0
    while wait and not competition.phase.is_over and competition.release_from > waited_until:  # it can be extended
        waited_until = competition.release_from
        await wait_for_time(client.reader, waited_until)
        competition = await client.reader.holdout.fetch_competition(project_id)
    competition = await release.run(until_checked=wait)
    await publish_labels(client, project_id)
    return competition


async def leave_test_set(reader: Reader, host: Address, project_id: ProjectId, test_set: bytes | None = None) -> str:
    """Give the test set to the relayer that the published rules name, and return its URL. It is safe to repeat.

    Raises Invalid if the rules name none or the relayer refuses, and Retry if it is down.
    """
    test_set = require_committed_test_set(await reader.holdout.fetch_competition(project_id), test_set)
    project = await reader.market.fetch_project(project_id)
    if project.owner != host:  # anybody can publish a competition with the same seal and an earlier deadline
        raise Invalid(Reason.BAD_KEY, f"only the host of project {project_id} can leave its test set with a relayer")
    url = (await fetch_published_metadata(reader, project)).released_by
    if url not in reader.network.relayers:
        why = f"the rules of project {project_id} let none of this network's relayers have the test set"
        raise Invalid(
            Reason.BAD_TERMS,
            f"{why}: run `project release-test-set` (`project.release_test_set()` in Python) after the deadline",
        )
    await list_relayers(reader.network, first=url)[0].put_test_set(project_id, test_set)
    return url


def require_committed_test_set(competition: Competition, test_set: bytes | None) -> bytes:
    if not competition.deadline:
        raise Invalid(Reason.WRONG_PHASE, "this project has no hidden test set")
    if test_set is None:
        test_set = find_test_set_copy(competition.seal)
    if test_set is None:
        raise Invalid(
            Reason.WRONG_TEST_SET,
            "this machine has no copy of the test set: name the .test-set.safetensors file that was created beside "
            "the project's folder",
        )
    if compute_seal(test_set) != competition.seal:
        raise Invalid(Reason.WRONG_TEST_SET, "this is not the file that was sealed when the project was published")
    return test_set


def _open_test_set_folder() -> LocalTestSetStore:
    return LocalTestSetStore(find_folder() / "test-sets")
