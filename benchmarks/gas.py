"""Measures the gas of each transaction on the real contracts: `python -m benchmarks.gas`.

It runs on anvil (Prague) and, if geth is installed, on geth under Osaka and under Amsterdam. Each figure is for a whole
transaction with cold storage: base, calldata and execution, less refunds. New slots are storage words that were zero.
"Attestation" is only the execution of a later settlement, without the market, which is comparable with EigenLayer's
figure.

Other networks publish no figures, so the printed ones are derived:

- EigenLayer: only the precompiles and cold storage that its `BLSSignatureChecker` uses for one quorum, so its
  transactions cost more. With 3 of 3 operators, this is less than the precompiles that any BLS12-381 signature check
  needs, whose cost is on the last line.
- Othentic: an estimate for 67 of 100 operators, from the design of its contracts, which store each operator's key.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

from devnet.parts.anvil import Anvil
from devnet.parts.chain import DevelopmentChain
from devnet.parts.geth import Geth, GethError, find_geth
from tests.kit.chain.gas_market import (
    Cost,
    Settled,
    open_market,
    sell_sealed_models,
    settle_project,
)
from zarathustra.core.types import Micro
from zarathustra.telemetry.log import configure_logging

CASES: Final = ((3, 3), (67, 100), (85, 128), (128, 128))  # signers and operators, in the order of growing sets
TOGETHER: Final = 4  # certificates in one transaction

# EigenLayer: a pairing of two pairs and two multiplications on BN254, five words about the quorum, three contracts;
# for each absent operator an addition and two entries of a history, each with the length of its array.
EIGENLAYER_BASE: Final = 113_000 + 2 * 6_000 + 5 * 2_100 + 3 * 2_600
EIGENLAYER_ABSENT: Final = 150 + 4 * 2_100
OTHENTIC: Final = {(67, 100): "1.5 to 2 million"}

# The prices of EIP-2537 for one signature over one message: e(key, H(message)) = e(generator, signature), and H.
BLS12_381_PAIRING: Final = 37_700 + 2 * 32_600
BLS12_381_HASH: Final = 2 * 23_800 + 600  # two maps to the curve, and their sum


async def measure(title: str, chain: DevelopmentChain) -> None:
    """Print both tables for a chain that has just started."""
    single: dict[str, Cost] = {}
    settled: dict[tuple[int, int], Settled] = {}
    async with open_market(chain) as market:
        for signers, operators in CASES:
            if operators > len(market.keys):
                single["registerOperator"] = await market.register(operators)
                single[f"sealOperatorSet, {operators} operators"] = await market.seal()
            settled[signers, operators] = await settle_project(market, signers, single)
        await market.claim(1)  # the first claim fills new slots
        single["claim, 1 settlement"] = await market.claim(2)
        single["claim, 10 settlements"] = await market.claim(12)
        for _ in range(TOGETHER):
            await market.create_project()
        single[f"submitTasks, {TOGETHER} baselines, 85 of 128"] = await market.settle(85, gain=Micro(0))
        single |= await sell_sealed_models(market, 85)

    print(f"\n{title}\n{'transaction':<36} {'gas':>10} {'new slots':>10}")
    for name, cost in single.items():
        print(f"{name:<36} {cost.gas:>10,} {cost.new_slots:>10}")
    print_settlements(settled)


def print_settlements(settled: Mapping[tuple[int, int], Settled]) -> None:
    print(f"\n{'submitTask':<11} {'baseline':>12} {'first IMPROVED':>14} {'later':>12} {'attestation':>12}", end="")
    print("   derived: EigenLayer, Othentic")
    for (signers, operators), costs in settled.items():
        cells = [f"{cost.gas:,} ({cost.new_slots})" for cost in (costs.baseline, costs.first, costs.later)]
        attestation = "–" if costs.attestation is None else f"{costs.attestation:,}"
        eigenlayer = EIGENLAYER_BASE + (operators - signers) * EIGENLAYER_ABSENT
        print(
            f"{f'{signers} of {operators}':<11} {cells[0]:>12} {cells[1]:>14} {cells[2]:>12} {attestation:>12}", end=""
        )
        print(f"   over {eigenlayer:,}, {OTHENTIC.get((signers, operators), '–')}")
    print(
        f"least cost of any check on BLS12-381: {BLS12_381_PAIRING + BLS12_381_HASH:,}"
        f" = pairing {BLS12_381_PAIRING:,} + hash to the curve {BLS12_381_HASH:,}"
    )


def find_chains() -> dict[str, DevelopmentChain]:
    """Return the chains that are installed, by their titles."""
    chains: dict[str, DevelopmentChain] = {"anvil, Prague": Anvil()}
    try:
        find_geth()
    except GethError as error:
        print(f"without geth: {error}")
        return chains
    return chains | {"geth, Osaka": Geth(), "geth, Amsterdam": Geth(amsterdam_time=0)}


async def run() -> None:
    for title, chain in find_chains().items():
        async with chain:
            await measure(title, chain)


def main() -> None:
    configure_logging("benchmark", level="WARNING")
    asyncio.run(run())


if __name__ == "__main__":
    main()
