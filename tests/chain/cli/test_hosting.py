"""Tests the owner's commands on the real contracts: a class with join codes, and the payment of relayers."""

import asyncio
import csv
import json
import os
import re
import shlex
import shutil
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import pytest_asyncio
from aiohttp import web
from sklearn.linear_model import LinearRegression
from sklearn.tree import DecisionTreeRegressor

import zarathustra
from devnet.parts.anvil import Anvil
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, ENTRANTS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.command_line import PASSWORD, open_api, run_command
from tests.kit.forked_cli import fork_command
from tests.kit.relayer import FUNDS, RELAYER, RunningRelayer, fetch_balance, run_relayer
from tests.kit.store.stores import serve_store
from tests.kit.tables import write_credit_table
from tests.kit.waiting import until, within
from zarathustra import create_competition
from zarathustra.core.competition import Choice
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.relaying.client import RelayedAccount
from zarathustra.runtime.http import serve_http
from zarathustra.sdk.competitions.host.reuse import validate_unused
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, load_network, save_network
from zarathustra.sdk.publishing.flow import publish_folder
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.signing.join_codes import parse_join_code, sign_admission
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@dataclass(frozen=True)
class Host:
    """An owner with a table, on a network with one relayer."""

    contest: Contest
    relayer: RunningRelayer

    async def run(self, *arguments: str, account: str = "owner", status: int = 0) -> str:
        out, err = await run_command(self.contest.folder, account, "project", *arguments, status=status)
        return err if status else out

    async def init(self, *arguments: str, folder: str = "credit") -> None:
        data = ("--data", "credit.csv", "--target", "status", "--holdout", "0.3", "--baseline", "linear")
        await self.run("init", folder, *data, "--deadline", "30d", *arguments)

    async def fetch_paid(self) -> int:
        return await fetch_balance(self.contest, RELAYER) - FUNDS


@pytest_asyncio.fixture
async def host(anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch) -> AsyncIterator[Host]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    write_credit_table(tmp_path / "credit.csv", rows=2_100)
    (tmp_path / "password").write_text(PASSWORD)
    for name, key in {"owner": ACCOUNTS[OWNER], "student": ENTRANTS[0]}.items():
        save_ecdsa_keystore(tmp_path / f"{name}.json", key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=PROCESSOR_ENGINES, formats=OPT_IN_FORMATS)
        async with (
            open_client(network.network, ACCOUNTS[OWNER]) as owner,
            prepare_contest(replace(market, artefacts=owner.writer), tmp_path) as contest,
            run_relayer(contest) as relayer,
        ):
            owner.writer.fetch = owner.reader.artefacts.fetch  # the test market reads and writes through one object
            network = replace(network, upload_url=contest.upload_url, relayers=(relayer.url,))
            save_network(network, tmp_path / "network.json")
            yield Host(contest, relayer)


async def test_class_costs_fees_and_the_quote_and_its_join_codes_admit_students(host: Host, tmp_path: Path) -> None:
    await host.init("--invited", "--entries", "2")
    published = json.loads(await host.run("publish", "credit", "--entrants", "30", "--yes", "--json"))
    await host.contest.market.certify(Verdict())
    offer = await host.relayer.client.fetch_offer(1)
    assert (published["pool"], published["paid_relayers"], offer.has_leaderboard) == (0, [host.relayer.url], True)
    assert int(published["quotes"][0]["price"]) == offer.paid == await host.fetch_paid() > 0
    assert "2 entries count for each join code" in await host.run("show", "1")

    (tmp_path / "names.txt").write_text("Lovelace, Ada\n\nGrace\n")
    ada, grace = csv.DictReader((await host.run("invite", "1", "--names", "names.txt")).splitlines())
    student, deployment = host.contest.entrant(0), host.contest.market.deployment
    domain = Domain(deployment.chain_id, deployment.find_holdout(1).address)
    admission = sign_admission(domain, parse_join_code(ada["code"]), student.address)
    await student.holdout.choose(1, student.address, Choice((b"c" * 32,), 1), admission=admission)

    joined, waiting = csv.DictReader((await host.run("invite", "1", "--names", "names.txt")).splitlines())
    assert (joined["code"], joined["account"].lower(), waiting) == (ada["code"], f"0x{student.address.hex()}", grace)
    assert "only the host" in await host.run("invite", "1", "--count", "1", account="student", status=1)

    contest = replace(host.contest, project_id=1)
    await contest.warp((await contest.fetch()).release_from)
    await host.run("release-test-set", "1")
    await contest.end_check(Verdict())
    assert "project leaderboard 1" in await host.run("release-test-set", "1")
    assert "relayers rank the entries" in await host.run("show", "1")


