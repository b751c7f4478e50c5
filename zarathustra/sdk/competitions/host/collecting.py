"""Downloads the entries of a class, checks them against the chain, and scores them on the host's machine."""

import asyncio
from dataclasses import dataclass, field

from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import parse_accept
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.release_key import decrypt_entry, find_key_pair
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.sdk.competitions.host.hosting import find_test_set_copy, require_committed_test_set
from zarathustra.sdk.competitions.score_values import to_value
from zarathustra.sdk.evaluation.holdout import compute_unclipped_value, is_clipped, score_as_operators
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import list_relayers, sign_in, try_relayers
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class Collector:
    """The host of a class with its test set, which also has the key that decrypts the entries."""

    client: Client
    project_id: ProjectId
    artefacts: Artefacts
    test_set: bytes = field(repr=False)
    sessions: dict[str, RelayedAccount] = field(default_factory=dict)  # by the relayer's URL

    async def fetch(self, account: Address, commitment: bytes) -> bytes:
        """Return the entry behind a commitment, from the first relayer that has the right file.

        Raises Invalid if none has it, and Retry if one that might is down.
        """
        if (key := find_key_pair(self.test_set)) is None:
            raise Invalid(Reason.WRONG_TEST_SET, "the test set has no key that decrypts entries")

        async def download(relayer: RelayerClient) -> bytes:
            host = self.sessions[relayer.url] = self.sessions.get(relayer.url) or await sign_in(self.client, relayer)
            entry, salt = decrypt_entry(key.private, await host.collect(self.project_id, account, commitment))
            if host.digests.commitment(self.project_id, account, compute_cid(entry), salt) != commitment:
                raise Invalid(Reason.CID_MISMATCH, "the relayer's file is not the entry that the student registered")
            return entry

        return await try_relayers(list_relayers(self.client.reader.network), download)

    async def convert(self, work: object) -> bytes:
        """Return the entry that `submit` would make of a file, a table or a model. Bytes are an entry already."""
        if isinstance(work, bytes):
            return work
        return (await convert_model(self.client.reader, self.project_id, work, accepted=parse_accept(force=True)))[0]

    async def score(self, entry: bytes) -> float:
        """Return an entry's test score, in the metric's unit and never clipped. Raises Invalid if it has none."""
        [scores] = await score_as_operators(self.artefacts, self.test_set, [entry])
        if scores.code is not Code.VALID:
            raise Invalid(Reason.BAD_SCORE, "the entry is malformed, or fails on the test set")
        value = to_value(self.artefacts.spec.measure, scores.challenger_score)
        if value is None or is_clipped(scores.challenger_score):
            return await asyncio.to_thread(compute_unclipped_value, self.artefacts, self.test_set, entry)
        return value


async def find_test_set(
    reader: Reader, competition: Competition, artefacts: Artefacts, given: bytes | None
) -> bytes | None:
    """Return the `given` test set, the copy that `publish` saved, or the released file. None if there is none.

    Raises Invalid(WRONG_TEST_SET) if the given file is another one, and Retry if nobody serves the released file.
    """
    if given is not None:
        return require_committed_test_set(competition, given)
    copy = find_test_set_copy(competition.seal)
    if copy is None and competition.has_data:
        return await fetch_referenced_file(reader, artefacts.evaluator, data=competition.data)
    return copy
