"""What luck and real gains win against an owner's module: `python -m benchmarks.competitions.module_luck FOLDER`

The baseline is an MLP that was trained on 7,000 images of Fashion-MNIST, at half their size. Honest entries had more
images. A bot enters 1,000 copies of the baseline with noisy weights, and gets the amount of noise that paid most. Test
sets are drawn from 32,000 other images, so they overlap. The product derives the terms from the first test set of each
size, and computes each winner's proven gain.

  smallest   the gain that the owner is told can win
  bot        the mean share of the prize that the bot earns without rivals
  no margin  the same if any proven gain won
  unproven   the same with `proven=False`
  +0.01      how often the honest entry with this true gain is paid

FOLDER has the data set's files (Zalando Research, MIT licence), as in Debian's package dataset-fashion-mnist.
"""

import argparse
import gzip
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import numpy as np
import torch
from torch import Tensor, nn

import zarathustra
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.formats.evaluators.holdout import BLOCKS, split_blocks
from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.holdout import compute_lower_bound, compute_pseudo_values
from zarathustra.scoring.metrics import MICRO
from zarathustra.sdk.projects.prize_and_bond import GuaranteedPrize
from zarathustra.starter_kit.prize import ANY_GAIN

METRICS: Final = ("log-loss", "accuracy")
TEST_ROWS: Final = (600, 3_000, 10_000)
BASELINE_ROWS: Final = 7_000
HONEST_ROWS: Final = (9_000, 14_000, 28_000)
NOISES: Final = (0.003, 0.01, 0.02, 0.05)  # relative to each weight
COPIES: Final = 1_000
DRAWS: Final = 100
EPOCHS: Final = 30
QUANTILE: Final = 3.375  # of Student's t, with which the bot picks its best copy


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    images, labels = load_images(parser.parse_args().folder)
    baseline, *honest = (train(images[:rows], labels[:rows]) for rows in (BASELINE_ROWS, *HONEST_ROWS))
    public = images[:BASELINE_ROWS], labels[:BASELINE_ROWS]
    pool = images[max(HONEST_ROWS) :], labels[max(HONEST_ROWS) :]
    drafts = {(metric, rows): create(baseline, public, pool, metric, rows) for metric in METRICS for rows in TEST_ROWS}

    bots = defaultdict(list)
    for noise in NOISES:
        gains = compute_gains(baseline, [add_noise(baseline, noise) for _ in range(COPIES)], *pool)
        for (metric, rows), draft in drafts.items():
            bots[metric, rows].append(run_competitions(draft, gains[metric]).mean(axis=0))
    gains = compute_gains(baseline, [model.state_dict() for model in honest], *pool)
    for (metric, rows), draft in drafts.items():
        smallest = draft.measure.format_gain(draft.provable_gain + draft.prize.min_gain)
        bot, no_margin, unproven = np.max(bots[metric, rows], axis=0)
        print(f"{metric}, {rows:,} rows ({draft.measure.test_rows:,} hidden): smallest {smallest}")
        print(f"  bot {bot:.1%}, no margin {no_margin:.1%}, unproven {unproven:.1%}")
        for entry in gains[metric].T:
            print(f"  {entry.mean():+.4f}: {np.mean(run_competitions(draft, entry[:, None])[:, 0] > 0):.0%}")


def load_images(folder: Path) -> tuple[Tensor, Tensor]:
    def read(name: str, header: int) -> Tensor:
        return torch.tensor(np.frombuffer(gzip.decompress((folder / name).read_bytes()), np.uint8, offset=header))

    images = read("train-images-idx3-ubyte.gz", 16).view(-1, 28, 28) / 255
    return nn.functional.avg_pool2d(images, 2).flatten(1), read("train-labels-idx1-ubyte.gz", 8).long()


def train(images: Tensor, labels: Tensor) -> nn.Module:
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(images.shape[1], 48), nn.ReLU(), nn.Linear(48, 10))
    optimizer = torch.optim.AdamW(model.parameters(), 0.01, weight_decay=0.05)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, EPOCHS)
    for _ in range(EPOCHS):
        for batch in torch.split(torch.randperm(len(images)), 128):
            optimizer.zero_grad()
            torch.autograd.backward(nn.functional.cross_entropy(model(images[batch]), labels[batch]))
            optimizer.step()
        schedule.step()
    return model


def create(model: nn.Module, public: Sequence[Tensor], pool: Sequence[Tensor], metric: str, rows: int) -> Draft:
    test = tuple(column[:rows] for column in pool)
    with TemporaryDirectory() as scratch:
        folder = Path(scratch, "clothes")
        return zarathustra.create_module_competition(
            folder, public, test=test, module=model, metric=metric, deadline="1d"
        )


def add_noise(model: nn.Module, noise: float) -> dict[str, Tensor]:
    return {name: weight * (1 + noise * torch.randn_like(weight)) for name, weight in model.state_dict().items()}


@torch.no_grad()
def compute_gains(
    baseline: nn.Module, entries: Sequence[Mapping[str, Tensor]], images: Tensor, labels: Tensor
) -> dict[str, Array]:
    """Return each entry's gain on each image as images × entries, by metric."""

    def compute_losses(weights: Mapping[str, Tensor]) -> Tensor:
        logits = torch.func.functional_call(baseline, dict(weights), images)
        return torch.stack([nn.functional.cross_entropy(logits, labels, reduction="none"), logits.argmax(1) != labels])

    own = compute_losses(baseline.state_dict())
    gains = torch.stack([own - compute_losses(entry) for entry in entries], dim=2)
    return dict(zip(METRICS, gains.numpy(), strict=True))


def run_competitions(draft: Draft, gains: Array) -> Array:
    """Return the best entry's share of the prize on each test set: as published, without a margin, and unproven."""
    prize, rows, shares = draft.prize, draft.validation.rows, []
    assert isinstance(prize, GuaranteedPrize)
    for seed in range(DRAWS):
        hidden = gains[np.random.default_rng(seed).choice(len(gains), rows, replace=False)]
        blocks = np.array([hidden[block].mean(axis=0) for block in split_blocks(rows)])
        best = np.argmax(blocks.mean(axis=0) - QUANTILE * blocks.std(axis=0, ddof=1) / BLOCKS**0.5)
        zeros, losses = np.zeros((rows, 1)), -hidden[:, [best]].astype(float)
        proven = compute_lower_bound(*(compute_pseudo_values("mean", values, zeros) for values in (zeros, losses)))
        plain = round(MICRO * float(hidden.mean(axis=0).max()))
        without_margin = replace(prize, min_gain=ANY_GAIN)
        rewards = prize.compute_reward(proven), without_margin.compute_reward(proven), prize.compute_reward(plain)
        shares.append([reward / prize.amount for reward in rewards])
    return np.array(shares)


if __name__ == "__main__":
    main()
