"""Tests of the small texts and JSON fields that guide a contributor."""

import pytest

from devnet.faucet import fund
from devnet.parts.chain import ChainError
from services.portal.pages.metric import Metric
from zarathustra.cli.errors import FAILED, describe_error, find_status
from zarathustra.cli.json_fields import add_amounts
from zarathustra.core.errors import Retry
from zarathustra.core.offers import describe_wins_left
from zarathustra.core.reasons import Reason
from zarathustra.sdk.projects.updates import quote_lines
from zarathustra.starter_kit.first_submission import explain_funding


@pytest.mark.parametrize(("amount", "released"), [(0, 0), (2**53 - 1, 2**53 - 1), (2**53, str(2**53))])
def test_amount_gets_a_string_beside_its_released_form(amount, released):
    assert add_amounts([{"reward": {"amount": amount}}]) == [
        {"reward": {"amount": released, "amount_wei": str(amount)}}
    ]


def test_missing_scipy_is_no_reason_to_try_again():
    error = Retry(Reason.NO_SCIPY, "this project's evaluator needs scipy")
    assert find_status(error) == FAILED
    assert "[solvers]" in describe_error(error)


@pytest.mark.parametrize(
    ("chain_id", "source"), [(1, "real ETH"), (11_155_111, "Sepolia faucet"), (31_337, "devnet fund"), (5, "operators")]
)
def test_each_kind_of_chain_names_its_source_of_eth(chain_id, source):
    assert source in explain_funding(chain_id, is_private=False)
    assert "network admit" in explain_funding(chain_id, is_private=True)


def test_wins_left_start_with_the_certain_number():
    assert describe_wins_left(1, 19) == "1 more win at the maximum reward, or up to 19 small ones"
    assert describe_wins_left(3, 3) == "3 more wins"


def test_column_has_one_notation():
    assert Metric().unify(["0.000001995", "9.755e−7", "–", "0"]) == ["1.995e−6", "9.755e−7", "–", "0"]
    assert Metric().unify(["0.5000", "1,200"]) == ["0.5000", "1,200"]


async def test_faucet_uses_no_other_network_than_the_chosen_one(tmp_path, monkeypatch):
    monkeypatch.setattr("devnet.faucet.RUNS", tmp_path)
    monkeypatch.setenv("ZARATHUSTRA_NETWORK", str(tmp_path / "chosen.json"))
    with pytest.raises(ChainError, match=r"chosen\.json"):
        await fund("0x" + "11" * 20, None)


def test_quoted_note_keeps_joiners_but_escapes_control_codes():
    scientist = "\N{WOMAN}\N{ZERO WIDTH JOINER}\N{MICROSCOPE}"
    assert quote_lines(f"{scientist}\x1b[2J\u202e") == f"  | {scientist}\\x1b[2J\\u202e"
