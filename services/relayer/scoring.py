"""Scores entrants' models on the released test set, in the relayer's own evaluator service."""

import asyncio
from dataclasses import replace
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.models import Model, Models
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
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.report import compute_scores
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.operator.assessment import Evaluate
from zarathustra.wire.evaluator import EvaluateRequest

UNSCORED: Final = "gain IS NULL AND problem = ''"
# Keys and stated gains cost nothing, so IP addresses take turns. Within a round, the highest stated gain comes first.
# A model that was left early states none, so its public score stands in.
NEXT: Final = f"""commitment = (
    SELECT commitment FROM (
        SELECT *, rowid AS arrival, sum(attempts) OVER (PARTITION BY sender) AS turns FROM models WHERE project = ?1
    ) LEFT JOIN (SELECT account, score AS public_score FROM board WHERE project = ?1) USING (account)
    WHERE {UNSCORED} ORDER BY turns, attempts, min_gain DESC, public_score DESC, arrival LIMIT 1)"""  # noqa: S608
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
            if snapshot.competition.is_released:
                released.append(snapshot)

        query = (
            f"SELECT DISTINCT project FROM models JOIN competitions USING (project) WHERE NOT is_closed AND {UNSCORED}"  # noqa: S608
        )
        await self._context.attend({row[0] for row in self._database.read(query)} - failed, collect_released)
        return [one for one in released if one.phase is Phase.CLAIMS] or released

    async def _score_next(self, snapshot: Snapshot) -> None:
        (model,) = self._models.select(snapshot.project_id, NEXT)
        entry = await self._context.chain.holdout.fetch_entry(model.project, model.account, model.commitment)
        if not entry.registered_at:
            self._discard(model, "the entry was not registered before the deadline")
            return
        request, baseline_score = await self._load(snapshot)
        self._database.write(  # in advance, so that a model that crashes the evaluator or the relayer uses its turn too
            "UPDATE models SET attempts = attempts + 1 WHERE project = ? AND commitment = ?",
            *(model.project, model.commitment),
        )
        try:
            scores = await self._run(request, model)
            self._require_agreement(model, scores, baseline_score)
        except Invalid as error:
            self._discard(model, error.message)
            return
        with self._database.transaction():
            self._database.write(
                "UPDATE models SET registered_at = ?, score = ?, gain = ? WHERE project = ? AND commitment = ?",
                *(
                    entry.registered_at,
                    scores.challenger_score,
                    scores.gain_lower_bound,
                    model.project,
                    model.commitment,
                ),
            )
            if scores.gain_lower_bound < snapshot.params.min_gain:
                self._database.delete_files(model.project, model.file_name)

    def _discard(self, model: Model, problem: str) -> None:
        with self._database.transaction():
            self._models.set_problem(model, problem)
            self._database.delete_files(model.project, model.file_name)

    async def _run(self, request: EvaluateRequest, model: Model) -> Scores:
        """Score a model. Raises Invalid if operators might not confirm the result, and Retry if the service is down."""
        content, seconds = (
            self._database.read_file(model.project, model.file_name),
            self._context.settings.max_scoring_seconds,
        )
        try:
            async with asyncio.timeout(seconds):
                result = await self._evaluate(replace(request, input_hash=model.commitment, challenger=content))
        except TimeoutError as error:
            raise Invalid(Reason.TIMEOUT, f"the model takes more than {seconds:g} seconds to score") from error
        except Retry as error:
            if error.reason not in MACHINE_REASONS:
                raise
            raise Invalid(error.reason, f"the model exceeds the relayer's machine: {error.reason.short}") from error
        if result.code is not Code.VALID:
            raise Invalid(Reason.BAD_SCORE, f"the model cannot be scored: {result.reason and result.reason.code}")
        return compute_scores(result)

    def _require_agreement(self, model: Model, scores: Scores, baseline_score: Micro) -> None:
        """Raise Invalid unless our evaluator gives the baseline exactly the score that the operators certified."""
        if scores.champion_score != baseline_score:
            found = {"project_id": model.project, "ours": scores.champion_score, "operators": baseline_score}
            self._context.runtime.log.error("The evaluator disagrees with the operators", **found)
            raise Invalid(Reason.SCORE_MISMATCH, "the relayer's evaluator disagrees with the operators on the baseline")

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
