"""Tests of `project export --hugging-face` on the real contracts. huggingface_hub reads the card."""

import json
from dataclasses import replace
from html import unescape

import pytest
from huggingface_hub import ModelCard
from markdown_it import MarkdownIt

from devnet.example import load_artefacts
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, Verdict
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import fill_folder, run_command
from tests.kit.dry_runs import record_win
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, compute_loss
from tests.kit.publishing import publish_project
from zarathustra import load_predictor
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.network.client import open_client

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

SUBMIT = "submission submit 2 entry.safetensors --force --accept model-fits-in-scores"
MARKUP = '<img src=x> ![a](https://example.org) **b** `c` &amp; | " : \\ 🎉 #'


class Market:
    def __init__(self, market, network, folder):
        self.market, self.network, self.folder = market, network, folder

    async def publish(self, artefacts, **about):
        metadata = json.dumps(json.loads(artefacts.metadata) | about).encode()
        async with open_client(self.network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            await publish_project(owner, replace(artefacts, metadata=metadata), replace(LINE_TERMS, dispute_blocks=20))

    async def win(self, account, before, after):
        (self.folder / "entry.safetensors").write_bytes(build_model(after))
        await record_win(self.network, 2, build_model(after), self.folder)
        await run_command(self.folder, account, *SUBMIT.split())
        champion, challenger = map(build_artefacts().spec.measure.to_score, (before, after))
        verdict = replace(IMPROVED, champion_score=champion, challenger_score=challenger)
        return (await certify_and_publish(self.market, self.network, verdict)).task_id

    async def export(self, project, *options, status=0):
        command = "project", "export", project, "hub", "--hugging-face", *options
        return " ".join("".join(await run_command(self.folder, "ada", *command, status=status)).split())

    def read_card(self):
        return ModelCard.load(self.folder / "hub/README.md")


@pytest.fixture
async def network(market, anvil, tmp_path):
    accounts = {"owner": ACCOUNTS[OWNER], "ada": ACCOUNTS[CONTRIBUTOR]}
    async with fill_folder(market, anvil.url, tmp_path, accounts) as file:
        yield Market(market, replace(file, formats=OPT_IN_FORMATS).network, tmp_path)


async def test_card_has_the_licence_the_score_and_every_win_that_stands(network, market, tmp_path):
    ada, owner = (format_address(account.address) for account in (market.contributor, market.owner))
    baseline = build_artefacts().spec.measure.to_score(1)
    await network.publish(build_artefacts())
    await market.certify(Verdict(champion_score=baseline, challenger_score=baseline))
    await network.win("ada", 1, 0.5)
    false_verdict = await network.win("ada", 0.5, 0.375)
    await market.center.dispute(false_verdict, bond=(await market.reader.fetch_limits()).dispute_bond)
    await market.center.resolve(false_verdict, is_overturned=True)
    await network.win("owner", 0.5, 0.25)

    await network.export("2")

    card = network.read_card()
    [result] = card.data.eval_results
    assert (card.data.license, card.data.library_name, result.metric_type) == ("apache-2.0", "pytorch", "mae")
    assert result.metric_value == pytest.approx(0.25)
    assert compute_loss((tmp_path / "hub/model.safetensors").read_bytes()) == 0.25
    assert f"| 1 | `{ada}` | MAE 1.000 → 0.5000 |\n| 3 | `{owner}` | MAE 0.5000 → 0.2500 |\n\n" in card.text
    assert "can be disputed" in card.text

    await network.publish(build_artefacts(), predecessor=2)
    await market.certify(Verdict())
    assert "--force" in await network.export("3", status=1)
    await network.export("3", "--force")
    assert f"project 2 of `{owner}`, which was improved by `{ada}`, `{owner}`." in network.read_card().text


async def test_owners_text_stays_text_and_a_plain_graph_loads(network, market, tmp_path):
    paragraphs = [MARKUP, "---", "## Credits", "1. one", "- two", "> three", "```", "[a]: b"]
    texts = {"title": MARKUP, "licence": MARKUP, "tags": [MARKUP, "no"], "description": "\n\n".join(paragraphs)}
    await network.publish(load_artefacts(), **texts, predecessor=2)
    assert "no verified score" in await network.export("2", status=1)
    assert "project's id" in await network.export(".", status=2)
    assert not (tmp_path / "hub").exists()
    await market.certify(Verdict())

    await network.export("2")

    card = network.read_card()
    html = MarkdownIt().render(card.text).splitlines()
    own = [*html[: 1 + len(paragraphs)], html[-1]]
    assert list(map(unescape, own)) == [f"<h1>{MARKUP}</h1>", *(f"<p>{text}</p>" for text in (*paragraphs, MARKUP))]
    assert all(line.count("<") == 2 for line in own)
    assert "https://" not in card.content
    assert (card.data.license, card.data.tags[-1]) == ("other", "no")
    assert load_predictor(tmp_path / "hub").to_onnx()
