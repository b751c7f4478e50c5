"""Scores entrants' models on the released test set, in the relayer's own evaluator service."""

import asyncio
from dataclasses import replace
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import NOT_CHOSEN, UNREADABLE, WRONG_KEY, Model
from services.relayer.models import UNSCORED, Models
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.core.types import ZERO32, Micro, ProjectId, Seed
from zarathustra.formats.evaluators.holdout import find_test_set_cid
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.release_key import find_private_key
from zarathustra.formats.report import compute_scores
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.operator.assessment import Evaluate
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

# Keys and stated gains cost nothing, so IP addresses take turns. Within a round, the highest stated gain comes first.
# Models that were left early state none, and follow in the order of the public leaderboard, an account's latest first.
NEXT: Final = f"""rowid = (
    SELECT arrival FROM (
        SELECT rowid AS arrival, account, attempts, iif(is_early, 0, min_gain) AS stated, sender FROM models
        WHERE project = ?1 AND {UNSCORED} AND retry_at <= ?2
    ) JOIN (SELECT sender, sum(attempts) AS turns FROM models WHERE project = ?1 GROUP BY sender) USING (sender)
    LEFT JOIN (SELECT account, score AS public_score FROM board WHERE project = ?1) USING (account)
    ORDER BY turns, attempts, stated DESC, public_score DESC, iif(public_score IS NULL, arrival, -arrival)
    LIMIT 1)"""  # noqa: S608
# These failures may be the model's, so it waits for the others. They may also pass, so it is never given up.
POSTPONING: Final = MACHINE_REASONS | {Reason.SCORE_MISMATCH, Reason.BAD_SCORE}
MAX_LOADED: Final = 2  # competitions whose test set and baseline stay in memory
DOWNLOAD_SECONDS: Final = 300.0
# After a failure, a competition waits for this multiple of the time that it has wasted, while others are scored.
BACKOFF_FACTOR: Final = 10
MIN_BACKOFF_SECONDS: Final = 60.0


