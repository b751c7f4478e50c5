"""What a score costs with the engine `cpu` or `cuda`. `costs` has the prices of their ops."""

from zarathustra.formats.ops.prices import ScorePrice

# Five minutes on a core that multiplies matrices at 14 GFLOP/s, as it does with pinned kernels. The second run is the
# guard's, and rows are not dealt.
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
