"""Tests that publishing refuses a base model or an amount of work that the network does not offer."""

from dataclasses import replace
from pathlib import Path

import pytest

from devnet.bases import choose_claim_period
from tests.kit.bases import write_tiny_base
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.simnet.projects import ARTEFACTS, TERMS
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.formats.language_model import PinnedModel, encode_language_architecture
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.bases import pin_base
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.publishing.network_bases import check_claim_period
from zarathustra.sdk.publishing.network_support import validate_network_file

NAME, OTHER_COMMIT, OTHER_MODEL = f"acme/tiny@{'c' * 40}", f"acme/tiny@{'d' * 40}", f"acme/large@{'e' * 40}"


@pytest.fixture
def check(tmp_path: Path):
    base, source = pin_base(write_tiny_base(tmp_path / "tiny"))
    base = replace(base, repository="acme/tiny", commit="c" * 40)
    model = PinnedModel(base, (source / "config.json").read_bytes(), rank=8, max_work=100 * 10**12)
    artefacts = replace(ARTEFACTS, architecture=encode_language_architecture(model))
    network = Network((), "", DEPLOYMENT, formats=KNOWN_FORMATS, max_tflop=100)
    return lambda **listed: validate_network_file(replace(network, **listed), artefacts, TERMS)


def test_base_must_be_listed_at_its_commit(check) -> None:
    check(bases=(OTHER_MODEL, NAME))
    with pytest.raises(Invalid, match=f"do not hold the base model {NAME}.*administrator.*BASES.*`bases`"):
        check()
    with pytest.raises(Invalid, match=f"Or create the project on {OTHER_COMMIT}$"):
        check(bases=(OTHER_MODEL, OTHER_COMMIT))


def test_work_must_fit_the_networks_budget(check) -> None:
    with pytest.raises(Invalid, match=r"up to 100 TFLOP, and the network allows 99.*MAX_TFLOP"):
        check(bases=(NAME,), max_tflop=99)


def test_claim_period_must_cover_the_baseline_and_one_entry() -> None:
    work = 5_400 * 10**9  # 135 million weights on 500 chats of 40 tokens
    (finding,) = check_claim_period(work, choose_claim_period([], None))
    assert finding.rule is Rule.SHORT_CLAIM_PERIOD
    assert list(check_claim_period(work, 269))
    assert not list(check_claim_period(work, 270))


@pytest.mark.parametrize(("max_tflop", "allowed"), [(None, 48), (200, 200)])
def test_devnet_with_a_base_has_time_for_its_largest_test(max_tflop, allowed) -> None:
    assert not list(check_claim_period(allowed * 10**12, choose_claim_period([NAME], max_tflop)))
