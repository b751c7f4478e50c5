"""Resource limits of the inference engines, and compute cost estimates for the legacy `exact` engine's ops.

Work is measured as in `costs`, with the same formulas for FLOPs, elements and tensors. An op's overhead (its "price")
adds:

    work per sample   element * elements read, written or held
    work per batch    run + step * steps + STORED_WORK * stored elements

Steps are sequential iterations: the offsets of a kernel, or the positions of a sequence. The prices were fitted with
`benchmarks/models/costs.py`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import prod

from zarathustra.core.limits import MAX_DATA_BYTES, MAX_MODEL_BYTES
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.ops.costs import Arguments, Cost, Shape

STORED_WORK = 40  # memory is slow, and each batch reads all weights


@dataclass(frozen=True)
class OpPrice:
    """An op's compute overhead on the `exact` engine, on top of its FLOPs: per element, per batch and per step."""

    element: int
    run: int
    step: int = 0

    def compute_work(self, cost: Cost, inputs: Sequence[Shape]) -> int:
        """Estimate the op's compute cost per sample, in FLOP equivalents, given the shapes of its inputs."""
        return cost.flops + self.element * (sum(map(prod, inputs)) + prod(cost.shape) + cost.workspace)

    def compute_batch_work(self, cost: Cost, arguments: Arguments) -> int:
        """Estimate the op's fixed compute cost per batch, which is added to the cost of the samples."""
        kernel = arguments.get("kernel_size")
        steps = kernel ** (len(cost.shape) - 1) if isinstance(kernel, int) else cost.shape[0]
        return self.run + self.step * steps + STORED_WORK * sum(prod(spec.shape) for spec in cost.tensors)


MOVE = OpPrice(element=64, run=1_500_000)
FUNCTION = OpPrice(element=192, run=2_500_000)
SUM = OpPrice(element=256, run=3_000_000)  # its terms are first rounded to a grid
ROW_FUNCTION = OpPrice(element=512, run=5_000_000)
SCAN = OpPrice(element=256, run=10_000_000)
ATTENTION = OpPrice(element=300, run=10_000_000)
CONVOLUTION = OpPrice(element=128, run=3_000_000, step=100_000)
TRANSPOSED = OpPrice(element=128, run=3_000_000, step=250_000)
POOL = OpPrice(element=96, run=2_500_000, step=120_000)
RECURRENCE = OpPrice(element=128, run=3_000_000, step=6_000_000)


@dataclass(frozen=True)
class ScorePrice:
    """An inference engine's resource limits, and its cost estimates for sampling, metrics and loading data.

    The limits bound what an untrusted file can cost an operator before it earns a fee.
    """

    runs: int  # model runs per round
    drawn: int  # work to generate an element, and for each target operation on it
    scored: int  # work for the metric, per output element
    loaded: int  # work to validate one value of the data set
    dealt: int  # work to shuffle one row, when sampling without replacement
    sent: int  # work to send one byte of the data set to a Python evaluator
    max_work: int
    max_sample_flops: int
    max_sample_activations: int  # elements, sum of all nodes
    read: int = 512  # like `scored`, for lazily computed logits
    max_parameters: int = 50_000_000
    max_base_bytes: int = MAX_DATA_BYTES
    max_live_elements: int = 2**22  # per sample, in memory at once
    max_nodes: int = 512
    max_resident_elements: int = 0  # only the float32 engine counts them


# Five minutes on a core that multiplies matrices at 40 GFLOP/s.
EXACT_PRICE = ScorePrice(
    runs=1,
    drawn=1_024,
    scored=2_048,
    loaded=256,
    dealt=8_192,
    sent=192,
    max_work=12_000_000_000_000,
    max_sample_flops=50_000_000_000,
    max_sample_activations=64_000_000,
)

# Twenty minutes on such a core, for large models that operators must opt in to.
LARGE_PRICE = replace(
    EXACT_PRICE,
    max_work=48_000_000_000_000,
    max_sample_flops=1_000_000_000_000,
    max_sample_activations=2_000_000_000,
    max_parameters=5 * 2**24,  # at 14 bytes each, these fit in a worker's memory with everything else
    max_base_bytes=STANDARD_MODEL_BYTES,
    max_live_elements=2**25,
)

# The same time budgets for the float32 engine, whose op costs are in `float32_prices`.
FLOAT32_PRICE = replace(
    EXACT_PRICE,
    read=32,
    max_sample_flops=100_000_000_000,
    max_sample_activations=128_000_000,
    max_base_bytes=STANDARD_MODEL_BYTES,
    max_live_elements=2**23,
    max_resident_elements=100_000_000,
)
FLOAT32_LARGE_PRICE = replace(
    LARGE_PRICE,
    read=FLOAT32_PRICE.read,
    max_parameters=150_000_000,
    max_base_bytes=MAX_MODEL_BYTES,
    max_nodes=1024,
    max_resident_elements=200_000_000,
)

# The `cpu` and `cuda` engines, whose op costs are in `costs`.
# The budget is five minutes on a core that multiplies matrices at 14 GFLOP/s, the speed with pinned kernels. The second
# run is the stability check. Rows are sampled with replacement, so there is no shuffling cost.
PINNED_PRICE = ScorePrice(
    runs=2,
    drawn=512,
    scored=2_048,
    loaded=256,
    dealt=0,
    sent=64,
    max_work=4_000_000_000_000,
    max_sample_flops=5_000_000_000,
    max_sample_activations=16_000_000,
)
