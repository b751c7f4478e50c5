"""Defaults for a new project: a model's size, and the time and the fee that operators get for an evaluation."""

from math import ceil
from typing import Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.core.formatting.amounts import WEI_PER_ETHER
from zarathustra.core.types import Wei
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.open_architecture import is_open_architecture, parse_any_architecture  # noqa: TID251
from zarathustra.formats.work import Effort, compute_work

MIN_ATTEMPT_BLOCKS: Final = 30
MAX_ATTEMPT_BLOCKS: Final = 1_990  # four attempts must fit into a task
# An attempt scores two models, twice in sequence. This rate allows for a busy core that runs at a tenth of the speed
# that the cost estimates assume.
ATTEMPT_WORK_PER_SECOND: Final = WORK_PER_SECOND // (2 * 2 * 10)
FEE: Final = Wei(WEI_PER_ETHER // 20)
WORK_PER_FEE: Final = 1_000_000_000_000  # 25 seconds on one core
# The size limit of models for sentences and photos. It fits MiniLM-L6 (86 MiB) and ConvNeXt-tiny (106 MiB).
PRETRAINED_BYTES: Final = 128 * 2**20


def count_attempt_blocks(
    architecture: bytes, *, samples: int, rounds: int, block_seconds: float = ETHEREUM_BLOCK_SECONDS
) -> int:
    """Return how many blocks to allow for one evaluation (`attempt_blocks`), so that even slow operators finish."""
    return count_blocks_for_work(compute_scoring_work(architecture, samples=samples, rounds=rounds), block_seconds)


def count_blocks_for_work(work: int, block_seconds: float) -> int:
    """Return `attempt_blocks` for an evaluation in which one model takes this much work."""
    return min(
        MIN_ATTEMPT_BLOCKS + 10 * (ceil(work / ATTEMPT_WORK_PER_SECOND / block_seconds) // 10), MAX_ATTEMPT_BLOCKS
    )


def choose_fee(architecture: bytes, *, samples: int, rounds: int, is_competition: bool = False) -> Wei:
    """Return the default fee per evaluation. For a continuous open project, it grows with the compute limit.

    A competition has only a few evaluations, and FEE is more than the largest one costs at the rate of `compute_fee`.
    """
    if is_competition or not is_open_architecture(architecture):
        return FEE
    return Wei(FEE * ceil(compute_scoring_work(architecture, samples=samples, rounds=rounds) / WORK_PER_FEE))


def compute_scoring_work(architecture: bytes, *, samples: int, rounds: int) -> int:
    """Return the estimated compute for scoring one model. For an open architecture, it assumes the compute limit."""
    parsed = parse_any_architecture(architecture)
    return compute_work(parsed, Effort(samples, rounds, has_lazy_logits=parsed.has_lazy_logits))
