"""Fixtures for simnet tests, which run in simulated time on a shared chain that is reset for each run."""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from functools import cache

import pytest

from tests.kit.simnet.net import Simnet
from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage, open_for_tests
from tests.kit.simulated_time import SimulatedLoop
from zarathustra.system.recursion_limit import preserve_recursion_limit


def pytest_asyncio_loop_factories() -> Mapping[str, Callable[[], SimulatedLoop]]:
    return {"simulated": SimulatedLoop}


@pytest.fixture(scope="session", autouse=True)
def cached_key_derivation() -> Iterator[None]:
    """Run scrypt once for each keystore. Every start of a service decrypts the same few files."""
    with preserve_recursion_limit():
        from eth_keyfile import keyfile

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(keyfile, "_scrypt_hash", cache(keyfile._scrypt_hash))
        yield


@pytest.fixture(scope="session")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """A chain on which three operators are registered and nothing else has happened."""
    yield from open_for_tests(tmp_path_factory)


@pytest.fixture(scope="module")
def own_stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """Like `stage`, but private to one module, which may change its starting state."""
    yield from open_for_tests(tmp_path_factory)


@pytest.fixture
async def net(stage: Stage) -> AsyncIterator[Simnet]:
    """A simnet with all services added but not started."""
    async with open_simnet(stage) as opened:
        yield opened
