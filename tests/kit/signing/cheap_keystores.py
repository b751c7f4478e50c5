"""pytest plugin that encrypts the tests' keystores at the development cost, because the default takes a CPU second."""

from collections.abc import Generator

import pytest

from zarathustra.signing import keystore

REAL_COST = "tests/unit/signing/"  # the tests of keystores themselves, besides all slow tests


@pytest.hookimpl(wrapper=True)  # a fixture would come too late for the fixtures of a module
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with pytest.MonkeyPatch.context() as patch:
        if not (item.get_closest_marker("slow") or item.nodeid.startswith(REAL_COST)):
            lower_keystore_cost(patch)
        return (yield)


def lower_keystore_cost(patch: pytest.MonkeyPatch) -> None:
    encrypt = keystore._encrypt

    def encrypt_cheaply(secret: bytes, password: bytes, version: int, _cost: keystore.KeystoreCost) -> str:
        return encrypt(secret, password, version, keystore.KeystoreCost.DEVELOPMENT)

    patch.setattr(keystore, "_encrypt", encrypt_cheaply)