async def test_class_goes_from_a_roster_to_grades_without_a_word_about_money(host: Host, tmp_path: Path) -> None:
    printed, requests = [], []

    async def run(command: str) -> str:
        out, err = await run_command(tmp_path, "owner", "project", *command.split())
        printed.append(out + err)
        return out

    async def run_student(command: str, *, status: int = 0) -> str:
        process = await fork_command(command.split(), tmp_path, {**os.environ, "XDG_CONFIG_HOME": str(tmp_path / "s")})
        printed.append(b"".join(await within(process.communicate())).decode())
        assert process.returncode == status, printed[-1]
        return printed[-1]

    async def serve_network(request: web.Request) -> web.Response:
        requests.append(request.raw_path)
        return web.Response(text=(tmp_path / "network.json").read_text())

    async def work_during(request):
        task = asyncio.ensure_future(request)

        async def is_done() -> bool:
            await host.relayer.relayer.registrations.step()
            return task.done()

        await until(is_done)
        return task.result()

    rows = pd.DataFrame({"x": np.random.default_rng(0).uniform(0, 9, 2_100)})
    rows.assign(y=1_000 * rows["x"] ** 2).to_csv(tmp_path / "rents.csv", index=False)
    (tmp_path / "roster.csv").write_text(
        "First name,Last name,Email\nAda,Lovelace,ada@example.org\n=1+1,,al@example.org"
    )
    await run("init rents --data rents.csv --target y --holdout 0.3 --baseline linear --deadline 30d --invited")
    await run("publish rents --leave-test-set --yes")
    await host.contest.market.certify(Verdict())
    (app := web.Application()).router.add_get("/{path:.*}", serve_network)
    async with serve_http(app, "127.0.0.1:0") as port:
        invite = f"invite 1 --names roster.csv --website http://127.0.0.1:{port}"
        old, _ = csv.DictReader((await run(invite)).splitlines())
        ada, _ = csv.DictReader((await run(f"{invite} --replace ada@example.org")).splitlines())
        assert "has replaced this join link" in await run_student(f"account join {old['link']}", status=1)
        await run_student(f"account join {ada['link']}")
        notebook = await asyncio.to_thread(zarathustra.join, ada["link"])
    assert set(requests) == {"/network.json"}
    await run("extend 1 40d")
    await work_during(run_student("submission submit 1 rents/initial.safetensors"))
    model = DecisionTreeRegressor(max_depth=3).fit(rows, 1_000 * rows["x"] ** 2)
    await work_during(asyncio.to_thread(notebook.submit, model))
    assert "keeps the test set" in " ".join((await run_student("project show 1")).split())

    local = load_project(tmp_path / "rents")
    contest = replace(host.contest, project_id=1)
    await contest.warp((await contest.fetch()).release_from)
    await mine(contest.market.rpc, 65)  # until that block is final
    await host.relayer.work()
    [scores] = await score_test_set(local.artefacts, local.test_set)
    await contest.end_check(Verdict(scores.code, scores.champion_score, scores.challenger_score))
    await host.relayer.work()
    await run("grades 1 --names roster.csv --output grades.csv")
    graded, absent = pd.read_csv(tmp_path / "grades.csv").to_dict("records")
    rmse = (model.predict(rows) - 1_000 * rows["x"] ** 2).std()
    assert (graded["name"], graded["status"], graded["place"], graded["entries"]) == ("Ada Lovelace", "ranked", 1, 2)
    assert [graded["final_score"], graded["public_score"]] == pytest.approx([rmse, rmse], rel=0.1)
    assert (absent["name"], absent["status"], absent["entries"]) == ("'=1+1", "no entry", 0)
    assert (
        json.loads(await host.run("leaderboard", "1", "--json"))["final"]["rows"][0]["value"] == graded["final_score"]
    )
    assert pd.DataFrame(await asyncio.to_thread(notebook.list_entries))["test_value"].min() == graded["final_score"]
    assert not re.findall(r"(?i).*\b(?:prize|reward|bond|gas|treasury)s?\b.*", "".join(printed))


