"""Trains a small CNN on handwritten digits, and writes a competition for better weights. Needs scikit-learn.

python examples/handwriting/create.py handwriting
"""

import argparse

import torch
from sklearn.datasets import load_digits
from torch import Tensor, nn

import zarathustra

CLASSES = ["zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
DESCRIPTION = "Read handwritten digits of 8 × 8 pixels. The data are by E. Alpaydin and C. Kaynak, under CC BY 4.0."


class DigitReader(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.features = nn.Sequential(
            nn.Conv2d(1, 16, 3, padding=1), nn.ReLU(), nn.Conv2d(16, 32, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2)
        )
        self.head = nn.Linear(32 * 4 * 4, 10)

    def forward(self, image: Tensor) -> Tensor:
        logits: Tensor = self.head(self.features(image / 16).flatten(1))
        return logits


def load_splits() -> list[dict[str, Tensor]]:
    """Return 797 training, 200 validation and 800 test rows."""
    digits = load_digits()
    images, labels = torch.tensor(digits.images[:, None], dtype=torch.uint8), torch.tensor(digits.target)
    order = torch.randperm(len(labels), generator=torch.Generator().manual_seed(0))
    return [{"image": images[rows], "label": labels[rows]} for rows in torch.split(order, [797, 200, 800])]


def train_baseline(train: dict[str, Tensor]) -> DigitReader:
    """Train for only a moment, so that an entrant's `train.py` can win."""
    torch.manual_seed(0)
    module = DigitReader()
    optimizer = torch.optim.Adam(module.parameters(), lr=3e-3)
    for rows in torch.randint(len(train["label"]), (60, 32)):
        optimizer.zero_grad()
        torch.autograd.backward(nn.functional.cross_entropy(module(train["image"][rows]), train["label"][rows]))
        optimizer.step()
    return module


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the competition's folder.")
    parser.add_argument("folder")
    parser.add_argument("--deadline", default="30d")
    arguments = parser.parse_args()

    train, validation, test = load_splits()
    draft = zarathustra.create_module_competition(
        arguments.folder,
        train,
        validation=validation,
        test=test,
        module=train_baseline(train),
        metric="log-loss",
        classes=CLASSES,
        description=DESCRIPTION,
        prize="1 ETH",
        deadline=arguments.deadline,
    )
    print(draft)


if __name__ == "__main__":
    main()
