"""Arbitrary texts and ids pass unchanged through creation, a pulled folder, an entry and `predict`.

pandas reads every file, because our own reader could undo a change that our writer made.
"""

import io
import json
from dataclasses import replace
from pathlib import Path
from random import Random

import pandas as pd
import pytest
from click.testing import CliRunner
from sklearn.compose import make_column_transformer
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder

from tests.kit.prediction_files import DEADLINE, get_template
from zarathustra import OpenFolder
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
# Each list is one column of texts that a CSV reader would take for numbers, booleans, dates or missing values.
LOOKALIKES = {
    "numbers": ["007", "7", "7.0", "1e3", "1,000"],
    "digits": ["1", "2", "10"],
    "booleans": ["True", "False", "NA"],
    "dates": ["2024-01-05", "2024-1-5", "2024-02-01"],
    "markers": ["NA", "null", "?", "1"],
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


def generate_lookalikes(label: str) -> pd.DataFrame:
    """Return a table of texts, whose target is a noisy copy of the column `label`."""
    random = Random(label)
    ids = [spelling.format(number) for number in range(ROWS // 4) for spelling in ("{}", "00{}", "{}.0", "{}e0")]
    table = pd.DataFrame({name: random.choices(texts, k=ROWS) for name, texts in LOOKALIKES.items()})
    labels = table[label].map(lambda text: text if random.random() < 0.9 else random.choice(LOOKALIKES[label]))
    return table.assign(id=random.sample(ids, ROWS), row=[random.gauss() for _ in ids], label=labels)


def save_as(source: str, table: pd.DataFrame, folder: Path) -> pd.DataFrame | Path:
    path = folder / f"table.{source}"
    if source == "json":
        path.write_text(json.dumps(table.to_dict("records")))
    elif source == "xlsx":
        table.to_excel(path, index=False)
    elif source == "parquet":
        table.to_parquet(path)
    return path if path.exists() else table.astype({name: source for name in table.columns if name != "row"})


def assert_texts_of(table: pd.DataFrame, found: pd.DataFrame) -> None:
    """Compare rows by their number `row`, which a competition for models rounds."""
    rows = table.iloc[abs(found["row"].to_numpy()[:, None] - table["row"].to_numpy()).argmin(axis=1)]
    for name in (*LOOKALIKES, "label"):
        assert found[name].tolist() == rows[name].tolist()


SOURCES = list(zip(["str", "object", "json", "xlsx", "parquet"], LOOKALIKES, strict=True))


@pytest.mark.parametrize(("source", "label"), SOURCES)
def test_texts_that_look_like_other_types_reach_entrants_of_predictions(tmp_path, source, label):
    table = generate_lookalikes(label)
    options = Options(deadline=DEADLINE, target="label", is_predictions=True, is_invited=True, metric="accuracy")
    draft = init_competition(tmp_path / "first", save_as(source, table, tmp_path), options)
    _write_new_folder(pulled := tmp_path / "pulled", dict(draft.artefacts.attachments))
    assert_texts_of(table, read_only_file(pulled / "data", "train.*"))

    entry, template = read_only_file(pulled / "data", "test.*")[["id"]], get_template(draft)
    entry["label"] = entry["id"].map(table.set_index("id")["label"])
    entry.to_csv(path := tmp_path / "entry.csv", index=False)
    codes = read_predictions(path, template).ravel()
    assert [template.setup.target.exact_classes[code] for code in codes] == entry["label"].tolist()

    second = init_competition(tmp_path / "second", next(tmp_path.glob("first.split.*")), options)
    assert get_template(second).setup.target == template.setup.target


@pytest.mark.parametrize(
    ("source", "label", "is_fixed"), [*((*case, False) for case in SOURCES), ("category", "numbers", True)]
)
def test_texts_that_look_like_other_types_reach_models(tmp_path, source, label, is_fixed):
    table = generate_lookalikes(label)
    options = Options(deadline=DEADLINE, target="label", dropped=["id"], is_invited=True, baseline="linear")
    options = replace(options, is_fixed=is_fixed, kept=[label])
    draft = init_competition(project := tmp_path / "first", save_as(source, table, tmp_path), options)
    artefacts = draft.artefacts
    _write_new_folder(tmp_path / "pulled", write_table(artefacts.data, artefacts.preprocessing))
    training = read_only_file(tmp_path / "pulled", "train.*")
    assert_texts_of(table, training)

    second = init_competition(tmp_path / "second", next(tmp_path.glob("first.split.*")), options)
    assert json.loads(second.artefacts.preprocessing)["target"] == json.loads(artefacts.preprocessing)["target"]
    (content,) = write_table(second.artefacts.data, second.artefacts.preprocessing).values()
    assert_texts_of(table, pd.read_parquet(io.BytesIO(content)))

    if not is_fixed:
        entry = make_pipeline(make_column_transformer((OneHotEncoder(), [label])), LogisticRegression())
        entry.fit(training.drop(columns="label"), training["label"])
        OpenFolder(project).save(entry).replace(project / "initial.safetensors")
    table.to_csv(path := tmp_path / "new.csv", index=False)
    result = CliRunner().invoke(predict, [str(project), str(path), "--keep", "id"])
    predicted = pd.read_csv(io.BytesIO(result.stdout_bytes), dtype=str, keep_default_na=False)
    assert predicted["id"].tolist() == table["id"].tolist()
    assert predicted["label"].tolist() == table[label].tolist()
