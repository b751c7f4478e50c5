"""Remembers which Python evaluators the user has chosen to run, so that a later command may do the same."""

from enum import Enum
from hashlib import sha256

from zarathustra.system.config_folder import read_record, save_record


class Consent(Enum):
    """A way in which the user has run an evaluator on this machine. It applies to that exact source only."""

    OWN = "evaluators/own"  # by creating its project; `check` and `publish` may run it without a sandbox

    def record(self, evaluator: bytes) -> None:
        if not self.is_given(evaluator):
            save_record(self.value, sha256(evaluator).hexdigest())

    def is_given(self, evaluator: bytes) -> bool:
        return read_record(self.value, sha256(evaluator).hexdigest()) is not None
