"""Scoring cost estimates and limits for the `cpu` and `cuda` engines. The costs of their ops are in `costs`."""

from zarathustra.formats.ops.prices import ScorePrice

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
