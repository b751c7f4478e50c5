"""Tests an owner's commands for a competition with `--prize` in a token of six decimals, on the real contracts."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio
from click.testing import CliRunner

from devnet.parts.anvil import Anvil
from devnet.token import USDC_MIN_FEE, deploy_usdc
from tests.kit.chain.competition import BEST, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.command_line import PASSWORD
from tests.kit.publishing import publish_project
from tests.kit.store.stores import serve_store
from tests.kit.tables import write_credit_table
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.cli.main import cli
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.formats.report import conclude
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, save_network
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateResult

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INIT = "init credit --data credit.csv --target status --metric log-loss --baseline linear --holdout 0.7 --deadline 2d"
USDC = 10**6


@dataclass(frozen=True)
class Owner:
    """An owner who holds USDC, on a network that lists it."""

    contest: Contest
    token: bytes

    async def run(self, command: str, *more: str) -> str:
        """Run `zarathustra project …`, and return its output or its error on one line."""
        files = {"NETWORK": "network.json", "KEY_FILE": "owner.json", "KEY_PASSWORD_FILE": "password"}
        environ = {f"ZARATHUSTRA_{name}": file for name, file in files.items()}
        ended = await asyncio.to_thread(CliRunner().invoke, cli, ["project", *command.split(), *more], env=environ)
        assert max(len(line) for line in ended.stdout.splitlines() or [""]) <= 80 or "--json" in command
        return " ".join((str(ended.exception) if ended.exit_code == 1 else ended.output).split())


@pytest_asyncio.fixture
async def owner(anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch) -> AsyncIterator[Owner]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(Path("owner.json"), ACCOUNTS[OWNER], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    write_credit_table(Path("credit.csv"), rows=2_500)
    usdc = await deploy_usdc(market.contributor)
    contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
    await contract.send("setToken", usdc.address, USDC_MIN_FEE)
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=PROCESSOR_ENGINES, formats=OPT_IN_FORMATS)
        async with open_client(network.network, ACCOUNTS[OWNER]) as client:
            client.writer.fetch = client.reader.artefacts.fetch  # the test market reads and writes through one object
            async with prepare_contest(replace(market, artefacts=client.writer), tmp_path) as contest:
                network = replace(network, upload_url=contest.upload_url, tokens={"USDC": usdc.address})
                save_network(network, Path("network.json"))
                for account in (market.owner, contest.entrant(0)):
                    await usdc.give(account.address)
                yield Owner(replace(contest, project_id=1), usdc.address)


async def win_by_luck(owner: Owner, salt: bytes) -> None:
    """Let entrant 0 win with a gain of 0.01, whose confidence bound is negative."""
    contest, entrant, cid = owner.contest, owner.contest.entrant(0), compute_cid(BEST)
    holdout = contest.market.deployment.find_holdout(1).address
    await prepare_payment(entrant, owner.token, 250 * USDC, to=holdout)
    await entrant.holdout.claim(1, build_commitment(contest, salt), 10_000, value=0)
    await contest.end_claims()
    await entrant.holdout.enter_and_reveal(1, cid, salt)
    gain = Gain(10_000, 10_000, is_approximate=True, is_jackknife=True, is_plain=True)
    result = EvaluateResult(Code.VALID, None, (-500_000,) * 32, (-390_000, -590_000) * 16, gain)
    report = await contest.market.artefacts.add(conclude(result, task_id=bytes(32), input_hash=bytes(32)).report)
    await contest.market.certify(Verdict(Code.VALID, -500_000, -490_000, 10_000, report_cid=report))
    await contest.keep("settle")


def build_commitment(contest: Contest, salt: bytes) -> bytes:
    deployment = contest.market.deployment
    return commitment(
        deployment.chain_id, deployment.model_submission, 1, contest.entrant(0).address, compute_cid(BEST), salt
    )


async def test_owner_offers_usdc_and_learns_that_the_win_may_be_luck(owner: Owner) -> None:
    contest, salt = owner.contest, bytes(range(32))
    assert "has no token 'DAI'" in await owner.run(INIT, "--prize", "5000 DAI")
    assert "Expect to pay at least 2,500 USDC" in await owner.run(INIT, "--prize", "5,000 USDC")
    project = load_project(Path("credit"))
    with pytest.raises(Invalid, match="decimals of USDC are not known"):
        await publish_project(contest.owner, project.artefacts, project.terms, test_set=project.test_set)
    checked = await owner.run("check credit")
    assert "within 1 hour of the deadline, or you lose 2,500 USDC" in checked
    assert "budget 21 USDC: pays 4 evaluations fee 5.25 USDC" in checked
    published = await owner.run("publish credit --yes")
    assert "pool 5,000 USDC" in published
    assert "give a copy to a colleague" in published
    assert "is not an amount such as '100 USDC'" in await owner.run("top-up 1 --budget", "1 ETH")
    await owner.run("top-up 1 --budget", "4 USDC")
    market = contest.market.deployment.model_submission
    assert await fetch_token_balance(contest.market.rpc, owner.token, market) == 5_025 * USDC

    await contest.market.certify(Verdict())
    await contest.entrant(0).holdout.register(1, contest.entrant(0).address, build_commitment(contest, salt))
    await contest.warp((await contest.fetch()).release_from)
    assert "could cancel this competition only until" in await owner.run("close 1")
    assert "Operators first score" in await owner.run("release-test-set 1")
    await contest.end_check(Verdict(champion_score=-500_000, challenger_score=-500_000))
    await win_by_luck(owner, salt)

    shown = await owner.run("show 1")
    assert "baseline log loss 0.5000 on the test set champion submission 2, log loss 0.4900" in shown
    assert "The win may be luck" in shown
    assert "licence Apache-2.0" in shown
    assert shown.endswith("# status outcome log loss gain 2 FINAL IMPROVED 0.4900 0.01000")
    assert "until block" not in shown
    reward = 2_500 * USDC + 10_000 * (project.terms.reward_rate * USDC // 10**18)  # the folder's has 18 decimals
    assert f"WON log loss 0.4900 - 1 project 1: {reward / USDC:,g} USDC, won by 0x" in await owner.run("list")
    assert json.loads(await owner.run("show 1 --json"))["token"]["decimals"] == 6
    assert "closed project 1" in await owner.run("close 1")


async def test_fee_follows_the_gas_price_and_limits_are_reported_before_any_payment(owner: Owner) -> None:
    market = owner.contest.market
    contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))

    async def set_gas_price(gwei: int) -> None:
        await market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex((gwei - 1) * 10**9))  # the tip is 1 gwei
        await market.rpc.call("evm_mine")

    await contract.send("setPrizeCap", owner.token, 5_000 * USDC)
    assert "reward pools at 5,000 USDC, and yours is 5,001 USDC" in await owner.run(INIT, "--prize", "5001 USDC")
    await set_gas_price(10)
    quote = "47.75 USDC: covers the operators' gas up to 19.1 gwei"
    assert f"{quote} (now 10 gwei)" in await owner.run(INIT, "--prize", "5000 USDC")
    await set_gas_price(30)
    published = await owner.run("publish credit --yes")
    assert f"{quote} (now 30 gwei)" in published
    assert 'Set fee = "150 USDC" in terms.toml' in published

    await contract.send("setDepositsStopped", True)
    nonce = await market.owner.fetch_next_nonce()
    for command in ("check credit", "publish credit --yes --accept second-project", "top-up 1 --pool 1USDC"):
        assert "deposits are stopped" in await owner.run(command)
    assert await market.owner.fetch_next_nonce() == nonce
