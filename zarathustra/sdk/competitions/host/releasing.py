"""Releases a competition's test set. The file is stored first, because the transaction starts a deadline."""

from collections.abc import Sequence
from contextlib import suppress

from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Competition, Ending, Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.competitions import describe_phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.network.polling import poll
from zarathustra.sdk.projects.gates import compute_data_digest
from zarathustra.store.endpoints import Endpoint, list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.user_warnings import warn_user


class Release:
    """The release of one test set, which must be the file that the competition's seal commits to."""

    def __init__(self, client: Client, project_id: ProjectId, test_set: bytes, uploads: ProjectUploads) -> None:
        self._client = client
        self._project_id = project_id
        self._test_set = test_set
        self._digest = compute_data_digest(test_set)
        self._uploads = uploads

    async def run(self, *, until_checked: bool) -> Competition:
        """Release the test set if that is due, and otherwise upload it again.

        With `until_checked`, also wait for the operators' check, and repeat the release if they could not download the
        file. The owner's budget limits how often that can happen.
        """
        competition = await self._release_once()
        while until_checked and competition.phase is Phase.CHECKING:
            competition = await self._wait_for_check(competition.details.checks)
            if not competition.is_released:
                competition = await self._release_once()
        return competition

    async def _release_once(self) -> Competition:
        competition = await self._fetch()
        if competition.phase is Phase.CHECKING and await self._client.holdout.send_if_due("settle", self._project_id):
            competition = await self._fetch()
        if _is_submitted(competition):
            await self._store(is_public=True)
            return competition
        try:
            await self._validate(competition)
            await self._store_and_send(competition)
        except (Invalid, Retry) as error:
            # A relayer that keeps the test set releases it at the same moment as a host who waits for the deadline.
            if isinstance(error, Invalid) and _is_submitted(latest := await self._fetch()):
                await self._store(is_public=True)
                return latest
            if competition.details.guaranteed and competition.phase is Phase.AWAITING_TEST_SET:
                until = format_date((await self._fetch()).details.release_until)
                error.add_note(f"Release the test set by {until}, or the host loses the guaranteed prize.")
            raise
        return await self._fetch()

    async def _validate(self, competition: Competition) -> None:
        """Raise Invalid unless the contract would accept the release now. Until then, the file must stay secret."""
        if competition.phase.is_over:
            raise Invalid(Reason.WRONG_PHASE, _explain_end(competition))
        if (await fetch_head(self._client.reader.rpc)).timestamp_s < competition.release_from:
            raise Invalid(
                Reason.WRONG_PHASE, f"the test set can be released from {format_date(competition.release_from)}"
            )
        try:
            await self._client.holdout.validate_release(self._project_id, self._digest)
        except Invalid as error:
            if competition.has_check:
                await self._handle_rejection(error)
            raise

    async def _handle_rejection(self, error: Invalid) -> None:
        """Add the fix to the contract's error. If the network is at fault, extend the period, as no keeper may run."""
        project_id, reader = self._project_id, self._client.reader
        if error.details.get("error") == "ProjectUnderfunded":
            project = await reader.market.fetch_stored_project(project_id)
            lacking = (await reader.tokens.fetch(project.token)).format(
                2 * project.fee - project.budget_free, grouped=False
            )
            error.add_note(f"Run `zarathustra project top-up {project_id} --budget '{lacking}'`, and try again.")
        elif error.details.get("error") == "NotProjectOwner":
            error.add_note("After a failed check, the account that released the test set can also try again.")
        elif await self._client.holdout.send_if_due("prolong", project_id):
            error.add_note("The network cannot check a test set now, so the period for the release was extended.")

    async def _store_and_send(self, competition: Competition) -> None:
        try:
            await self._store(is_public=competition.has_data)
        except Retry as error:
            error.add_note("The test set is not released, because operators and entrants could not download it.")
            raise
        await self._client.holdout.release(self._project_id, self._digest)

    async def _store(self, *, is_public: bool) -> None:
        """Store the file with the operators, and on the user's own IPFS node if there is one.

        The own node alone is enough only if the network's IPFS gateways serve the file from it. Raises Retry otherwise.
        The file stays off that node if that could not help.
        """
        gateways = list_endpoints("", self._client.reader.network.ipfs_gateway_urls)
        try:
            await self._uploads.put_test_set(self._test_set)
        except Retry:
            if not ((is_public or gateways) and await self._add_to_own_node() and await self._is_served(gateways)):
                raise
        else:
            await self._add_to_own_node()

    async def _add_to_own_node(self) -> bool:
        if self._client.writer is None:
            return False
        try:
            await self._client.writer.add(self._test_set)
        except Retry as error:
            warn_user(f"Your IPFS node did not store the test set: {error.explain()}.")
            return False
        return True

    async def _is_served(self, gateways: Sequence[Endpoint]) -> bool:
        if gateways:
            with suppress(Retry):
                async with Fetcher(gateways) as fetcher:
                    return bool(await fetcher.fetch(compute_cid(self._test_set), max_bytes=len(self._test_set)))
        return False

    async def _wait_for_check(self, number: int) -> Competition:
        """Wait until check `number` has ended. A node that lags behind the release is not mistaken for its end."""
        answers = poll(OncePerBlock(self._client.reader.rpc, self._fetch))
        while True:
            found = await anext(answers)
            if not isinstance(found, Retry) and found.details.checks >= number and found.phase is not Phase.CHECKING:
                return found

    async def _fetch(self) -> Competition:
        return await self._client.reader.holdout.fetch_competition(self._project_id)


def _is_submitted(competition: Competition) -> bool:
    """Return whether somebody has released the test set, even if operators are still checking it."""
    return competition.is_released or competition.phase is Phase.CHECKING


def _explain_end(competition: Competition) -> str:
    details = competition.details
    if details.ending is not Ending.NONE:
        return f"the competition has {describe_phase(competition)}"
    if get_ruleset(competition).ends_if_empty and not details.has_entries:
        return "the competition is over, and nobody registered an entry: keep the test set, and close the project"
    return "the project was closed before the release, so the competition is over"
