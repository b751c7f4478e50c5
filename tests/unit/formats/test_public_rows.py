import numpy as np
import pytest

from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.public_rows import has_public_rows


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (["packages.zip"], False),
        (["packages.zip", "tokenizer.table"], False),
        (["packages.zip", "prices"], True),
        (["tokenizer"], True),
    ],
)
def test_only_the_owners_arrays_count_as_rows(names, expected):
    assert has_public_rows(encode_data_set(dict.fromkeys(names, np.zeros(2, np.uint8)))) is expected


def test_missing_file_has_no_rows_and_a_malformed_one_may():
    assert not has_public_rows(b"")
    assert has_public_rows(b"not safetensors")
