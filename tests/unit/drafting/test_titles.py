"""Tests for the default title of a project."""

import pytest

from zarathustra.drafting.titles import build_title


@pytest.mark.parametrize(
    ("target", "source", "title"),
    [
        ("price", "diamonds", "Price of diamonds"),
        ("rating", "ratings", "Predict ratings"),
        ("Quality", "wine_quality-train", "Predict wine quality"),
        ("sale_price", "prices", "Predict sale price"),
        ("y", "train", "Predict y"),
    ],
)
def test_title_repeats_no_word_and_omits_a_generic_file_name(target, source, title):
    assert build_title(target, source) == title
