"""Runs each round of a Python evaluator in a sandboxed child process, and connects it to the model."""

import asyncio
import platform
import sys
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from importlib.util import find_spec
from typing import Self

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.evaluator import DEALING
from zarathustra.formats.python_evaluator import MAX_CALLS, PythonEvaluator
from zarathustra.formats.versions import EVALUATOR_13
from zarathustra.sandbox.process import Child, SandboxedProcess, start_sandboxed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.metrics import NANO, Round, build_failed_round, join_rounds, validate_stability
from zarathustra.scoring.owner_code.conversation import ENDED, CallModel, Conversation, PipedModel
from zarathustra.scoring.owner_code.messages import (
    COMPILED_PREFIX,
    OTHER_TOKENS,
    OUTPUT_PREFIX,
    WITH_PACKAGES,
    Deal,
    Purpose,
    RoundJob,
)
from zarathustra.scoring.worker_environment import PINS
from zarathustra.telemetry.status_line import report_rounds

ZYGOTE_MODULE = "zarathustra.scoring.owner_code.zygote"
SOLVER_MODULE = "zarathustra.scoring.owner_code.solver_zygote"  # also preloads SciPy
ENVIRONMENT: Mapping[str, str] = {
    **PINS,
    "OPENBLAS_CORETYPE": "ARMV8" if platform.machine() == "aarch64" else "Nehalem",  # numpy's matrix products
    "PYTHONHASHSEED": "0",  # makes the iteration order of string sets deterministic
}
ROUND_SECONDS = 10.0  # wall-clock limit for one round, including the model's time
CALL_SECONDS = 0.05  # extra time for each call that the evaluator declares beyond the default number
MAX_COMPILED_EVALUATORS = 8  # bounds the cache, because anyone can publish a project

# Memory depends on the machine, and a slice's sample budget on how the rounds are sliced.
UNSKIPPABLE_REASONS = frozenset({Reason.MEMORY, Reason.TOO_EXPENSIVE})

ResetBudget = Callable[[], Awaitable[object]]  # replaces the worker's budget of samples by that of one round


class OwnerCode:
    """Runs Python evaluators in the sandbox, one round at a time.

    Use it as an async context manager. Not safe for concurrent use.
    """

    def __init__(
        self,
        *,
        module: str = ZYGOTE_MODULE,
        round_seconds: float = ROUND_SECONDS,
        environment: Mapping[str, str] = ENVIRONMENT,
        interpreter: str = sys.executable,
    ) -> None:
        self._interpreter = interpreter
        self._module = module
        self._environment = environment
        self._round_seconds = round_seconds
        self._zygote: SandboxedProcess | None = None
        self._next: Child | None = None  # the next round's child, which starts up while this round runs
        self._bytecode = BoundedDict[bytes, bytes](MAX_COMPILED_EVALUATORS)  # by source

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def start(self) -> SandboxedProcess:
        """Start the zygote (fork server) if it is not running. Raises Retry(SANDBOX_UNAVAILABLE)."""
        if self._zygote is not None and not self._zygote.is_usable:
            await self.stop()
        if self._zygote is None:
            self._zygote, _ = await start_sandboxed(self._module, self._environment, self._interpreter)
        return self._zygote

    async def stop(self) -> None:
        """Kill the fork server and its sandboxed children. Idempotent."""
        if self._next is not None:
            self._next.close()
        zygote, self._zygote, self._next = self._zygote, None, None
        if zygote is not None:
            await zygote.kill()

    async def score(
        self,
        scoring: ScoringJob,
        declared: PythonEvaluator,
        model: CallModel | PipedModel,
        *,
        is_bit_exact: bool = False,
        rounds: range | None = None,
        model_seconds: float = 0.0,
        reset_budget: ResetBudget | None = None,
    ) -> ModelRun:
        """Score a model by running the owner's Python evaluator for each of `rounds` (default: all).

        With `reset_budget`, a champion's round that exceeds its calls or samples is skipped like other failures. It may
        have used up the samples that all rounds share, so each later round gets its own. Pass this only when scoring
        all rounds, or the result would depend on the slices.

        Raises Invalid with the reason if a round fails, Invalid(UNSTABLE) if the stability check fails, and Retry if
        this machine cannot finish a round.
        """
        results: list[Round] = []
        failures: list[Invalid] = []
        overrun: Invalid | None = None
        unskippable = UNSKIPPABLE_REASONS - {Reason.TOO_EXPENSIVE} if reset_budget else UNSKIPPABLE_REASONS
        shift = 0
        numbers = rounds or range(scoring.rounds)
        for number in numbers:
            job = build_round_job(scoring, declared, number, is_bit_exact=is_bit_exact)
            if overrun and reset_budget:
                await reset_budget()
            try:
                official, noisy = await self.run_round(job, model, model_seconds=model_seconds)
            except Invalid as error:
                if not scoring.skips_failed_rounds or error.reason in unskippable:
                    raise
                if error.reason is Reason.TOO_EXPENSIVE:
                    overrun = error
                failures.append(error)
                results.append(build_failed_round(declared.samples if declared.loss_range else 0))
            else:
                results.append(official)
                shift += abs(official.score - noisy)
            report_rounds(len(results), len(numbers))
        if len(failures) == len(results):
            raise overrun or failures[0]  # any other reason would blame the owner, and suspend the project
        validate_stability(shift, len(results))
        if not is_bit_exact or declared.loss_range is None:
            return join_rounds(results, declared.samples)
        return join_rounds(
            results,
            declared.samples,
            largest_loss=round(declared.loss_range * NANO),
            largest_difference=round(declared.difference_range * NANO),
        )

    async def run_round(
        self, job: RoundJob, model: CallModel | PipedModel, *, model_seconds: float = 0.0
    ) -> tuple[Round, Micro]:
        """Run one round of the evaluator in a new child.

        Unless the engine is exact, the child repeats it with noise. `model_seconds` extends the round's time limit.

        Raises Invalid with the reason if the round fails; its `detail` gives the line in the owner's code. Raises Retry
        with one of `MACHINE_REASONS` if this machine cannot finish the round. Exceptions from `model` propagate.
        """
        if job.source not in self._bytecode:
            request = RoundJob(bytes(16), samples=1, loss_range=None, source=job.source, purpose=Purpose.COMPILE_SOURCE)
            self._bytecode[job.source] = await self._compile(request)
        seconds = compute_round_seconds(job.calls, self._round_seconds) + model_seconds
        return await self._run_child(replace(job, source_bytecode=self._bytecode[job.source]), model, seconds)

    async def _compile(self, request: RoundJob) -> bytes:
        """Return the code that a child compiles, which only sandboxed processes may parse.

        That child runs none of the owner's code, so no round can change what a later one gets.
        """
        messages = []

        async def receive(message: bytes) -> bytes:
            messages.append(message.removeprefix(COMPILED_PREFIX))
            return OUTPUT_PREFIX

        await self._run_child(replace(request, calls=1), receive, ROUND_SECONDS)
        return b"".join(messages)

    async def _run_child(self, job: RoundJob, model: CallModel | PipedModel, seconds: float) -> tuple[Round, Micro]:
        zygote = await self.start()
        conversation = Conversation(job)
        has_ended = False
        try:
            async with asyncio.timeout(seconds):
                with self._next or await zygote.fork() as child:
                    await conversation.begin(child)
                    self._next = await zygote.fork()
                    if isinstance(model, PipedModel):
                        await conversation.delegate(child, model)
                    else:
                        await conversation.hold(child, model)
                signal_number = await conversation.end_child(zygote)
            has_ended = True
        except TimeoutError as error:
            raise Retry(Reason.TIMEOUT, "run the evaluator", seconds=seconds) from error
        except ENDED as error:
            raise Retry(Reason.SANDBOX_UNAVAILABLE, "the zygote has ended") from error
        finally:
            if not has_ended:  # killing the zygote kills the child too
                await self.stop()
        return conversation.conclude(signal_number)


