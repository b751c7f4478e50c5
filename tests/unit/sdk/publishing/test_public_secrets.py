"""Tests that a recognized secret is found in every file that publishing makes public."""

import gzip
import io
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import save

from tests.kit.simnet.projects import ARTEFACTS
from zarathustra.core.findings import Rule
from zarathustra.formats.archives import build_archive
from zarathustra.sdk.publishing.public_secrets import check_public_files

TOKEN = b"ghp_" + b"x" * 36
CODE = b"def evaluate(model, rng): ...\nKEY = '%b'\n" % TOKEN
TEXT = 9 * b"ab " + TOKEN
CHARACTERS = save({"x": np.array([*TEXT], np.int64)})


def check(test_set=b"", **changes):
    return check_public_files(replace(ARTEFACTS, **changes), test_set)


def attach(name, content):
    return {"attachments": {"data.zip": build_archive([(name, content)])}}


@pytest.mark.parametrize(
    ("changes", "name"),
    [({"evaluator": CODE}, "evaluator.py"), ({"attachments": {"model.py": CODE}}, "model.py")],
)
def test_secret_in_the_owners_source_is_an_error(changes, name):
    (finding,) = check(**changes)
    assert finding.rule is Rule.SECRET_IN_CODE
    assert f"{name} has a GitHub token in line 2" in finding.message


@pytest.mark.parametrize(
    ("changes", "name"),
    [
        ({"data": b"\0" + TOKEN}, "data.safetensors"),
        ({"data": CHARACTERS}, "data.safetensors"),
        ({"test_set": CHARACTERS}, "test set"),
        ({"base": b"\0" + TOKEN}, "base.safetensors"),
        ({"parameters": b"\0" + TOKEN}, "initial.safetensors"),
        ({"attachments": {"adapter_config.json": TOKEN}}, "adapter_config.json"),
        (attach("notes.txt", TEXT), "notes.txt in data.zip"),
        (attach("notes.txt.gz", gzip.compress(TEXT)), "notes.txt.gz in data.zip"),
        (attach("more.zip", build_archive([("notes.txt", TEXT)])), "more.zip in data.zip"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_secret_in_data_is_an_objection_that_does_not_quote_it(changes, name):
    (finding,) = check(**changes)
    assert finding.rule is Rule.SECRET_IN_DATA
    assert f"{name} has a GitHub token" in finding.message
    assert TOKEN.decode() not in str(finding)


@pytest.mark.parametrize("ending", ["parquet", "feather", "xlsx"])
def test_secret_in_a_compressed_table_is_found(ending):
    def check_table(note):
        table, file = pd.DataFrame({"x": [1, 2], "note": ["plain", note]}), io.BytesIO()
        getattr(table, "to_excel" if ending == "xlsx" else f"to_{ending}")(file)
        return check(**attach(f"train.{ending}", file.getvalue()))

    assert check_table(TEXT.decode())
    assert not check_table("harmless")
