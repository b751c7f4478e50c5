"""A sandboxed worker set up as in production, including torch, that runs corpus programs instead of models."""

import json
import sys

from tests.kit.sandbox.attacker import QUESTION_HEADER, attack
from zarathustra.legacy.torch_engine import warmup
from zarathustra.legacy.torch_engine.engine import configure_torch, name_engine
from zarathustra.legacy.torch_engine.worker import LIMITS
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import Read, serve_sandboxed


def answer(read: Read) -> bytes:
    program, targets = json.loads(read(*QUESTION_HEADER.unpack(read(QUESTION_HEADER.size))))
    return attack(program, targets).encode()


if __name__ == "__main__":
    isolation.die_with(int(sys.argv[2]))
    configure_torch()
    engine = name_engine(warmup.run_every_op())
    serve_sandboxed(int(sys.argv[1]), int(sys.argv[2]), answer, greeting={"engine": engine}, limits=LIMITS)
