"""Request handler of the sandboxed worker that scores models.

The worker looks up a model's engine, scores all or some rounds, and runs the model for a project owner's Python
evaluator.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import Protocol

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import AnyArchitecture, parse_any_architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.python_evaluator import (
    PythonEvaluator,
    find_token_budget,
    is_python,  # noqa: TID251
    prepare_python,
)
from zarathustra.formats.work import prepare_evaluator
from zarathustra.sandbox.frames import Pipes
from zarathustra.scoring.float32.graph import NonFiniteGraph
from zarathustra.scoring.jobs import (
    MEASURED,
    EngineRequest,
    Join,
    Load,
    Question,
    ScoringJob,
    encode_engine,
    encode_error_response,
    encode_evaluator_settings,
    encode_run,
    read_request,
)
from zarathustra.scoring.language.decoders import open_project_decoder
from zarathustra.scoring.owner_code.answers import Compute, GraphCompute, ModelCallHandler
from zarathustra.scoring.owner_code.call_limits import serve_calls
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler
from zarathustra.scoring.rounds import LoadedModel

MAX_CACHED_ARCHITECTURES = 8  # all of a project's models and tasks share one; parsed values are immutable
SCORING_ERRORS = (Invalid, MemoryError, IndexError, RuntimeError)


class ScoreModel(Protocol):
    """Scores a model on all rounds. Raises Invalid with the reason if it cannot be scored."""

    def __call__(
        self, architecture: Architecture, evaluator: Evaluator, tensors: Tensors, *, seed: Seed, rounds: int
    ) -> ModelRun: ...


@dataclass(frozen=True)
class Engine:
    """The functions that a worker needs from an inference engine.

    `validate` raises Invalid for an architecture that the engine does not support. `explain` maps an exception from
    scoring to a reason code. If the exception might not be the model's fault, `explain` re-raises it, and the worker
    process exits.
    """

    validate: Callable[[Architecture], Architecture]
    score: ScoreModel
    load: Callable[[Architecture, Tensors, Seed], Compute]
    explain: Callable[[Exception], Reason]


@dataclass(frozen=True)
class _PythonModel:
    """A loaded model of a project that uses a Python evaluator. `open_handler` takes the number of rounds."""

    declared: PythonEvaluator
    open_handler: Callable[[int], ModelCallHandler | DecoderCallHandler]


class Dispatcher:
    """Handles the parent's requests in a worker. Keeps a model loaded until a request concerns a different one."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._parse = lru_cache(MAX_CACHED_ARCHITECTURES)(self._parse_architecture)
        self._loaded: LoadedModel | _PythonModel | None = None
        self._skips_failed_rounds = False
        self._asked: ModelCallHandler | DecoderCallHandler | None = None

    def answer(self, read: Callable[[int], bytes]) -> bytes:
        """Read and handle the next request. If scoring fails, the response carries the reason code."""
        question = read_request(read, self._unload)
        try:
            return self._handle_request(question)
        except SCORING_ERRORS as error:
            return encode_error_response(self._engine.explain(error))

    def answer_with_pipes(self, read: Callable[[int], bytes], pipes: Pipes) -> bytes:
        """Serve one round of a Python evaluator, whose model calls arrive on `pipes`."""
        return serve_calls(read, pipes, self.answer_call)

    def answer_call(self, call: bytes) -> bytes:
        """Run the loaded model on a Python evaluator's CALL, and return the OUTPUT or REFUSAL."""
        if self._asked is None:
            return encode_error_response(Reason.CRASH)
        try:
            return self._asked.answer(call)
        except SCORING_ERRORS as error:
            return encode_error_response(self._engine.explain(error))

    def score(self, job: ScoringJob) -> ModelRun:
        """Score a job's model on all rounds. Raises Invalid with the reason if it cannot be scored."""
        if job.skips_failed_rounds:
            model = LoadedModel(*self._parse_job(job), seed=job.seed, rounds=job.rounds)
            return model.score(range(job.rounds), skips_failed_rounds=True)
        return self._engine.score(*self._parse_job(job), seed=job.seed, rounds=job.rounds)

    def _handle_request(self, question: Question) -> bytes:
        match question, self._loaded:
            case EngineRequest(architecture), _:
                return encode_engine(parse_any_architecture(architecture).engine)
            case ScoringJob() as job, _ if is_python(job.evaluator):
                self._loaded = self._load_for_python_evaluator(job)
                return self._set_model_call_budget(self._loaded, job.rounds)
            case ScoringJob() as job, _:
                return encode_run(self.score(job))
            case Load(job), _:
                self._loaded, self._skips_failed_rounds = self._load(job), job.skips_failed_rounds
                return b""
            case range() as rounds, _PythonModel() as python:
                return self._set_model_call_budget(python, len(rounds))
            case range() as rounds, LoadedModel() as model:
                if model.has_blocks:
                    return bytes([MEASURED]) + model.measure(rounds)
                return encode_run(model.score(rounds, skips_failed_rounds=self._skips_failed_rounds))
            case Join(measured), LoadedModel() as model:
                return encode_run(model.join(measured))
        raise Invalid(Reason.CRASH, "no model is loaded")

    def _load(self, job: ScoringJob) -> LoadedModel | _PythonModel:
        if is_python(job.evaluator):
            return self._load_for_python_evaluator(job)
        return LoadedModel(*self._parse_job(job), seed=job.seed, rounds=job.rounds)

    def _parse_architecture(self, raw: bytes) -> AnyArchitecture:
        architecture = parse_any_architecture(raw)
        return self._engine.validate(architecture) if isinstance(architecture, Architecture) else architecture

    def _parse_job(self, job: ScoringJob) -> tuple[Architecture, Evaluator, Tensors]:
        architecture = self._parse(job.architecture)
        evaluator = prepare_evaluator(architecture, job.evaluator, job.data, job.rounds)
        graph, tensors = read_model(architecture, job.parameters, job.base)
        return graph, evaluator, tensors

    def _load_for_python_evaluator(self, job: ScoringJob) -> _PythonModel:
        architecture = self._parse(job.architecture)
        declared = prepare_python(architecture, job.evaluator, job.data, job.rounds)
        if isinstance(architecture, Architecture) and (budget := find_token_budget(job.evaluator, declared)):
            decoder = open_project_decoder(architecture, job.parameters, job.base, max_length=budget.length)
            return _PythonModel(declared, partial(DecoderCallHandler, decoder, decoder.vocabulary, budget))
        graph, tensors = read_model(architecture, job.parameters, job.base)
        if declared.handles_non_finite:  # its format always has the float32 engine
            compute: Compute = GraphCompute(NonFiniteGraph(graph, tensors))
        else:
            compute = self._engine.load(graph, tensors, job.seed)
        samples = declared.max_samples_per_round
        return _PythonModel(declared, lambda rounds: ModelCallHandler(graph, compute, samples=rounds * samples))

    def _set_model_call_budget(self, model: _PythonModel, rounds: int) -> bytes:
        """Set how many samples the owner's Python evaluator may pass to the model in `rounds` rounds.

        Returns the response that tells the parent process to run that evaluator.
        """
        self._asked = model.open_handler(rounds)
        return encode_evaluator_settings(model.declared)

    def _unload(self) -> None:
        self._loaded = self._asked = None


def find_reason(error: Exception) -> Reason:
    """Map an exception from scoring to a reason code. Re-raises unexpected exceptions, which are bugs."""
    match error:
        case Invalid(reason=reason):
            return reason
        case IndexError():  # an Embedding got an index outside its table
            return Reason.OUT_OF_RANGE
        case MemoryError():
            return Reason.MEMORY
    raise error
