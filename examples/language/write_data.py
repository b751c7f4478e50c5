"""Writes the project's text with one token per byte. It consists of sums in words, such as "two and three is five."

      python examples/language/write_data.py examples/language

It prints the file's CID for `evaluator.json`. The text is generated from a seed, so it has no copyright holder, and
other seeds give unlimited training data.
"""

import argparse
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.store.unixfs import compute_cid

ROWS, LENGTH = 4096, 64
LARGEST = 49  # the largest operand
UNITS = (
    *("zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"),
    *("thirteen", "fourteen", "fifteen", "sixteen", "seventeen", "eighteen", "nineteen"),
)
TENS = ("twenty", "thirty", "forty", "fifty", "sixty", "seventy", "eighty", "ninety")


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the data set of the sums.")
    parser.add_argument("folder", type=Path, help="the project's folder")
    data = build_data()
    (parser.parse_args().folder / "data.safetensors").write_bytes(data)
    print(compute_cid(data))


def build_data() -> bytes:
    """Return the data set: a stream of ROWS × LENGTH tokens, plus one as the last target."""
    return save({"text": write_sums(ROWS * LENGTH + 1, seed=1)})


def write_sums(length: int, *, seed: int) -> NDArray[np.uint8]:
    """Generate `length` bytes of text."""
    random = np.random.Generator(np.random.Philox(seed))
    pairs = (random.random((length // 10, 2)) * (LARGEST + 1)).astype(int).tolist()
    text = "".join(f"{name(one)} and {name(other)} is {name(one + other)}.\n" for one, other in pairs)
    return np.frombuffer(text.encode(), np.uint8)[:length]


def name(number: int) -> str:
    if number < len(UNITS):
        return UNITS[number]
    tens, unit = divmod(number, 10)
    return TENS[tens - 2] + (f"-{UNITS[unit]}" if unit else "")


if __name__ == "__main__":
    main()