async def test_relayer_is_paid_once_despite_interruptions(host: Host, tmp_path: Path, monkeypatch) -> None:
    failures = [Invalid(Reason.NOT_FOUND, "no such project"), InterruptedError()]

    async def fail(*_arguments: object) -> None:
        raise failures.pop()

    await host.init("--prize", "2 ETH")
    async with open_client(load_network(tmp_path / "network.json"), ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
        with monkeypatch.context() as patch:
            patch.setattr(RelayedAccount, "report_payment", fail)
            with pytest.raises(InterruptedError):
                await publish_folder(owner, tmp_path / "credit")
            price = await host.fetch_paid()
            assert await publish_folder(owner, tmp_path / "credit") == 1

    assert "is paid already" in await host.run("pay-relayers", "1")
    shutil.rmtree(tmp_path / "zarathustra" / "payments")  # as on another machine
    await host.run("pay-relayers", "1", "--yes")
    assert (await host.relayer.client.fetch_offer(1)).paid == await host.fetch_paid() == price > 0

    write_credit_table(tmp_path / "credit.csv", rows=2_200, seed=1)
    await host.init("--prize", "2 ETH", folder="second")
    await host.contest.market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex(45 * 10**9))
    await host.contest.market.rpc.call("evm_mine")
    refusal = " ".join((await host.run("publish", "second", "--yes", status=1)).split())
    assert re.search("no relayer can be paid.* --max-relayer-price", refusal)
    printed = await host.run("publish", "second", "--yes", "--force")
    assert re.search("may not be free .* --max-relayer-price .* published project 2", " ".join(printed.split()))
    assert await host.fetch_paid() == price
    await host.run(*shlex.split(re.search("for free entry +zarathustra project (.*)", printed)[1]), "--yes")
    assert (await host.relayer.client.fetch_offer(2)).paid == await host.fetch_paid() - price > 0
    await host.contest.market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex(15 * 10**9))
    await host.contest.market.rpc.call("evm_mine")
    top_up = partial(open_api(tmp_path, "owner").project(1).pay_relayers, entrants=50, top_up=True)
    assert await asyncio.to_thread(top_up) == [host.relayer.url]
    assert (await host.relayer.client.fetch_offer(1)).paid == price + 10**17  # the default limit


async def test_corrected_class_keeps_its_roster_and_the_old_test_set_stays_secret(host: Host, tmp_path: Path) -> None:
    await host.init("--invited")
    await host.run("publish", "credit", "--leave-test-set", "--yes")
    await host.contest.market.certify(Verdict())
    pd.read_csv(saved := tmp_path / "credit.split.csv")[5:].to_csv(saved, index=False)
    await host.run("close", "1")
    await host.init("--invited", "--data", saved.name, "--deadline", "40d", folder="corrected")
    await host.run("publish", "corrected", "--leave-test-set", "--yes")
    await host.contest.market.certify(Verdict())
    (tmp_path / "names.txt").write_text("Ada\n")
    assert "join-2-" in await host.run("invite", "2", "--names", "names.txt")

    closed = replace(host.contest, project_id=1)
    await closed.warp((await closed.fetch()).release_from)
    await mine(closed.market.rpc, 65)  # until that block is final
    await host.relayer.work()
    assert not (await closed.fetch()).has_data


