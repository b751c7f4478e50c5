"""A saved model of an unknown algorithm is refused before anything is unpickled."""

import json
from zipfile import ZipFile

import pytest

from zarathustra import Invalid
from zarathustra.authoring.environments.algorithms import load_saved_model


def test_other_model_of_sb3_contrib_must_be_loaded_in_python(tmp_path):
    saved = {"clip_range": 0.2, "policy_class": {"__module__": "sb3_contrib.tqc.policies"}}
    with ZipFile(tmp_path / "model.zip", "w") as archive:
        archive.writestr("data", json.dumps(saved))
    with pytest.raises(Invalid, match="load it in Python"):
        load_saved_model(tmp_path / "model.zip", None, "CartPole-v1")
