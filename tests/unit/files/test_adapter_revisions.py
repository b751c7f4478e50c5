"""An adapter is refused if it names another revision of a traced project's base, whose shapes are the same."""

import json

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.files.adapters import require_same_model


def config(revision):
    return json.dumps({"base_model_name_or_path": "example/curve", "revision": revision}).encode()


def test_another_revision_is_refused():
    with pytest.raises(Invalid, match="revision 'main', but the project's base is 'step3000'"):
        require_same_model(config("main"), config("step3000"))


@pytest.mark.parametrize(("own", "published"), [("step3000", "step3000"), (None, "step3000"), ("main", None)])
def test_same_or_unrecorded_revision_is_accepted(own, published):
    assert require_same_model(config(own), config(published)) is None
