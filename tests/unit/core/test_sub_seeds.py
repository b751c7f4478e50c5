import pytest
from eth_hash.auto import keccak

from zarathustra.core.errors import Invalid
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Seed


def test_round_sub_seed_is_the_keccak_of_the_seed_and_a_word() -> None:
    seed = Seed(bytes(range(32)))
    assert sub_seed(seed, 3) == keccak(seed + bytes(31) + b"\x03")
    assert len({sub_seed(seed, number) for number in range(100)}) == 100
    with pytest.raises(Invalid):
        sub_seed(Seed(seed[1:]), 3)
