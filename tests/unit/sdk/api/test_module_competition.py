"""`create_module_competition` is `create_competition` without the options that a module refuses."""

from inspect import signature

import pytest

import zarathustra
from tests.kit.module_competitions import Classifier, build_rows, create
from zarathustra.sdk.api import authoring

FOR_TABLES = {
    *("holdout", "time_column", "baseline", "model", "fixed_architecture"),
    *("decimal", "solution", "id_column", "image_size", "predictions"),
}


def test_every_option_but_those_for_tables_is_passed_on(monkeypatch):
    names = signature(zarathustra.create_competition).parameters.keys() - FOR_TABLES
    assert signature(zarathustra.create_module_competition).parameters.keys() == names
    given = {name: object() for name in names}
    monkeypatch.setattr(
        authoring, "create_competition", lambda folder, data, **options: {"folder": folder, "data": data, **options}
    )
    assert zarathustra.create_module_competition(**given) == given


def test_both_functions_write_the_same_competition(tmp_path):
    options = {"module": Classifier(), "test": build_rows(1000, 1), "metric": "log-loss", "prize": "1 ETH"}
    draft = zarathustra.create_module_competition(tmp_path / "a", build_rows(300, 0), deadline="30d", **options)
    expected = create(tmp_path / "b", **options)
    assert (draft.notes, draft.estimates, draft.prize) == (expected.notes, expected.estimates, expected.prize)


def test_missing_module_is_not_taken_for_a_table(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"must be an instance of torch\.nn\.Module"):
        zarathustra.create_module_competition(tmp_path / "a", build_rows(9, 0), module=None, test=None, deadline="30d")


@pytest.mark.parametrize("labels", ["cat", 1, [], [0.5], [True], {"cat": 0}])
def test_labels_must_be_a_list_of_numbers_or_names(tmp_path, labels):
    with pytest.raises(zarathustra.Invalid, match="`labels` must be a list of class numbers or names"):
        create(tmp_path / "a", metric="f1", labels=labels)
