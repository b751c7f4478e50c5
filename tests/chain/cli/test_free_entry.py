"""Tests the whole way of an entrant without a key or coins, from the owner's table to the prize in its wallet."""

import asyncio
import json
import re
import shlex
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import lightgbm
import numpy as np
import pandas as pd
import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import TestServer as Server
from click.testing import CliRunner
from safetensors.numpy import load
from structlog.testing import capture_logs

from devnet.parts.anvil import Anvil
from devnet.token import USDC_MIN_FEE, deploy_usdc
from tests.kit.chain.anvil import until_mined
from tests.kit.chain.competition import Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, TestMarket, Verdict
from tests.kit.command_line import PASSWORD
from tests.kit.portable_python import run_portably, unpack_client
from tests.kit.relayer import RELAYER, let_the_relayer_win, run_relayer
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until
from tests.kit.wording import find_model_words
from zarathustra import Zarathustra, join
from zarathustra.authoring.competitions.next_round import fetch_finished_round
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.cli.main import cli
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.accounts.profiles import load_profile
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, save_network
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.signing.join_codes import parse_join_code, parse_join_link
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INIT = "project init waves --data waves.csv --target y --baseline linear --holdout 0.3 --deadline 2d"
INIT_PREDICTIONS = (
    "project init guess --predictions --data files --solution solution.csv --baseline-file baseline.csv "
    "--deadline 30d --prize '500 USDC'"
)
WALLET = "0x" + "77" * 20


@dataclass(frozen=True)
class Network:
    """A network with USDC and a relayer. Each user has a configuration folder, and only the owner has a key."""

    contest: Contest
    token: bytes

    async def run(self, user: str, command: str, *, status: int = 0) -> str:
        """Run a command, and return its output and its error on one line."""
        environ = {"ZARATHUSTRA_NETWORK": "network.json", "XDG_CONFIG_HOME": str(self.contest.folder / user)}
        if user == "owner":
            environ |= {"ZARATHUSTRA_KEY_FILE": "owner.json", "ZARATHUSTRA_KEY_PASSWORD_FILE": "password"}
        ended = await asyncio.to_thread(CliRunner().invoke, cli, shlex.split(command), env=environ)
        assert ended.exit_code == status, (ended.output, ended.exception)
        return " ".join(f"{ended.output} {ended.exception or ''}".split())

    async def publish(self, init: str) -> Contest:
        """Create and publish the competition, and train `good.txt` and `poor.txt` on its rows."""
        assert "leaderboard 200 more rows" in await self.run("owner", init)
        assert "leaderboard kept by http" in await self.run("owner", "project publish waves --yes")
        await self.contest.market.certify(Verdict())
        await self.run("ada", "project pull 1 entry")
        train("good.txt", 60)
        train("poor.txt", 1)
        project = load_project(Path("waves"))
        return replace(self.contest, artefacts=project.artefacts, test_set=project.test_set)

    async def release(self, contest: Contest) -> str:
        await contest.warp((await contest.fetch()).release_from)
        output = await self.run("owner", "project release-test-set 1")
        [baseline] = await score_test_set(contest.artefacts, contest.test_set)
        await contest.end_check(Verdict(baseline.code, baseline.champion_score, baseline.challenger_score))
        return output

    def read_brief(self) -> str:
        return (self.contest.folder / "entry" / "brief.md").read_text()


