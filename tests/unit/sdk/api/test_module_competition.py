"""Tests the arguments of `create_module_competition`, which `create_competition` does not share."""

import pytest

import zarathustra
from tests.kit.module_competitions import build_rows, create


def test_missing_module_is_refused(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"pass an instance of torch\.nn\.Module"):
        zarathustra.create_module_competition(tmp_path / "a", build_rows(9, 0), module=None, test=None, deadline="30d")


@pytest.mark.parametrize("labels", ["cat", 1, [], [0.5], [True], {"cat": 0}])
def test_labels_must_be_a_list_of_numbers_or_names(tmp_path, labels):
    with pytest.raises(zarathustra.Invalid, match="`labels` must be a list of class numbers or names"):
        create(tmp_path / "a", metric="f1", labels=labels)
