"""Creation with hosted training rows, beside a plain loop: `python -m benchmarks.competitions.hosted_rows [ROWS…]`

The photos are noise of 3 × 224 × 224 bytes, generated on demand. There are 200 for validation and 800 for the test, and
the module is a tiny CNN, so that the training rows' cost shows. The peer stacks the same training rows into files of
the same size, and writes each with safetensors under its SHA-256. Each run is a new process on one thread. 50,000
photos need 7.5 GB in the temporary folder. The goal is a peak memory that does not grow with the rows.
"""

import argparse
import re
import subprocess
import sys
import time
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import numpy as np
import torch
from numpy.typing import NDArray
from safetensors.numpy import save
from torch import nn

import zarathustra

CLASSES: Final = 3
FILE_ROWS: Final = 445
SHAPE: Final = (3, 224, 224)


class Photos:
    """Noise in which the class darkens one channel."""

    def __init__(self, first: int, count: int) -> None:
        self.first, self.count = first, count

    def __len__(self) -> int:
        return self.count

    def __getitem__(self, row: int) -> tuple[NDArray[np.uint8], int]:
        noise = np.random.PCG64(self.first + row).random_raw(np.prod(SHAPE) // 8)
        image, label = noise.view(np.uint8).reshape(SHAPE), row % CLASSES
        image[label] //= 2
        return image, label


def create(folder: Path, rows: int) -> None:
    torch.manual_seed(0)
    zarathustra.create_module_competition(
        folder / "photos",
        Photos(0, rows),
        validation=Photos(10**8, 200),
        test=Photos(2 * 10**8, 800),
        module=nn.Sequential(nn.AvgPool2d(32), nn.Flatten(), nn.Linear(147, CLASSES)),
        call=lambda model, x: model(x / 255),
        metric="log-loss",
        deadline="30d",
        hosted_at="https://files.example/photos",
    )


def write_plainly(folder: Path, rows: int) -> None:
    photos = Photos(0, rows)
    for start in range(0, rows, FILE_ROWS):
        images, labels = zip(*(photos[row] for row in range(start, min(start + FILE_ROWS, rows))), strict=True)
        content = save({"x": np.stack(images), "target": np.array(labels)})
        (folder / f"{sha256(content).hexdigest()}.safetensors").write_bytes(content)


RUNS: Final = {"creation": create, "plain loop": write_plainly}


def measure(name: str, rows: int) -> str:
    torch.set_num_threads(1)
    with TemporaryDirectory() as folder:
        start, cpu_start = time.monotonic(), time.process_time()
        RUNS[name](Path(folder), rows)
        seconds, cpu_seconds = time.monotonic() - start, time.process_time() - cpu_start
    (peak_kib,) = re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())
    return f"{name:<10} {rows:>7,} rows {seconds:6.1f} s {cpu_seconds:6.1f} CPU s {int(peak_kib) >> 10:6,} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", type=int, nargs="*", default=[5_000, 50_000])
    parser.add_argument("--only", choices=RUNS, help="run this one in this process")
    arguments = parser.parse_args()
    for rows in arguments.rows:
        if arguments.only:
            print(measure(arguments.only, rows))
            continue
        for name in RUNS:
            command = [sys.executable, "-m", "benchmarks.competitions.hosted_rows", str(rows), "--only", name]
            subprocess.run(command, check=True)  # noqa: S603


if __name__ == "__main__":
    main()
