"""Arbitrary texts and ids pass unchanged through creation, a pulled folder, an entry and `predict`.

pandas reads every file, because our own reader could undo a change that our writer made.
"""

import io
from pathlib import Path
from random import Random

import pandas as pd
import pytest
from click.testing import CliRunner

from tests.kit.prediction_files import DEADLINE, get_template
from zarathustra.authoring.competitions.creation import init_competition
from zarathustra.cli.owner.predict import predict
from zarathustra.core.formatting.spreadsheets import is_unsafe_cell
from zarathustra.drafting.options import Options
from zarathustra.kinds.predictions.entries import convert_predictions, read_predictions
from zarathustra.kinds.predictions.restoring import restore_predictions
from zarathustra.kinds.table.files import write_table
from zarathustra.sdk.training.starter_kit import _write_new_folder

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

ROWS = 400
HARMLESS = [*"a'\",; \t\n\r\\#é\u200b\u00a0\uff21😀", "e\u0301", "ខ្ញុំ", "NA", "007", "1.10", ', "', "\r\n"]
FORMULAS = [*"=+-@\uff1d\x1b\x1a", "'-", "''=", ";-0.93", "\n- ", "\x1b[1m"]
CLASSES = {
    False: ["cafe\u0301", "'tis", 'a,  "b"', "ខ្ញុំ\u200bអ្នក"],
    True: ["-5 to 0", "'-5 to 0", "=a", "two\nlines", "ខ្ញុំ\u200bអ្នក"],
}
CASES = [(0, False), (1, True), (2, True)]


def generate_table(seed: int, *, has_formulas: bool) -> pd.DataFrame:
    random, pieces = Random(seed), HARMLESS + FORMULAS * has_formulas

    def generate_text() -> str:
        return "".join(random.choices(pieces, k=random.randint(0, 3)))

    return pd.DataFrame(
        {
            "id": [f"{generate_text()}r{number}r{generate_text()}" for number in random.sample(range(ROWS), ROWS)],
            "text": [f"{generate_text()}t{generate_text()}" for _ in range(ROWS)],
            "size": [round(random.gauss(), 3) for _ in range(ROWS)],
            "label": random.choices(CLASSES[has_formulas], k=ROWS),
        }
    )


def read_only_file(folder: Path, pattern: str) -> pd.DataFrame:
    (path,) = folder.glob(pattern)
    if path.suffix == ".parquet":
        return pd.read_parquet(path)
    table = pd.read_csv(path)
    assert not table.astype(str).map(is_unsafe_cell).any(axis=None)
    return table


def assert_rows_of(table: pd.DataFrame, found: pd.DataFrame) -> None:
    pd.testing.assert_frame_equal(found, table.set_index("id").loc[found["id"]].reset_index()[found.columns])


@pytest.mark.parametrize(("seed", "has_formulas"), CASES)
def test_entrants_get_the_hosts_cells(tmp_path, seed, has_formulas):
    table = generate_table(seed, has_formulas=has_formulas)
    table.to_csv(tmp_path / "table.csv", index=False)
    options = Options(deadline=DEADLINE, target="label", is_predictions=True, is_invited=True, metric="accuracy")
    draft = init_competition(tmp_path / "first", table if seed == 2 else tmp_path / "table.csv", options)
    attachments = draft.artefacts.attachments
    _write_new_folder(pulled := tmp_path / "pulled", dict(attachments))

    training, test = (read_only_file(pulled / "data", f"{name}.*") for name in ("train", "test"))
    assert (pulled / "data/train.csv").exists() != has_formulas
    assert_rows_of(table, training)
    assert_rows_of(table, test)
    assert len(training) + len(test) == ROWS

    entry, template = pd.read_csv(pulled / "sample_submission.csv"), get_template(draft)
    assert entry["id"].tolist() == test["id"].tolist()
    entry["label"] = entry["id"].map(table.set_index("id")["label"])
    entry[::-1].to_csv(path := tmp_path / "entry.csv", index=False)
    codes = read_predictions(path, template).ravel()
    assert [template.setup.target.exact_classes[code] for code in codes] == entry["label"].tolist()
    model = convert_predictions(path, template)
    restored = restore_predictions(draft.artefacts.spec, attachments["sample_submission.csv"], model)
    pd.testing.assert_frame_equal(pd.read_csv(io.BytesIO(restored)), entry)

    assert_rows_of(table, read_only_file(tmp_path, "first.split.*")[table.columns])
    second = init_competition(tmp_path / "second", next(tmp_path.glob("first.split.*")), options)
    _write_new_folder(tmp_path / "again", dict(second.artefacts.attachments))
    again = read_only_file(tmp_path / "again/data", "train.*")
    assert_rows_of(table, again)
    assert set(again["id"]) == set(training["id"])


@pytest.mark.parametrize("is_fixed", [False, True], ids=["open", "fixed"])
def test_predictions_have_the_hosts_ids_and_classes(tmp_path, is_fixed):
    table = generate_table(3, has_formulas=True)
    table["size"] += 3 * table["label"].map(CLASSES[True].index)
    table.to_csv(path := tmp_path / "table.csv", index=False)
    options = Options(
        deadline=DEADLINE,
        target="label",
        dropped=["id", "text"],
        is_invited=True,
        baseline="linear",
        is_fixed=is_fixed,
    )
    artefacts = init_competition(tmp_path / "project", path, options).artefacts
    _write_new_folder(tmp_path / "pulled", write_table(artefacts.data, artefacts.preprocessing))
    assert set(read_only_file(tmp_path / "pulled", "train.*")["label"]) == set(CLASSES[True])

    result = CliRunner().invoke(predict, [str(tmp_path / "project"), str(path), "--keep", "id", "--keep", "text"])
    predicted = pd.read_csv(io.BytesIO(result.stdout_bytes))
    pd.testing.assert_frame_equal(predicted[["id", "text"]], table[["id", "text"]])
    assert (predicted["label"] == table["label"]).mean() > 0.8
    assert "a spreadsheet would run" in result.stderr
