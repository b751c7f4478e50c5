"""Runs a Python evaluator without a sandbox. It can do anything that the user can, so callers need their consent."""

import asyncio
import json
import os
import sys
import threading
from asyncio.subprocess import PIPE, Process
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.sandbox.process import PACKAGE_ROOT, Link
from zarathustra.scoring.metrics import Round
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.conversation import ENDED, CallModel, Conversation, PipedModel
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES, RoundJob
from zarathustra.scoring.owner_code.packed import trusted_child
from zarathustra.scoring.owner_code.packed.trusted_child import WITH_SCIPY, ImportReport
from zarathustra.scoring.owner_code.runner import OwnerCode
from zarathustra.scoring.worker_environment import ONE_THREAD

# The child gets no other variable of the user's, because one may hold a secret.
_INHERITED: Final = ("PYTHONPATH", "LD_LIBRARY_PATH", "HOME", "SYSTEMROOT")


class TrustedCode(OwnerCode):
    """Runs the rounds of an evaluator in a thread, or in a child process if it has packages.

    Packed libraries would change the user's own process. For example, a packed `typing_extensions` patches `typing`,
    after which torch cannot be imported. `report` tells what the packed code has imported, or failed to import.
    """

    def __init__(self, *, has_solvers: bool) -> None:
        super().__init__()
        self._has_solvers = has_solvers
        self._child: tuple[Process, Link] | None = None
        self.report = ImportReport([])

    async def stop(self) -> None:
        child, self._child = self._child, None
        if child is not None:
            process, link = child
            link.close()
            if process.returncode is None:
                process.kill()
            await process.wait()

    async def run_round(
        self, job: RoundJob, model: CallModel | PipedModel, *, model_seconds: float = 0.0
    ) -> tuple[Round, Micro]:
        if isinstance(model, PipedModel):
            raise TypeError("only a sandboxed evaluator has pipes to a worker")
        conversation = Conversation(job)
        if job.has_packages:
            await self._hold_with_child(conversation, model, job.package_format)
            return conversation.conclude(0)

        is_over = threading.Event()

        async def forward(call: bytes) -> bytes:
            if is_over.is_set():  # a cancelled round ends at its next call, because a thread cannot be stopped
                raise asyncio.CancelledError
            return await conversation.forward_model_call(call, model)

        def respond() -> bytes:
            with program.restoring_process(), asyncio.Runner() as runner:
                return program.respond(job, lambda call: runner.run(forward(call)))

        try:
            return conversation.read_result(await asyncio.to_thread(respond))
        finally:
            is_over.set()

    async def _hold_with_child(self, conversation: Conversation, model: CallModel, package_format: str) -> None:
        self._child = self._child or await self._start_child(package_format)
        link, has_ended = self._child[1], False
        try:
            await conversation.begin(link)
            await conversation.hold(link, model)
            self.report = ImportReport(**json.loads(await link.read_answer(max_bytes=MAX_MESSAGE_BYTES)))
            has_ended = True
        except ENDED as error:
            raise Invalid(Reason.CRASH, "the evaluator exited without a result") from error
        finally:
            if not has_ended:
                await self.stop()

    async def _start_child(self, package_format: str) -> tuple[Process, Link]:
        inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        options = [WITH_SCIPY] if self._has_solvers else []
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", trusted_child.__name__, package_format, *options,
            env={**inherited, **ONE_THREAD, "PYTHONHASHSEED": "0"},
            cwd=PACKAGE_ROOT,
            stdin=PIPE,
            stdout=PIPE,
        )  # fmt: skip
        return process, Link((process.stdout, process.stdin))  # type: ignore[arg-type]
