"""Writes the project's data set: NumPy arrays with one sample per row, saved as safetensors.

      python examples/digits/write_data.py examples/digits

It prints the file's CID for `evaluator.json`. The images are scikit-learn's 1,797 handwritten digits of 8 × 8 pixels.
"""

import argparse
from pathlib import Path

import numpy as np
from sklearn.datasets import load_digits

from zarathustra import encode_data_set
from zarathustra.store.unixfs import compute_cid

BRIGHTEST = 16


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the data set of the digits.")
    parser.add_argument("folder", type=Path, help="the project's folder")
    data = build_data()
    (parser.parse_args().folder / "data.safetensors").write_bytes(data)
    print(compute_cid(data))


def build_data() -> bytes:
    """Return the data set: single-channel images scaled to 0…1, and their labels."""
    digits = load_digits()
    images = (digits.images / BRIGHTEST).astype(np.float16)
    return encode_data_set({"image": images[:, np.newaxis], "digit": digits.target.astype(np.uint8)})


if __name__ == "__main__":
    main()
