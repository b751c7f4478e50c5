import json
from pathlib import Path

import pytest

from zarathustra.core.sealing import Recipients, Seller
from zarathustra.formats.sealed_model import (
    derive_model_key,
    derive_operator_key,
    find_model_key,
    open_model,
    seal_model,
)

VECTORS = json.loads(Path(__file__).with_name("sealed_model.json").read_text())


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: f"{len(vector['public_keys'])} operators")
def test_keys_and_file_have_the_specified_bytes(vector):
    secret, market, contributor, model, key, file = (
        bytes.fromhex(vector[name]) for name in ("secret", "market", "contributor", "model", "key", "file")
    )
    seller = Seller(market, vector["project_id"], contributor)
    operators = [derive_operator_key(bytes.fromhex(signing_key)) for signing_key in vector["signing_keys"]]
    recipients = Recipients(vector["set_id"], tuple(operator.public for operator in operators))

    assert [public.hex() for public in recipients.keys] == vector["public_keys"]
    assert derive_model_key(secret, vector["chain_id"], seller, model) == key
    assert seal_model(model, key, seller, recipients) == file
    assert {find_model_key(file, operator) for operator in operators} == {key}
    assert open_model(file, key) == model
