"""Download and reading of hosted rows, beside peers: `python -m benchmarks.competitions.hosted_downloads [FILES…]`

Each file has 250,000 rows of 64 floats, which is 64 MB. `python -m http.server` serves them on loopback, so the
download shows the client's own cost. It is the part of `pull --all-rows` that grows with the rows, and its peer is curl
followed by sha256sum. The peer of reading is one array of the same rows, mapped once with `numpy.load`. All files are
in the page cache, and each figure is the lowest CPU time of three runs, without the server's. The goal is a time that
grows no faster than the rows.
"""

import argparse
import asyncio
import re
import resource
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
from safetensors.numpy import save

from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.formats.hosted_rows import LINK, HostedFile, Index
from zarathustra.formats.metadata import DatasetInfo, Metadata
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.training.all_rows import DownloadedRows, download_hosted_rows

FILE_ROWS, COLUMNS = 250_000, 64
BATCH_ROWS: Final = 256
SHUFFLED_BATCHES: Final = 500
RUNS: Final = 3
NETWORK: Final = Network(("http://127.0.0.1:1",), "", replace(DEPLOYMENT, chain_id=31_337))  # its node is never called


def write_rows(folder: Path, count: int) -> Index:
    """Write the files to host, and the same rows as one array."""
    whole = np.lib.format.open_memmap(folder / "whole.npy", "w+", np.float32, (count * FILE_ROWS, COLUMNS))
    files = []
    for number, part in enumerate(np.split(whole, count)):
        part[:] = np.random.default_rng(number).random(part.shape, np.float32)
        content = save({"x": np.asarray(part)})
        files.append(HostedFile(sha256(content).hexdigest(), FILE_ROWS, len(content)))
        (folder / files[-1].name).write_bytes(content)
    index = Index(files, "0" * 64, ["x"])
    (folder / index.summarize().index_name).write_bytes(index.encode())
    return index


@contextmanager
def serve(folder: Path) -> Iterator[str]:
    command = [sys.executable, "-u", "-m", "http.server", "0", "--bind", "127.0.0.1", "--directory", str(folder)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server:  # noqa: S603
        try:
            (port,) = re.findall(r"port (\d+)", next(iter(server.stdout or ())))
            yield f"http://127.0.0.1:{port}"
        finally:
            server.terminate()


def pull(url: str, index: Index) -> None:
    hosted = index.summarize()
    metadata = Metadata("rows", links={LINK: f"{url}/{hosted.index_name}"}, dataset=DatasetInfo(hosted=hosted))
    with TemporaryDirectory() as folder:
        asyncio.run(download_hosted_rows(Path(folder), metadata, NETWORK, lambda _: None))


def pull_with_curl(url: str, index: Index) -> None:
    names = [file.name for file in index.files]
    curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--remote-name-all", *(f"{url}/{name}" for name in names)]
    with TemporaryDirectory() as folder:
        for command in (curl, ["sha256sum", *names]):
            subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)  # noqa: S603


def compare(label: str, ours: Callable[[], object], peer: Callable[[], object]) -> None:
    seconds, peer_seconds = zip(*((time_call(ours), time_call(peer)) for _ in range(RUNS)), strict=True)
    print(f"  {label:<32} {min(seconds):7.3f} CPU s   peer {min(peer_seconds):7.3f} CPU s", flush=True)


def time_call(call: Callable[[], object]) -> float:
    start = get_cpu_seconds()
    call()
    return get_cpu_seconds() - start


def get_cpu_seconds() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)  # only those that have ended, so not the server
    return time.process_time() + children.ru_utime + children.ru_stime


def compare_reading(label: str, folder: Path, index: Index, batches: Sequence[Any]) -> None:
    def read() -> None:
        rows = DownloadedRows({"x": np.empty((0, COLUMNS), np.float32)}, folder, index.files)
        for batch in batches:
            rows.select(batch)

    def read_with_numpy() -> None:
        whole = np.load(folder / "whole.npy", mmap_mode="r")
        for batch in batches:
            np.array(whole[batch])

    compare(label, read, read_with_numpy)


def measure(folder: Path, count: int) -> None:
    index = write_rows(folder, count)
    print(f"{count} files, {index.rows:,} rows, {index.size / 1e6:,.0f} MB")
    with serve(folder) as url:
        compare("download and verify", lambda: pull(url, index), lambda: pull_with_curl(url, index))
    slices = [slice(start, start + BATCH_ROWS) for start in range(0, index.rows, BATCH_ROWS)]
    compare_reading(f"all rows in slices of {BATCH_ROWS}", folder, index, slices)
    shuffled = np.random.default_rng(0).integers(index.rows, size=(SHUFFLED_BATCHES, BATCH_ROWS))
    compare_reading(f"{SHUFFLED_BATCHES} shuffled batches of {BATCH_ROWS}", folder, index, list(shuffled))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", type=int, nargs="*", default=[2, 20])
    for count in parser.parse_args().files:
        with TemporaryDirectory() as folder:
            measure(Path(folder), count)


if __name__ == "__main__":
    main()