async def test_class_is_created_paid_for_and_joined_from_python(host: Host, tmp_path: Path) -> None:
    owner, folder = open_api(tmp_path, "owner"), tmp_path / "class"
    rows = pd.DataFrame({"x": np.random.default_rng(0).uniform(0, 9, 800)})
    options = {"target": "y", "deadline": "30d", "baseline": "linear", "network": owner, "invited": True}
    await asyncio.to_thread(create_competition, folder, rows.assign(y=rows["x"] ** 2), holdout=0.7, **options)
    project = await asyncio.to_thread(owner.publish, folder, entrants=3, max_relayer_price="0.02 ETH")
    await host.contest.market.certify(Verdict())
    assert await host.fetch_paid() > 0  # the default 100 entrants cost more than this limit

    def join() -> None:
        student, [invitation] = open_api(tmp_path, "student").project(1), project.invite(["Ada"])
        for scale in (1, 1.1):
            model = LinearRegression().fit(rows, scale * rows["x"] ** 2)
            position = student.submit(model, fitted_on=rows, join=invitation.code, free=False, pay_to="0x" + "77" * 20)
            assert position.is_held
        first, second = student.choose()
        assert student.choose([first]) == {first: True, second: False}

    await asyncio.to_thread(join)


async def test_corrected_table_is_published_only_with_the_split_that_keeps_its_rows_hidden(host, monkeypatch):
    folder = host.contest.folder

    async def publish(name: str, *, status: int = 0) -> str:
        return " ".join((await host.run("publish", name, "--yes", status=status)).split())

    await host.init("--invited")
    await publish("credit")
    await host.contest.market.certify(Verdict())
    pd.read_csv(folder / "credit.csv")[1:].to_csv(folder / "edited.csv", index=False)
    saved = (folder / "credit.split.csv").rename(folder / "unseen.csv")
    await host.init("--invited", "--data", "edited.csv", folder="resplit")
    pd.read_csv(saved.rename(folder / "credit.split.csv"))[1:].to_csv(folder / "edited.csv", index=False)
    await host.init("--invited", "--data", "edited.csv", folder="corrected")
    assert "project 1's test set, which its release will publish" in await publish("corrected", status=1)

    await host.run("close", "1")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(folder / "another machine"))
    assert re.search(
        r"[56]\d% of the hidden rows .* public rows.* credit\.split\.csv", await publish("resplit", status=1)
    )
    assert "published project 2" in await publish("corrected")


async def test_test_set_is_published_again_only_if_its_competition_was_called_off(host, monkeypatch):
    folder = host.contest.folder
    await host.init("--prize", "1 ETH")
    assert "project notify 1" in await host.run("publish", "credit", "--yes")
    await host.contest.market.certify(Verdict())
    assert "reminders" in await host.run("notify", "1", "")
    await host.init("--prize", "2 ETH", folder="again")
    assert "already uses this test set" in await host.run("publish", "again", "--yes", status=1)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(folder / "another machine"))
    test_set = load_project(folder / "credit").test_set
    with pytest.raises(Invalid, match="project 1 already uses"):
        await validate_unused(host.contest.reader, test_set)
    await host.run("close", "1")
    await validate_unused(host.contest.reader, test_set)


async def test_released_test_set_is_refused_after_its_competition_has_ended(host):
    contest = await host.contest.publish()
    await contest.register(0, BEST)
    await contest.release()
    await contest.end_claims()
    assert (await contest.fetch()).phase.is_over
    with pytest.raises(Invalid, match="has released this test set"):
        await validate_unused(contest.reader, contest.test_set)