@pytest_asyncio.fixture
async def network(anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch) -> AsyncIterator[Network]:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(Path("owner.json"), ACCOUNTS[OWNER], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    x, noise = np.random.default_rng(0).uniform(-3, 3, (2, 2_000))
    pd.DataFrame({"x": x, "y": x + 3 * np.sin(3 * x) + noise / 10}).to_csv("waves.csv", index=False)
    usdc = await deploy_usdc(market.contributor)
    contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
    await contract.send("setToken", usdc.address, USDC_MIN_FEE)
    for account in (market.owner.address, RELAYER):
        await usdc.give(account)
    async with serve_store(tmp_path / "store") as url:
        file = NetworkFile((anvil.url,), url, market.record, engines=PROCESSOR_ENGINES, formats=OPT_IN_FORMATS)
        async with open_client(file.network, ACCOUNTS[OWNER]) as client:
            client.writer.fetch = client.reader.artefacts.fetch  # the test market reads and writes through one object
            async with (
                prepare_contest(replace(market, artefacts=client.writer), tmp_path) as contest,
                run_relayer(contest, in_background=True, max_bonds=(f"0x{usdc.address.hex()}=1000",)) as relayer,
            ):
                urls = {"upload_url": contest.upload_url, "relayers": (relayer.url,)}
                save_network(replace(file, tokens={"USDC": usdc.address}, **urls), Path("network.json"))
                with capture_logs():  # the relayer would log into the output of commands
                    yield Network(replace(contest, project_id=1), usdc.address)


def train(file: str, trees: int) -> None:
    rows = pd.read_parquet("entry/train.parquet")
    model = lightgbm.LGBMRegressor(n_estimators=trees, n_jobs=1, verbose=-1).fit(rows[["x"]], rows["y"])
    model.booster_.save_model(file)


async def test_one_command_puts_the_prize_into_the_wallet(network: Network) -> None:
    async def is_paid() -> bool:
        return await fetch_token_balance(contest.market.rpc, network.token, bytes.fromhex(WALLET[2:])) == 500 * 10**6

    run, contest = network.run, await network.publish(f"{INIT} --prize '500 USDC'")
    assert "--pay-to YOUR_WALLET" in network.read_brief()
    early = await run("ada", "submission dry-run 1 good.txt")
    (score,) = re.findall(r"RMSE [\d.]+", early)
    assert re.search(rf"score {score} on \S+ training rows \(baseline", early)
    entered = await run("ada", f"submission submit 1 good.txt --pay-to {WALLET} --note '60 trees'")
    assert f"prize goes to {WALLET}" in entered
    assert "You do not have to come back, as long as" in entered
    assert "warning" not in entered
    assert re.search(r"estimate On the public rows, it scored better .* test against luck.* about 500 USDC", entered)
    assert "You do not have to come back" in await run("ada", "submission list")
    assert "at most 200" in await run("ada", f"submission submit 1 poor.txt --note {'x' * 201}", status=1)
    worse = await run("ada", f"submission submit 1 poor.txt --force --pay-to {WALLET}")
    await network.release(contest)
    await let_the_relayer_win(contest)
    await until_mined(contest.market.rpc, is_paid)
    assert f"a prize of 500 USDC, which has been paid out to {WALLET}" in await run("ada", "submission resume")
    await run("visitor", "project export 1 hub --hugging-face")
    await run("visitor", "project predict hub waves.csv")
    author = re.search(r"account created (0x\w+)", entered)[1]
    assert f"`{author.lower()}` | RMSE" in (contest.folder / "hub/README.md").read_text()

    good, poor = (re.search(r"leaderboard RMSE (\S+)", text)[1] for text in (entered, worse))
    listed = await run("ada", "submission list --tickets another-machine")
    table = rf"baseline has RMSE .* 1 \S+ \S+ {good} \S+ won 60 trees 2 \S+ \S+ {poor} \S+ registered"
    assert re.search(rf"{table} This account won the prize of [\d.,]+ \w+\.$", listed)
    assert re.fullmatch(r"2\.\d\d?", poor)
    late = await run("visitor", "submission dry-run 1 poor.txt --force")
    assert (
        "none: the competition is over ranking it would have had place 2, as a further entry beside 1 entrant" in late
    )


async def test_class_joins_by_code_chooses_its_entries_and_is_ranked_without_a_claim(network: Network) -> None:
    async def list_counting(user: str, choice: str = "") -> dict[str, bool]:
        rows = json.loads(await run(user, f"submission choose 1 {choice} --json"))
        return {row["parameters_cid"]: row["counts"] for row in rows}

    async def is_ranked() -> bool:
        rows = json.loads(await run("ada", "project leaderboard 1 --json"))["final"]["rows"]
        return [(row["name"].split()[0], row["evidence"].lower()) for row in rows] == [("Student", "checked")] * 2

    run, contest = network.run, await network.publish(f"{INIT} --invited")
    assert ('account join "YOUR_LINK"' in network.read_brief(), "withdraw" in network.read_brief()) == (True, False)
    ada, bob = (
        one["code"] for one in json.loads(await run("owner", "project invite 1 --count 2 --json"))["invitations"]
    )
    assert "add `join` (--join CODE)" in await run("ada", "submission submit 1 good.txt", status=1)
    entered = await run("ada", f"submission submit 1 good.txt --join {ada} --name Ada --note okafor")
    assert "You do not have to come back" in entered
    assert "bond" not in entered
    assert "warning" not in entered
    assert "okafor" in await run("ada", "submission list")  # which signs a request for it
    assert "has used this join code" in await run("bob", f"submission submit 1 good.txt --join {ada}", status=1)

    address = json.loads(await run("bob", "account show --json"))["address"]
    await contest.market.rpc.call("anvil_setBalance", address, hex(ETHER))
    assert '"relayer":' not in await run("bob", f"submission submit 1 good.txt --join {bob} --name Bob --json")
    for user in ("ada", "bob"):
        worse = await run(user, "submission submit 1 poor.txt --force")
        assert "does not count, because another of your entries has the best public score" in worse
        assert "counts no" in worse
    good, poor = counting = await list_counting("ada")
    assert counting == {good: True, poor: False}
    assert await list_counting("ada", poor[:20]) == {good: False, poor: True}
    assert await list_counting("ada", "--latest") == counting
    assert "picked 2" in await run("bob", "submission choose 1 2 --tickets another-machine")
    [listed] = json.loads(await run("bob", "submission list --json"))
    assert [(one["status"], one["public_score"] < 0) for one in listed["entries"]] == [
        ("not counted", True),
        ("registered", True),
    ]
    assert await list_counting("ada", good[:20]) == {good: True, poor: False}
    assert "does not count, because you have chosen" in await run("ada", "submission submit 1 poor.txt --force")

    await network.release(contest)
    await until(is_ranked)
    assert "too late" in await run("bob", f"submission choose 1 {good}", status=1)
    ranked = await run("bob", "submission resume")
    assert ("place 2 of 2" in ranked, "has the ranking" in ranked, "warning" in ranked) == (
        True,
        True,
        False,
    )
    assert (await contest.fetch()).claims == 0


async def test_entrant_without_a_key_or_coins_sees_its_place_and_receives_the_prize(
    network: Network, monkeypatch
) -> None:
    run, contest = network.run, await network.publish(f"{INIT} --prize '500 USDC'")
    assert "free through a relayer" in await run("ada", "submission quote 1")
    assert "You need no key and no ETH" in network.read_brief()
    monkeypatch.setenv("XDG_CONFIG_HOME", str(contest.folder / "bob"))
    monkeypatch.setenv("ZARATHUSTRA_NETWORK", "network.json")
    first = await asyncio.to_thread(Zarathustra.from_profile().project(1).submit, "poor.txt", force=True, note="stump")
    assert (first.stage, first.is_free, first.placement.place) == ("registered", True, 1)
    own = await asyncio.to_thread(Zarathustra.from_profile().project(1).list_entries)
    assert pd.DataFrame(own)[["note", "public_score"]].to_numpy().tolist() == [["stump", first.placement.score]]
    entered = await run("ada", "submission submit 1 good.txt --name Ada")
    assert "account created 0x" in entered
    assert re.search(r"on the public rows: place 1 of 2 estimate .* registered Your entry is registered", entered)
    assert "warning" not in entered
    public = json.loads(await run("bob", "project leaderboard 1 --json"))["public"]
    assert [row["name"] for row in public["rows"]] == ["Ada", ""]
    assert "labels are secret" in await run("bob", "project leaderboard 1 --verify", status=1)

    await network.release(contest)
    await contest.wait_for(lambda competition: competition.claims > 0)  # although Ada has named no wallet
    assert "with its own bond. You can go offline" in await run("ada", "submission resume")
    assert "ranking place 2 of 2" in await run("bob", "submission resume")

    await let_the_relayer_win(contest)
    assert "`zarathustra account withdraw --token USDC --to ADDRESS`" in await run("ada", "submission resume")
    assert "--to" in await run("ada", "account withdraw --token USDC", status=1)
    assert "withdrawn 500 USDC" in await run("ada", f"account withdraw --token USDC --to {WALLET}")
    assert await fetch_token_balance(contest.market.rpc, network.token, bytes.fromhex(WALLET[2:])) == 500 * 10**6
    assert "balance 0 ETH" in await run("ada", "account show")

    boards = await run("ada", "project leaderboard 1 --verify")
    assert "operators 0 winner 2 0x" in boards
    assert boards.count("1 Ada (you)") == 2
    assert boards.endswith("every public score and place is right.")
    assert len(load((await fetch_finished_round(contest.reader, 1)).artefacts.data)["x"]) == 1_200 + 200


@pytest.mark.slow
async def test_no_command_or_file_calls_predictions_a_model(network: Network) -> None:
    async def run(user: str, *commands: str, status: int = 0) -> None:
        for command in commands:
            assert find_model_words(await network.run(user, command, status=status)) == [], command

    write_solution()
    await run("owner", INIT_PREDICTIONS, "project check guess", "project publish guess --yes")
    await network.contest.market.certify(Verdict())
    looking = ("project show 1", "project leaderboard 1", "submission dry-run 1 solution.csv", "submission list")
    await run("ada", "project list", "project pull 1 entry", "submission quote 1", "submission submit 1 solution.csv")
    await run("ada", f"submission submit 1 solution.csv --pay-to {WALLET}", "submission resume", *looking)
    await run("ada", "submission submit 1 waves.csv", "submission submit 1 password", status=1)

    project = load_project(Path("guess"))
    contest = replace(network.contest, artefacts=project.artefacts, test_set=project.test_set)
    assert find_model_words(await network.release(contest)) == []
    await let_the_relayer_win(contest)
    await run("ada", "submission resume", "submission show 1 0", "submission show 1 2", *looking)
    for name in ("guess/terms.toml", "guess/metadata.json", "entry/brief.md"):
        assert find_model_words((contest.folder / name).read_text()) == [], name


def write_solution() -> None:
    rows = (pd.read_csv("waves.csv") + 0.01).rename(index="Köln {}".format).rename_axis("id")  # others are public
    rows["x"].rename("y").to_csv("baseline.csv")
    Path("files").mkdir()
    rows["x"].to_csv("files/test.csv")
    rows["y"].to_csv("solution.csv")


FIRST_NOTEBOOK = """
account = zarathustra.connect(URL)
print(account.save_secret(), account)
predictions, models = account.project(2), account.project(1)
sample = predictions.pull_to("rows") / "sample_submission.csv"
print(predictions.dry_run(sample))
print(predictions.submit(sample))
models.pull_to("table")
print(models.dry_run("good.txt"))
print(position := models.submit("good.txt", note="60 trees"))
assert 0 < position.public_score < 1
account.set_name("Waves", members=["Ada", "Bob"])
"""
SECOND_NOTEBOOK = """
from zarathustra.cli.main import main
account = zarathustra.connect(URL, secret="zarathustra-secret.txt")
print(account)
print(account.project(1).submit("good.txt"))
account.save_profile()
main(["submission", "list"])
"""


async def test_secret_and_model_file_win_from_a_fresh_notebook_without_linux(network: Network, tmp_path) -> None:
    contest, client = await network.publish(f"{INIT} --prize '500 USDC'"), unpack_client(tmp_path / "client")
    write_solution()
    await network.run("owner", INIT_PREDICTIONS)
    await network.run("owner", "project publish guess --yes")
    await contest.market.certify(Verdict())
    website = web.Application()
    website.router.add_static("/", tmp_path)
    async with Server(website) as server:
        url = f"URL = {str(server.make_url('/'))!r}"
        entered = await run_portably(client, tmp_path / "first", url + FIRST_NOTEBOOK)
        await network.release(contest)
        claimed = await run_portably(client, tmp_path / "second", url + SECOND_NOTEBOOK)
    assert entered.count("leaderboard RMSE") == entered.count("place 1 of 1") == 2
    assert ("test set RMSE 0." in claimed, "prize 500 USDC if it wins" in claimed) == (True, True)
    assert "60 trees" in claimed
    assert (tmp_path / "zarathustra-secret.txt").read_text()[-40:-20] not in entered + claimed

    await let_the_relayer_win(contest)
    await network.run("third", "account restore zarathustra-secret.txt")
    [row] = json.loads(await network.run("third", "project leaderboard 1 --json"))["teams"]
    assert row["members"] == ["Ada", "Bob"]
    assert "withdrawn 500 USDC" in await network.run("third", f"account withdraw --token USDC --to {WALLET}")


@pytest_asyncio.fixture
async def links(network, tmp_path, monkeypatch) -> AsyncIterator[dict[tuple[str, int], str]]:
    """Ada's and Ben's links to two classes. Python shares its configuration folder with the commands of "lab"."""

    async def serve_network(_request) -> web.Response:
        return web.Response(text=published)

    published = (tmp_path / "network.json").read_text()
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "lab"))
    await network.publish(f"{INIT} --invited")
    (pd.read_csv("waves.csv") + 0.01).to_csv("waves.csv", index=False)  # a test set serves one class at a time
    await network.run("owner", f"{INIT} --invited".replace("init waves", "init second"))
    await network.run("owner", "project publish second --yes")
    await network.contest.market.certify(Verdict())
    (app := web.Application()).router.add_get("/network.json", serve_network)
    async with Server(app) as server:
        found = {}
        for project in 1, 2:
            invited = json.loads(await network.run("owner", f"project invite {project} --count 2 --json"))
            for name, one in zip(("Ada", "Ben"), invited["invitations"], strict=True):
                found[name, project] = parse_join_code(one["code"]).to_link(str(server.make_url("")), name)
        yield found


