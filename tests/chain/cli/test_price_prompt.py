"""At a terminal, `submit` asks for a price that no dry run gives."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

from click.testing import CliRunner

from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, OWNER, Verdict
from tests.kit.command_line import fill_folder
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model
from tests.kit.publishing import publish_project
from zarathustra.cli.contributor import submit
from zarathustra.cli.errors import to_document
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TERMS = replace(LINE_TERMS, reward_rule=RewardRule.CAPPED, reward_rate=2 * 10**11, max_reward=ETHER, pool=ETHER)
MODEL = build_model(0.9999)


async def test_small_gain_is_named_and_its_price_is_asked_for(market, anvil, tmp_path, monkeypatch):
    async def run(answers, *options):
        files = "--network network.json --key-file ada.json --password-file password --tickets tickets"
        arguments = ["2", "small.safetensors", *files.split(), *options]
        return await asyncio.to_thread(CliRunner().invoke, submit.submit, arguments, input=answers)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr(submit, "sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))
    (tmp_path / "small.safetensors").write_bytes(MODEL)
    async with fill_folder(market, anvil.url, tmp_path, {"ada": ACCOUNTS[CONTRIBUTOR]}) as file:
        async with open_client(file.network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            await publish_project(owner, build_artefacts(), TERMS)
            await market.certify(Verdict())
            (await fetch_champion_record(owner.reader, 2)).save_dry_run(compute_cid(MODEL), Outcome.NOT_IMPROVED, 0)

        unaccepted = to_document((await run("0.1 ETH\n")).exception)["findings"]
        assert [finding["rule"] for finding in unaccepted] == ["model-fits-in-scores", "price-needed"]
        declined = await run("\n", "--accept", "model-fits-in-scores")
        assert [finding.rule for finding in declined.exception.findings] == ["price-needed"]
        assert (await market.reader.fetch_stored_project(2)).submission_count == 1

        answered = await run("1\n5 ETH\n0.1 ETH\n", "--accept", "model-fits-in-scores")

    assert answered.exception is None
    for text in ("Your gain over the champion is too small", "smallest win", "needs a unit", "no win earns more"):
        assert answered.output.count(text) == 1
    assert (await market.reader.fetch_offer(2, 1)).price == ETHER // 10
