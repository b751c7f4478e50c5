"""Chooses the hidden chats and those for dry runs, within a network's budget of work, and stores them as tensors."""

from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from math import ceil
from typing import Final

import numpy as np

from zarathustra.authoring.module_competitions.chats.rows import Chat, refuse
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.minimums import Minimums
from zarathustra.files.arrays import EVALUATOR_9_DATA, encode_arrays
from zarathustra.formats.chat_rows import compute_chat_work, find_max_length
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.language_model import MASK, TOKENS, PinnedModel
from zarathustra.runtime.network_file import TFLOP

WEIGHT: Final = "counted_tokens"
MAX_VALIDATION_ROWS: Final = 128  # a dry run scores them twice, on the entrant's machine
TRAINING_ROWS_PER_VALIDATION_ROW: Final = 10
MAX_PADDED_TOKENS: Final = MAX_DATA_BYTES // 6  # an id and its mask take five bytes, and the rest is for the weights


@dataclass(frozen=True)
class Selection:
    """The parts of a competition's chats. `unused` test rows did not fit the budget, and stay private."""

    training: Sequence[Chat]
    validation: Sequence[Chat]
    hidden: Sequence[Chat]
    unused: int
    findings: Sequence[Finding]

    @property
    def max_length(self) -> int:
        return max(len(chat.tokens) for chat in (*self.validation, *self.hidden))

    def compute_work(self, model: PinnedModel) -> int:
        """Return the work for one adapter. Operators also score the baseline once on the validation chats."""
        return max(_sum_work(model, chats) for chats in (self.validation, self.hidden))


def select_chats(
    training: Sequence[Chat],
    validation: Sequence[Chat] | None,
    test: Sequence[Chat],
    model: PinnedModel,
    minimums: Minimums,
) -> Selection:
    """Return the largest random test within `model.max_work`. Raises Invalid if a part would be too small."""
    _require_rows("`data` has", training, minimums.training_rows)
    _require_short(model, [*test, *(validation or ())])
    new, findings = _drop_known(test, [*training, *(validation or ())])
    _require_rows(
        "`test` has" if len(new) == len(test) else "without its repeats, `test` has", new, minimums.hidden_rows
    )
    shuffled = _shuffle(new)
    hidden = _fit(model, shuffled)
    if len(hidden) < minimums.hidden_rows:
        raise _describe_small_budget(model, shuffled[: minimums.hidden_rows], len(hidden))

    if validation is None:  # they are left out of the training rows, so that a dry run shows overfitting
        limit = find_max_length(model)
        count = max(BLOCKS, len(training) // TRAINING_ROWS_PER_VALIDATION_ROW)
        validation = [chat for chat in _shuffle(training) if len(chat.tokens) <= limit][:count]
        validation = _fit(model, validation[:MAX_VALIDATION_ROWS])
        held_out = {chat.digest for chat in validation}
        training = [chat for chat in training if chat.digest not in held_out]
        _require_rows("without the validation rows and their repeats, `data` has", training, 1)
    else:
        validation = _fit(model, _shuffle(validation)[:MAX_VALIDATION_ROWS])
    _require_rows("the validation rows within the network's budget are", validation, BLOCKS)
    # Both files are padded to the longest chat of either.
    hidden = hidden[: MAX_PADDED_TOKENS // max(len(chat.tokens) for chat in (*validation, *hidden))]
    _require_rows("padded to the longest chat, a test set can hold", hidden, minimums.hidden_rows)
    return Selection(training, validation, hidden, len(new) - len(hidden), findings)


def encode_chats(chats: Sequence[Chat], max_length: int) -> DataFile:
    """Return the data file that `formats.chat_rows` describes."""
    tokens, masks = np.zeros((len(chats), max_length), np.int32), np.zeros((len(chats), max_length), np.uint8)
    for row, chat in enumerate(chats):
        tokens[row, : len(chat.tokens)], masks[row, : len(chat.mask)] = chat.tokens, chat.mask
    arrays = {TOKENS: tokens, MASK: masks, WEIGHT: masks.sum(axis=1, dtype=np.int32)}
    return DataFile(encode_arrays(arrays, EVALUATOR_9_DATA), len(chats))


def _require_rows(subject: str, chats: Sequence[Chat], needed: int) -> None:
    if len(chats) < needed:
        raise refuse(f"{subject} {len(chats):,} chats, and this competition needs {needed:,}")


def _require_short(model: PinnedModel, chats: Sequence[Chat]) -> None:
    limit = find_max_length(model)
    if long := [chat for chat in chats if len(chat.tokens) > limit]:
        why = f"{long[0].place} has {len(long[0].tokens):,} tokens, and operators take {limit:,} on this base"
        raise refuse(f"{why}. Shorten or remove the chats that are too long, {len(long):,} in all")


def _drop_known(test: Sequence[Chat], public: Sequence[Chat]) -> tuple[list[Chat], list[Finding]]:
    """Leave out the test rows that are public, which a model could memorize, or that would count twice."""
    known = {chat.digest for chat in public}
    new = list({chat.digest: chat for chat in test if chat.digest not in known}.values())
    if len(new) == len(test):
        return new, []
    message = f"{len(test) - len(new):,} test chats repeat a public chat or another test chat, and are left out."
    return new, [Finding(Rule.DUPLICATE_ROWS, message)]


def _shuffle(chats: Sequence[Chat]) -> list[Chat]:
    """Shuffle by a key from all chats, so that a repeated run writes the same files, and entrants cannot predict it."""
    key = sha256(b"".join(chat.digest for chat in chats)).digest()
    return sorted(chats, key=lambda chat: sha256(key + chat.digest).digest())


def _fit(model: PinnedModel, chats: Sequence[Chat]) -> Sequence[Chat]:
    """Return the first chats that the budget allows. Skipping only long ones would bias the test."""
    work = 0
    for count, chat in enumerate(chats):
        work += compute_chat_work(model, chat.mask)
        if work > model.max_work:
            return chats[:count]
    return chats


def _sum_work(model: PinnedModel, chats: Sequence[Chat]) -> int:
    return sum(compute_chat_work(model, chat.mask) for chat in chats)


def _describe_small_budget(model: PinnedModel, needed: Sequence[Chat], fitting: int) -> Invalid:
    allowed = f"the network's {model.max_work // TFLOP:,} TFLOP allow only {fitting:,} of these chats on this base"
    tflop = ceil(_sum_work(model, needed) / TFLOP)
    cure = f"Use shorter chats or a smaller base, or ask its administrator to raise `max_tflop` to {tflop:,}"
    why = f"this competition needs {len(needed):,} hidden chats, but {allowed}"
    return Invalid(Reason.TOO_EXPENSIVE, f"{why}. {cure}").with_own_remedy()