async def test_named_account_is_never_signed_out(network, links, monkeypatch):
    await network.run("lab", f"--profile ben account join {links['Ben', 1]}")
    await asyncio.to_thread(join, links["Ada", 1])
    submit = "submission submit 1 good.txt"
    assert "may be somebody else's" in await network.run("lab", submit, status=1)
    assert "signed in as Ben" in await network.run("lab", f"--profile ben {submit}")
    await asyncio.to_thread(Zarathustra.from_profile("ben").project(1).submit, "good.txt")
    for variable, value in {"ZARATHUSTRA_PROFILE": "ben", "ZARATHUSTRA_KEY_FILE": load_profile("ben").key_file}.items():
        with monkeypatch.context() as environment:
            environment.setenv(variable, str(value))
            project = Zarathustra.from_profile().project(1)
            chosen = await asyncio.to_thread(CliRunner().invoke, cli, "submission choose 1")
        assert (chosen.exit_code, project.network.is_account_explicit) == (0, True)


async def test_students_on_a_shared_computer_submit_only_as_themselves(network, links):
    async def run(command: str, status: int = 0) -> str:
        return await network.run("lab", command, status=status)

    async def list_entered() -> list[tuple[str, int]]:
        accounts = {key: parse_join_link(link)[1].address for key, link in links.items()}
        fetch_choice = network.contest.reader.holdout.fetch_choice
        return [key for key, account in accounts.items() if (await fetch_choice(key[1], account)).sequence]

    joined = await run(f"account join {links['Ada', 1]}")
    assert ("signed in as Ada" in joined, "the host can read each entry" in joined) == (True, True)
    closing = format_date((await network.contest.fetch()).deadline - 60)
    assert f"submit before {closing}" in joined
    assert f"Submit before {closing}" in network.read_brief()
    assert f"entries close {closing}" in await run("project show 1")
    await run(f"account join {links['Ada', 2]}")
    assert "no private entries" in await run("submission submit 1 good.txt --hide-scores", 1)
    assert await list_entered() == []
    entered = await run("submission submit 1 good.txt")
    assert ("signed in as Ada" in entered, "and grades it" in entered) == (True, True)
    assert "Ada" not in await run("project leaderboard 1 --json")
    assert Zarathustra.from_profile().project(1).network.address == (
        (await asyncio.to_thread(join, links["Ada", 1])).network.address
    )

    adas_notebook = await asyncio.to_thread(join, links["Ada", 2])
    await run(f"account join {links['Ben', 1][:-30]}", 1)
    assert "may be somebody else's" in await run("submission submit 2 good.txt", 1)
    await run(f"account join {links['Ada', 2]}")
    await asyncio.to_thread(join, links["Ben", 1])
    for command in "submit 1 good.txt", "submit 2 good.txt", "choose 2 --default":
        assert "may be somebody else's" in await run(f"submission {command}", 1)
    with pytest.raises(Invalid, match="may be somebody else's"):
        await asyncio.to_thread(Zarathustra.from_profile().project(2).submit, "good.txt")
    await asyncio.to_thread(adas_notebook.submit, "good.txt")  # a script may hold several students' handles
    await run(f"account join {links['Ben', 1]}")
    assert "you are not signed in" in await run("submission submit 2 good.txt", 1)
    assert "signed in as Ben" in await run("submission submit 1 good.txt")
    assert await list_entered() == [("Ada", 1), ("Ben", 1), ("Ada", 2)]
    assert (await run("project list")).split()[-1] == "2"  # the entries of the oldest project
    profile = joined.partition("with the profile ")[2].split()[0]
    assert "signed in as Ada" in await run(f"--profile {profile} submission choose 1")

    await network.contest.warp((await network.contest.fetch()).details.release_until + 1)
    await network.contest.owner.holdout.send_if_due("skip", 1)
    for command in "submission list", "project leaderboard 1", "submission resume":
        output = await run(command)
        assert ("host grades" in output, "did not provide" in output, "called off" in output) == (True, False, False)