class PackedCode(OwnerCode):
    """Runs evaluators of one format with packages. A sandboxed child compiles those once for all rounds."""

    def __init__(self, package_format: str, *, module: str, environment: Mapping[str, str], interpreter: str) -> None:
        environment = {**environment, WITH_PACKAGES: package_format}
        super().__init__(module=module, environment=environment, interpreter=interpreter)
        self._data = self._package_bytecode = b""  # of the last job
        self._libraries = ("tokenizers", "jinja2") if package_format == EVALUATOR_13 else ()

    async def start(self) -> SandboxedProcess:
        if self._zygote is None and not all(map(find_spec, self._libraries)):
            raise Retry(Reason.UNTESTED_LIBRARY, "a test on text needs the extra `language`: install it")
        return await super().start()

    async def run_round(
        self, job: RoundJob, model: CallModel | PipedModel, *, model_seconds: float = 0.0
    ) -> tuple[Round, Micro]:
        if job.data != self._data:
            self._package_bytecode = await self._compile(replace(job, purpose=Purpose.COMPILE_PACKAGES))
            self._data = job.data
        if self._package_bytecode == OTHER_TOKENS:  # no code of the owner's has run, so it cannot be forged
            raise Retry(Reason.UNTESTED_LIBRARY, "this version of `tokenizers` does not give the project's tokens")
        job = replace(job, package_bytecode=self._package_bytecode)
        return await super().run_round(job, model, model_seconds=model_seconds)


def create_runner(
    *,
    has_solvers: bool,
    package_format: str,
    environment: Mapping[str, str] = ENVIRONMENT,
    interpreter: str = sys.executable,
) -> OwnerCode:
    """Return a sandboxed runner whose zygote loads what this kind of evaluator may import."""
    module = SOLVER_MODULE if has_solvers else ZYGOTE_MODULE
    if package_format:
        return PackedCode(package_format, module=module, environment=environment, interpreter=interpreter)
    return OwnerCode(module=module, environment=environment, interpreter=interpreter)


def compute_round_seconds(calls: int, base_seconds: float = ROUND_SECONDS) -> float:
    """Return the wall-clock limit of a round that may make this many calls."""
    return base_seconds + CALL_SECONDS * max(0, calls - MAX_CALLS)


def build_round_job(job: ScoringJob, declared: PythonEvaluator, number: int, *, is_bit_exact: bool = False) -> RoundJob:
    """Build the Python evaluator's job for round `number` of a scoring job."""
    return RoundJob(
        key=sub_seed(job.seed, number)[:16],
        samples=declared.samples,
        loss_range=declared.loss_range,
        source=job.evaluator,
        data=job.data if declared.has_data else b"",
        deal=Deal(sub_seed(job.seed, DEALING)[:16], number, job.rounds) if is_bit_exact else None,
        calls=declared.calls or MAX_CALLS,
        is_extended=declared.is_extended,
        has_goal=declared.has_goal,
    )