class Scorer:
    """Scores one model at a time. Competitions take turns, and those whose claims are open come first."""

    def __init__(self, context: Context, models: Models, evaluate: Evaluate) -> None:
        self._context = context
        self._database = context.database
        self._models = models
        self._evaluate = evaluate
        self._loaded = BoundedDict[ProjectId, tuple[EvaluateRequest, Micro]](MAX_LOADED)

    async def step(self) -> None:
        """Score models until none is left that can be scored now."""
        clock, retry_at = asyncio.get_running_loop().time, dict[ProjectId, float]()
        while not self._context.runtime.stop.is_set() and (
            due := await self._list_due({one for one, time in retry_at.items() if time > clock()})
        ):
            for snapshot in due:
                start = clock()
                try:
                    await self._score_next(snapshot)
                except ZarathustraError as error:
                    backoff = max(MIN_BACKOFF_SECONDS, BACKOFF_FACTOR * (clock() - start))
                    retry_at[snapshot.project_id] = clock() + backoff
                    self._context.runtime.log.warning(
                        "Scoring failed", project_id=snapshot.project_id, error=str(error)
                    )

    async def _list_due(self, failed: set[ProjectId]) -> list[Snapshot]:
        released: list[Snapshot] = []

        async def collect_released(snapshot: Snapshot) -> None:
            is_due = self._models.select(snapshot.project_id, f"{UNSCORED} AND retry_at <= ? LIMIT 1", snapshot.now)
            if snapshot.competition.is_released and is_due:
                released.append(snapshot)

        query = (
            f"SELECT DISTINCT project FROM models JOIN competitions USING (project) WHERE NOT is_closed AND {UNSCORED}"  # noqa: S608
        )
        await self._context.attend({row[0] for row in self._database.read(query)} - failed, collect_released)
        return [one for one in released if one.phase is Phase.CLAIMS] or released

    async def _score_next(self, snapshot: Snapshot) -> None:
        request, baseline_score = await self._load(snapshot)
        await self._unlock(snapshot, request.data)
        for model in self._models.select(snapshot.project_id, NEXT, snapshot.now):
            if registered_at := (await self._context.chain.holdout.fetch_entry(*model.key)).registered_at:
                # In advance, so that a model that crashes the evaluator or the relayer uses its turn too.
                self._models.update(model, attempts=model.attempts + 1, registered_at=registered_at)
                await self._score(snapshot, model, request, baseline_score)
            else:
                late = "the entry was not registered before the deadline"
                self._models.discard(model, problem=NOT_CHOSEN if snapshot.competition.slots else late)

    async def _unlock(self, snapshot: Snapshot, test_set: bytes) -> None:
        """Save the test set's private key. If it has none that fits, the encrypted models' authors must come back."""
        project_id, query = snapshot.project_id, "SELECT public FROM release_keys WHERE project = ? AND private IS NULL"
        if (public := self._database.read_value(query, project_id)) is None:
            return
        if private := find_private_key(test_set, public):
            self._database.write("UPDATE release_keys SET private = ? WHERE project = ?", private, project_id)
            return
        while locked := self._models.select(project_id, f"is_encrypted AND {UNSCORED}"):
            await self._models.discard_all(locked, problem=WRONG_KEY)

    async def _score(self, snapshot: Snapshot, model: Model, request: EvaluateRequest, baseline_score: Micro) -> None:
        try:
            content = await self._open(model, request.architecture)
            scores = await self._run(replace(request, input_hash=model.commitment, challenger=content))
            self._require_agreement(model, scores, baseline_score)
        except Invalid as error:
            self._models.discard(model, problem=error.message)
        except Retry as error:
            if error.reason not in POSTPONING:
                self._models.set_obstacle(model, f"the relayer cannot score it for now: {error.reason.short}")
                raise
            self._models.postpone(await self._context.chain.fetch(model.project), model, error.message)
        else:
            score, gain = scores.challenger_score, scores.gain_lower_bound
            if snapshot.has_prize and gain >= snapshot.params.min_gain:
                self._models.update(model, score=score, gain=gain, obstacle="")
            else:
                self._models.discard(model, score=score, gain=gain)

    async def _open(self, model: Model, architecture: bytes) -> bytes:
        """Return a model's file. An encrypted one now gets the checks that others get on arrival. Raises Invalid."""
        try:
            content, salt = await self._models.read(model)
        except Invalid as error:
            raise Invalid(error.reason, UNREADABLE) from error
        if not model.cid:
            cid = await asyncio.to_thread(compute_cid, content)
            if self._context.digests.commitment(model.project, model.account, cid, salt) != model.commitment:
                raise Invalid(Reason.CID_MISMATCH, UNREADABLE)
            try:
                await asyncio.to_thread(validate_submission, parse_any_architecture(architecture), content)
            except Invalid as error:  # its message may quote the owner's files, and would end up in an e-mail
                raise Invalid(error.reason, f"the model does not fit the project: {error.reason.short}") from error
            self._models.update(model, cid=cid, salt=salt)
        return content

    async def _run(self, request: EvaluateRequest) -> Scores:
        """Score a model. Raises Invalid only if it is at fault on every machine, and Retry for any other failure."""
        seconds = self._context.settings.max_scoring_seconds
        try:
            async with asyncio.timeout(seconds):
                result = await self._evaluate(request)
        except TimeoutError as error:
            raise Retry(Reason.TIMEOUT, f"the model took more than {seconds:g} seconds to score") from error
        except (Invalid, Retry) as error:
            raise Retry(error.reason, f"the relayer's evaluator failed: {error.reason.short}") from error
        if result.code is not Code.VALID:
            failure = Invalid if result.code is Code.INVALID and result.reason not in MACHINE_REASONS else Retry
            raise failure(Reason.BAD_SCORE, f"the model cannot be scored: {result.reason and result.reason.code}")
        return compute_scores(result)

    def _require_agreement(self, model: Model, scores: Scores, baseline_score: Micro) -> None:
        """Raise Retry unless our evaluator gives the baseline exactly the score that the operators certified."""
        if scores.champion_score != baseline_score:
            found = {"project_id": model.project, "ours": scores.champion_score, "operators": baseline_score}
            self._context.runtime.log.error("The evaluator disagrees with the operators", **found)
            del self._loaded[model.project]  # a lagging node may have returned the check without its score
            raise Retry(Reason.SCORE_MISMATCH, "the relayer's evaluator disagrees with the operators on the baseline")

    async def _load(self, snapshot: Snapshot) -> tuple[EvaluateRequest, Micro]:
        """Return a competition's evaluation request without a challenger, and the baseline's certified score."""
        loaded = self._loaded.get(snapshot.project_id)
        if loaded is None:
            try:
                async with asyncio.timeout(DOWNLOAD_SECONDS):
                    loaded = await self._download(snapshot), await self._context.chain.fetch_baseline_score(snapshot)
            except TimeoutError as error:
                raise Retry(Reason.UNAVAILABLE, "the test set or the baseline did not arrive in time") from error
            self._loaded[snapshot.project_id] = loaded
        return loaded

    async def _download(self, snapshot: Snapshot) -> EvaluateRequest:
        architecture, evaluator = await self._context.chain.fetch_definition(snapshot)
        fetch, params, base_cid = self._context.chain.artefacts.fetch, snapshot.params, find_named_cid(architecture)
        return EvaluateRequest(
            input_hash=ZERO32,
            architecture=architecture,
            evaluator=evaluator,
            champion=await fetch(params.parameters_cid, max_bytes=MAX_PARAMETERS_BYTES),
            challenger=b"",
            seed=Seed(ZERO32),  # a competition's score depends neither on the seed nor on `k`
            rounds=params.rounds,
            k=0,
            alpha_ppm=params.alpha_ppm,
            data=await fetch(find_test_set_cid(evaluator, snapshot.competition.data), max_bytes=MAX_DATA_BYTES),
            base=b"" if base_cid is None else await fetch(base_cid, max_bytes=MAX_DATA_BYTES),
            formats=OPT_IN_FORMATS,
        )
