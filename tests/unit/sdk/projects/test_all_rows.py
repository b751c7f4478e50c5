"""Reading rows across the downloaded files."""

import pickle
from random import Random

import numpy as np
from safetensors.numpy import save_file

from zarathustra.formats.hosted_rows import HostedFile
from zarathustra.sdk.training import all_rows
from zarathustra.sdk.training.all_rows import DownloadedRows


def test_rows_are_selected_as_in_one_array(tmp_path):
    values, random = np.arange(80, dtype=np.float32).reshape(40, 2), Random(0)
    files = [HostedFile(str(start), 10, 0) for start in (10, 20, 30)]
    for file in files:
        save_file({"x": values[int(file.sha256) :][:10]}, tmp_path / file.name)
    rows, bounds = DownloadedRows({"x": values[:10]}, tmp_path, files), [None, *range(-45, 45)]
    for _ in range(100):
        numbers = np.array(random.choices(range(-40, 40), k=random.randrange(8)), np.int64)
        span = slice(random.choice(bounds), random.choice(bounds), random.choice([None, 3, -1, -7]))
        for selection in (numbers, np.sort(numbers % 40), span, values[:, 0] % 7 < random.randrange(7)):
            selected = rows.select(selection)["x"]
            assert np.array_equal(selected, values[selection])
            assert selected.flags.writeable
    rows.select(slice(30, 40))
    assert values[30:].tobytes() not in pickle.dumps(rows)


def test_slice_costs_nothing_for_the_other_rows(tmp_path, monkeypatch):
    count = 2**50  # an array of all their numbers would not fit into any memory
    monkeypatch.setattr(all_rows, "map_array_file", lambda _: {"x": np.broadcast_to(np.float32(7), (count,))})
    rows = DownloadedRows({"x": np.zeros(2, np.float32)}, tmp_path, [HostedFile("0", count, 0)])
    assert rows.select(slice(1, 4))["x"].tolist() == [0, 7, 7]
