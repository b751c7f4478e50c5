"""Tests for `project init --prize`: the derived amounts, the warnings, and follow-up rounds."""

import json
import random
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from tests.kit.tables import write_credit_table
from zarathustra.authoring.competitions.creation import Draft, Options, build_competition
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.authoring.templates.folders import write_competition
from zarathustra.cli.main import cli
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, WEI_PER_ETHER
from zarathustra.core.gas_costs import GasQuote
from zarathustra.formats.metadata import parse_metadata
from zarathustra.sdk.projects.fees import check_fees, check_gas, compute_fee
from zarathustra.sdk.projects.prize_and_bond import derive_prize
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import ANY_LIMITS, load_project

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

OPTIONS = Options(deadline=4_000_000_000, target="status", baseline="linear", metric="log-loss", prize="2 ETH")
MIN_FEE = 10**14


@pytest.fixture(scope="module")
def table(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_credit_table(tmp_path_factory.mktemp("data") / "credit.csv", rows=2_500)


@pytest.fixture(scope="module")
def draft(table: Path) -> Draft:
    return build_competition(table, replace(OPTIONS, holdout=0.7, guaranteed=0.25, full_gain=0.2, licence="MIT"))


def run_init(table: Path, folder: Path, *arguments: str) -> Result:
    shared = ["--data", str(table), "--target", "status", "--holdout", "0.7", "--deadline", "30d"]
    command = ["project", "init", str(folder / "credit"), *shared, "--baseline", "linear", *arguments]
    return CliRunner().invoke(cli, command, env={"XDG_CONFIG_HOME": str(folder), "ZARATHUSTRA_NETWORK": None})


def test_written_terms_pay_from_the_guarantee_up_to_the_full_prize(draft: Draft) -> None:
    terms = parse_terms(draft.terms.decode(), ANY_LIMITS)
    loss = -parse_metadata(draft.artefacts.metadata).baseline_score
    margin = terms.min_gain
    rewards = [compute_reward(terms, gain) / WEI_PER_ETHER for gain in (margin - 1, margin, loss // 10, loss // 5)]
    assert rewards == pytest.approx([0, 0.5 + 1.5 * margin / (loss / 5), 1.25, 2], abs=0.002)
    assert compute_reward(terms, loss // 5) == draft.prize.compute_reward(loss // 5) == terms.pool
    assert (terms.bond, terms.budget, terms.fee) == (WEI_PER_ETHER // 10, 4 * terms.fee, 21 * MIN_FEE)
    assert draft.artefacts.spec.has_plain_gain


def test_init_explains_the_offer_and_its_risks(table: Path, tmp_path: Path) -> None:
    ended = run_init(table, tmp_path, "--prize", "0.002 ETH")
    out, err = (" ".join(text.split()) for text in (ended.stdout, ended.stderr))
    assert "The best entry that beats the baseline and passes a test against luck" in out
    assert "and all 0.002 ETH if its log loss reaches" in out
    assert "(10% better)" in out
    assert "you cannot cancel. Expect to pay at least 0.001 ETH." in out
    assert "usually takes a gain of 0.94%, or 1.5% among thousands of entries" in out
    assert "cost 0.0003 ETH, which is 15% of the prize" in err
    assert parse_metadata(load_project(tmp_path / "credit").artefacts.metadata).licence == "Apache-2.0"


@pytest.mark.parametrize(
    "arguments, why",
    [
        (["--prize", "2"], "needs a unit"),
        (["--prize", ""], "is not an amount"),
        (["--prize", "0 ETH"], "more than 0"),
        (["--prize", "5000 USDC"], "needs a network"),
        (["--guaranteed", "0.5"], "--guaranteed needs a --prize"),
        (["--prize", "2 ETH", "--guaranteed", "50"], "(--guaranteed) is a share"),
        (["--prize", "2 ETH", "--guaranteed", "nan"], "(--guaranteed) is a share"),
        (["--prize", "2 ETH", "--full-gain", "0"], "(--full-gain) is a share"),
        (["--entries", "2"], "--entries needs --invited"),
        (["--invited", "--entries", "3"], "(--entries) is 1 or 2"),
        (["--licence", " "], "(--licence) is a short name"),
    ],
)
def test_bad_prize_options_are_rejected_before_anything_is_written(table: Path, tmp_path: Path, arguments, why) -> None:
    ended = run_init(table, tmp_path, *arguments)
    assert why in f"{ended.exception} {ended.stderr}"
    assert not (tmp_path / "credit").exists()


def test_next_round_inherits_the_licence_but_not_the_prize_or_the_key(draft: Draft, tmp_path: Path) -> None:
    last, new = (
        FinishedRound(draft.artefacts, draft.test_set, True),
        write_credit_table(tmp_path / "new.csv", rows=2_000, seed=1),
    )
    options = Options(deadline=OPTIONS.deadline, holdout=1)
    proven = init_next_round(tmp_path / "proven", last, new, options)
    assert not proven.artefacts.spec.has_plain_gain
    assert "Without a prize, only a statistically proven gain is paid" in proven.describe_gains()
    assert json.loads(proven.artefacts.metadata)["licence"] == "MIT"
    assert parse_metadata(proven.artefacts.metadata).release_key != parse_metadata(draft.artefacts.metadata).release_key

    last = replace(
        last, artefacts=replace(last.artefacts, evaluator=json.dumps({**last.evaluator, "gain": "proven"}).encode())
    )
    init_next_round(tmp_path / "prize", last, new, replace(options, prize="1 ETH"))
    assert load_project(tmp_path / "prize").terms.guaranteed == WEI_PER_ETHER // 2


def test_prize_in_the_terms_needs_an_evaluator_with_the_plain_gain(draft: Draft, tmp_path: Path) -> None:
    evaluator = json.loads(draft.artefacts.evaluator) | {"gain": "proven"}
    del evaluator["luck_rule"]
    artefacts = replace(draft.artefacts, evaluator=json.dumps(evaluator).encode())
    write_competition(tmp_path / "credit", artefacts, terms=draft.terms, test_set=draft.test_set)
    with pytest.raises(Invalid, match="this evaluator scores a proven gain"):
        load_project(tmp_path / "credit")


async def test_check_without_a_network_withholds_token_amounts_and_notices_a_replaced_baseline(
    draft: Draft, tmp_path: Path
) -> None:
    folder, terms = tmp_path / "credit", f'token = "0x{"70" * 20}"\n'.encode() + draft.terms.replace(b"ETH", b"USDC")
    write_competition(folder, draft.artefacts, terms=terms, test_set=draft.test_set)
    report = await run_checks(load_project(folder), None)
    assert report.describe()["pool"] == "2 USDC: pays rewards"
    assert (report.to_dict()["pool"], report.to_dict()["warnings"]) == (None, [])

    metadata = json.loads(draft.artefacts.metadata)
    (folder / "metadata.json").write_text(json.dumps({**metadata, "baselineScore": 2 * metadata["baselineScore"]}))
    warning = (await run_checks(load_project(folder), None)).describe()["warning"]
    assert f"baseline_loss = {-report.tried.test_score / 1e6:.3f}000 in terms.toml" in warning


def test_accepted_prize_is_paid_in_full_at_its_full_gain_and_not_much_earlier() -> None:
    rng, accepted = random.Random(1), 0
    for _ in range(2_000):
        amount, loss = rng.randrange(1, 10 ** rng.randrange(2, 25)), rng.randrange(10_000, 10**7)
        try:
            prize = derive_prize(amount, guaranteed=Decimal("0.5"), full_gain=Decimal("0.1"), baseline_loss=loss)
        except Invalid:
            assert amount < 2 * loss
            continue
        accepted += 1
        assert prize.compute_reward(int(0.089 * loss)) < prize.compute_reward(loss // 10) == amount
    assert accepted > 1_000


def test_fee_covers_the_compute_and_stays_under_a_tenth_of_the_prize_if_it_can() -> None:
    rng = random.Random(2)
    for _ in range(2_000):
        prize, seconds = MIN_FEE * rng.randrange(1, 10 ** rng.randrange(1, 6)), rng.randrange(1, 1_200)
        fee, least = compute_fee(prize, work=seconds * 40 * 10**9, min_fee=MIN_FEE), MIN_FEE * -(-seconds // 25)
        assert least <= fee <= least + 20 * MIN_FEE
        assert (30 * fee >= prize) == (30 * least >= prize) == bool(check_fees(prize, fee, ETH))


@pytest.mark.parametrize("min_fee", [MIN_FEE, 250_000])
def test_fee_covers_gas_from_a_tenth_to_30_gwei_unless_the_prize_is_tiny(min_fee: int) -> None:
    rng = random.Random(3)
    for _ in range(2_000):
        prize, price = min_fee * rng.randrange(10 ** rng.randrange(1, 7)), rng.randrange(10**8, 30 * 10**9)
        gas = GasQuote(price, 2 * price, 1_000_000, Fraction(min_fee, MIN_FEE))
        fee = compute_fee(prize, work=1, min_fee=min_fee, gas=gas)
        covered = gas.compute_break_even(fee)
        assert (covered < price) == bool(check_gas(fee, ETH, gas))
        assert covered >= price or 0 < prize < 6 * (gas.cost + min_fee)
        assert covered >= 2 * price or 0 < prize < 30 * (gas.high_cost + min_fee)
        assert 6 * fee < prize or fee == min_fee or not prize
