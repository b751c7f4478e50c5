"""A saved model of another algorithm is refused for its real cause, before anything is unpickled."""

import json
from zipfile import ZipFile

import pytest

from zarathustra import Invalid
from zarathustra.authoring.environments.algorithms import load_saved_model


@pytest.mark.parametrize(
    ("module", "message"),
    [
        ("sb3_contrib.common.maskable.policies", "needs action masks"),
        ("sb3_contrib.common.recurrent.policies", "is recurrent"),
        ("sb3_contrib.tqc.policies", "load it in Python"),
    ],
)
def test_model_of_sb3_contrib_is_named(tmp_path, module, message):
    with ZipFile(tmp_path / "model.zip", "w") as archive:
        archive.writestr("data", json.dumps({"clip_range": 0.2, "policy_class": {"__module__": module}}))
    with pytest.raises(Invalid, match=message):
        load_saved_model(tmp_path / "model.zip", None, "CartPole-v1")
