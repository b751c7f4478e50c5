"""Founds a network on one server with release 0.8.0, upgrades it, adds the new market, and uses both markets.

The old release only creates the stored state, and none of its programs runs after the upgrade. Until then, all
users run the old client too, because today's refuses the old relayer. Each market gets a continuous project, a
competition and a class. A second run continues where the first failed.
"""

import csv
import json
import os
import shlex
import subprocess
import sys
import urllib.request
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import numpy as np
import pytest

import zarathustra
from devnet.keys import derive_key
from devnet.running.ledger import fetch_events
from tests.kit.containers.terminal import CommandError
from tests.kit.paths import ROOT
from tests.kit.prediction_files import make_baseline, make_solution, write_data
from tests.kit.rehearsal import cubic
from tests.kit.rehearsal.classroom import URL
from tests.kit.rehearsal.internet import create_internet
from tests.kit.rehearsal.journey import run_once
from tests.kit.rehearsal.one_server import HOST
from tests.kit.rehearsal.outages import Outages
from tests.kit.rehearsal.payments import recompute_credits
from tests.kit.rehearsal.servers import Processes
from tests.kit.rehearsal.terminal import type_command
from tests.kit.released_code import TAG_0_8, extract_release_0_8
from zarathustra.chain.contract_releases import MARKET_CONTRACTS
from zarathustra.cli.running import act, read
from zarathustra.core.events import Credited, RewardPaid, SubmissionSettled, Withdrawn
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import PROJECTS_OF_MARKET, ProjectStatus
from zarathustra.sdk.administration.private_chain import admit_account
from zarathustra.sdk.administration.private_network import PrivateFolder
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.network.config import load_network
from zarathustra.signing.account_secret import format_secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import KeystoreCost, read_address, save_ecdsa_keystore

ETH: Final = 10**18
ACCEPT_PLAIN = "--accept unsealed-model"  # the old market cannot seal models
OLD, NEW = 1, PROJECTS_OF_MARKET + 1  # the continuous projects
COMPETITIONS, CLASSES = (OLD + 1, NEW + 1), (OLD + 2, NEW + 2)
TRADERS: Final = ("owner", "early", "cheat", "first", "second")
MAX_CYCLE: Final = 25  # tasks; the cycle needs more less than once in 100,000 runs
JOIN: Final = f"zarathustra network add default {URL} --allow-private-network"


class Upgrade:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.server = Processes(folder, "lab")
        self.outages = Outages(self.server, URL)
        self.private = PrivateFolder(folder / "admin" / HOST)
        self.old_code = self.server.releases / TAG_0_8

    @property
    def steps(self) -> list[Callable[[], str | None]]:
        return [
            self.found_with_the_old_release,
            self.publish_in_the_old_market,
            self.upgrade_the_services,
            self.add_the_market,
            self.publish_in_the_new_market,
            self.cycle_until_capped,
            self.reach_the_goal,
            self.finish_the_old_project,
            self.grade_the_classes,
            self.pay_the_prizes,
            self.verify_every_verdict,
            self.recompute_every_payment,
        ]

    def found_with_the_old_release(self) -> None:
        create_internet(self.folder, own_servers=())
        extract_release_0_8(self.old_code)
        self.server.folder.mkdir(parents=True)
        for role in ("admin", "host", "entrant", "student", *TRADERS):
            (home := self.folder / role).mkdir()
            (home / "password").write_text(role)
            save_ecdsa_keystore(home / "key.json", derive_key(role), role, cost=KeystoreCost.DEVELOPMENT)
        (self.folder / "admin" / "short.toml").write_text("min_dispute_blocks = 10\n")
        self._type_old("admin", f"zarathustra network create {URL} --chain private --parameters short.toml")
        (self.private.path / "chain.env").write_text("BLOCK_SECONDS=1\n")
        self.server.compose([], ["up", "-d", "--wait"], self.private.path)

        async def admit_all(client: Any) -> None:
            for role in ("host", *TRADERS):
                await admit_account(client, _get_address(role), 100 * ETH, as_operator=False)

        act(load_network(self.private.network_file), self.private.load_administrator_key(), admit_all)

    def publish_in_the_old_market(self) -> None:
        for role in ("owner", "host", "early"):
            self._type_old(role, JOIN)
        self._type_old("owner", f"python -P {cubic.__file__} old && zarathustra project publish old")
        write_data(self.folder / "host")
        self._host(self._type_old, COMPETITIONS[0], CLASSES[0])
        self._win_the_old_project(self._type_old, cubic.BASELINE_LOSS / 3)

    def upgrade_the_services(self) -> str:
        deployment = self.private.deployment_file.read_text()
        with pytest.raises(CommandError, match="first run `zarathustra network upgrade"):
            self._type("admin", f"zarathustra network add-market {HOST}")
        printed = self._type("admin", f"zarathustra network upgrade {HOST}")
        assert "network add-market" in printed
        self._restart()
        assert self.private.deployment_file.read_text() == deployment
        self._win_the_old_project(self._type, cubic.BASELINE_LOSS / 10, ACCEPT_PLAIN)
        return printed

    def add_the_market(self) -> str:
        before = self._count_administrators_transactions()
        command = ["zarathustra", "network", "add-market", self.private.path]
        with subprocess.Popen(command, env=os.environ | {"PYTHONPATH": str(ROOT)}) as first:  # noqa: S603
            self.outages.wait_for(lambda: self._count_administrators_transactions() > before + 1)
            first.kill()
        assert load_network(self.private.network_file).deployment.newest_market == 0
        printed, repeated = (self._type("admin", f"zarathustra network add-market {HOST}") for _ in range(2))
        assert printed == repeated
        steps = ("factory", "OperatorKeys", "the operator's key", "factory", *MARKET_CONTRACTS, "admission")
        assert self._count_administrators_transactions() - before == len(steps)
        self._restart()
        return printed

    def finish_the_old_project(self) -> str:
        self._type("early", JOIN)
        self._win_the_old_project(self._type, 0.9 * cubic.GOAL, ACCEPT_PLAIN)
        self._wait_for_rewards(OLD)
        self._type("owner", f"{JOIN} && zarathustra project close {OLD}")
        commands = (f"verify {OLD} 3", "project list", "account show", "account withdraw")
        return "".join(self._type("early", f"zarathustra {command}") for command in commands)

    def publish_in_the_new_market(self) -> None:
        owner = _connect("owner")
        cubic.create(self.folder / "owner" / "new", network=owner)
        assert owner.publish(self.folder / "owner" / "new", accept=["public-champion"]).project_id == NEW
        self._type("host", JOIN)
        self._host(self._type, COMPETITIONS[1], CLASSES[1])

    def cycle_until_capped(self) -> str:
        """Plant a rare failure, and sell smaller versions of it until a proven gain earns nothing."""
        project, step = _connect("cheat").project(NEW), 1
        min_gain = self._fetch_project(NEW).params.min_gain
        for _ in range(MAX_CYCLE):
            model = cubic.plant_failure(step)  # a retry is scored once more, and so could leak more of it
            submission = project.submit(model, wait=True, force=True, min_reward=0, accept=["model-fits-in-scores"])
            verdict = self._list_facts(SubmissionSettled, NEW)[-1]
            if verdict.outcome is Outcome.IMPROVED:
                step += 1
            elif verdict.gain_lower_bound >= min_gain:
                return self._type("host", f"zarathustra submission show {NEW} {submission.index}")
        raise AssertionError("the cap never applied")

    def reach_the_goal(self) -> str:
        for role, loss in (("first", cubic.BASELINE_LOSS / 7), ("second", 0.9 * cubic.GOAL)):
            assert _connect(role).project(NEW).submit(cubic.train(loss), wait=True).outcome is Outcome.IMPROVED
        self._wait_for_rewards(NEW)
        assert 0.9 * ETH < sum(paid.amount for paid in self._list_facts(RewardPaid, NEW)) < 1.1 * ETH
        project, champion = _connect("owner").project(NEW), cubic.plant_failure(1)
        project.load_champion_into(champion)
        assert (champion(cubic.GRID) - cubic.GRID**3).square().mean() < cubic.GOAL
        project.close()
        return self._type("host", f"zarathustra project show {NEW} && zarathustra project show {OLD}")

    def grade_the_classes(self) -> None:
        for number in CLASSES:  # in the old class, this link is from before the upgrade
            self._enter_class(self._type, number, student=1)
        self.outages.switch_off(until=self._fetch_competition(CLASSES[1]).release_from)
        for number in COMPETITIONS:
            self._type("host", f"zarathustra project release-test-set {number}")
        for number in CLASSES:
            self._type("host", f"zarathustra project grades {number} --names roster.csv --output grades.csv")
            assert [row["status"] for row in self._read_table("grades.csv")] == ["ranked", "ranked"]

    def pay_the_prizes(self) -> None:
        self.outages.wait_for(lambda: all(self._fetch_competition(number).claims for number in COMPETITIONS))
        self.outages.switch_off(until=max(self._fetch_competition(number).claims_until for number in COMPETITIONS))
        for number in COMPETITIONS:
            wallet = _get_address(f"wallet {number}")
            self.outages.wait_for(lambda wallet=wallet: self._fetch_balance(wallet))
            assert self._fetch_balance(wallet) == ETH

    def verify_every_verdict(self) -> str:
        verdicts = self._list_facts(SubmissionSettled)
        for verdict in verdicts:
            evidence = self._read(lambda reader, at=verdict: collect_evidence(reader, at.project_id, at.index))
            assert not any((problems := check_evidence(evidence)).values()), (verdict, problems)
        for number in (OLD, NEW, *COMPETITIONS, *CLASSES):
            assert _get(f"/projects/{number}")
            shown = json.loads(_get(f"/v1/projects/{number}"))
            assert shown["champion_index"] == self._fetch_project(number).champion_index
        return "\n".join(map(str, verdicts))

    def recompute_every_payment(self) -> str:
        owed = Counter()
        for number in (OLD, NEW):
            if self._fetch_project(number).pool_free:  # unless the keeper has returned it
                _connect("owner").project(number).reclaim_escrow()
            owed += recompute_credits(
                self._fetch_project(number),
                self._list_facts(object, number),
                is_capped=number == NEW,
                is_sealed=number == NEW,
            )
        for role in TRADERS:
            _connect(role).withdraw()
            assert self._sum_up(Withdrawn, _get_address(role)) == owed[_get_address(role)], role

        self._type("host", f"zarathustra operator claim 0x{self.private.operator.operator_id.hex()}")
        verdicts = self._list_facts(SubmissionSettled)
        earned = 0
        for verdict in verdicts:  # the administrator is both the only operator's owner and the treasury
            terms = self._fetch_project(verdict.project_id).params
            loses_bond = verdict.outcome is Outcome.WORSE and verdict.project_id != NEW
            earned += terms.bond if loses_bond else terms.fee
        assert self._sum_up(Credited, read_address(self.private.administrator_key)) == earned
        return "\n".join(map(str, self._list_facts(RewardPaid)))

    def _host(self, type_as: Callable[[str, str], str], competition: int, course: int) -> None:
        """Publish a competition and a class, and enter each for free."""
        (self.folder / "host" / "roster.csv").write_text("name\nStudent 1\nStudent 2\n")
        make_baseline(_build_solution(competition)).to_csv(
            baseline := self.folder / "host" / "baseline.csv", index=False
        )
        for number, option in ((competition, f"--prize '1 ETH' --baseline-file {baseline}"), (course, "--invited")):
            _build_solution(number).to_csv(solution := self._locate_solution(number), index=False)
            options = f"--predictions --data files --solution {solution} --metric auc --deadline 7d {option}"
            type_as("host", f"zarathustra project init p{number} {options} && zarathustra project publish p{number}")
        type_as("host", f"zarathustra project invite {course} --names roster.csv --output links-{course}.csv")
        for number in (competition, course):
            self.outages.wait_for(lambda one=number: self._fetch_project(one).status is ProjectStatus.OPEN)
        wallet = _get_address(f"wallet {competition}")
        submit = f"zarathustra submission submit {competition} {self._locate_solution(competition)} --force"
        type_as("entrant", f"{JOIN} && {submit} --pay-to 0x{wallet.hex()}")
        self._enter_class(type_as, course, student=0)

    def _enter_class(self, type_as: Callable[[str, str], str], number: int, *, student: int) -> None:
        link = self._read_table(f"links-{number}.csv")[student]["link"]
        program = "import sys, zarathustra as z; z.join(sys.argv[1], private=True).submit(sys.argv[2], force=True)"
        type_as("student", shlex.join(["python", "-c", program, link, str(self._locate_solution(number))]))

    def _locate_solution(self, number: int) -> Path:
        return self.folder / "host" / f"solution-{number}.csv"

    def _win_the_old_project(self, type_as: Callable[[str, str], str], loss: float, options: str = "") -> None:
        (self.folder / "early" / "model.safetensors").write_bytes(zarathustra.encode_model(cubic.train(loss)))
        type_as("early", f"zarathustra submission submit {OLD} model.safetensors --wait {options}")
        assert self._list_facts(SubmissionSettled, OLD)[-1].outcome is Outcome.IMPROVED

    def _wait_for_rewards(self, number: int) -> None:
        wins = [
            verdict for verdict in self._list_facts(SubmissionSettled, number) if verdict.outcome is Outcome.IMPROVED
        ]
        self.outages.wait_for(lambda: len(self._list_facts(RewardPaid, number)) == len(wins))

    def _restart(self) -> None:
        for arguments in (["stop"], ["up", "-d", "--wait"]):
            self.server.compose([], arguments, self.private.path)

    def _type(self, role: str, command: str) -> str:
        account = "export ZARATHUSTRA_KEY_FILE=key.json ZARATHUSTRA_KEY_PASSWORD_FILE=password"
        return type_command(f"{account}; {command}", self.folder / role)

    def _type_old(self, role: str, command: str) -> str:
        return self._type(role, f"export PYTHONPATH={self.old_code}; {command}")

    def _read_table(self, name: str) -> list[dict[str, str]]:
        return list(csv.DictReader((self.folder / "host" / name).read_text(encoding="utf-8-sig").splitlines()))

    def _count_administrators_transactions(self) -> int:
        address = read_address(self.private.administrator_key)
        return int(self.outages.call("eth_getTransactionCount", f"0x{address.hex()}", "latest")["result"], 16)

    def _sum_up(self, kind: type, account: bytes) -> int:
        return sum(fact.amount for fact in self._list_facts(kind) if fact.account == account)

    def _list_facts(self, kind: type, number: int | None = None) -> list[Any]:
        events = self._read(lambda reader: fetch_events(reader.rpc, reader.deployment))
        return [event.fact for event in events if isinstance(event.fact, kind) and number in (None, event.project_id)]

    def _fetch_balance(self, account: bytes) -> int:
        return self._read(lambda reader: reader.market.fetch_balance(account))

    def _fetch_project(self, number: int) -> Any:
        return self._read(lambda reader: reader.market.fetch_project(number))

    def _fetch_competition(self, number: int) -> Any:
        return self._read(lambda reader: reader.holdout.fetch_competition(number))

    def _read(self, work: Any) -> Any:
        return read(load_network(self.private.network_file), work)


def _connect(role: str) -> zarathustra.Zarathustra:
    return zarathustra.connect(URL, secret=format_secret(derive_key(role)), private=True)


def _get_address(role: str) -> bytes:
    return compute_address(derive_key(role))


def _build_solution(number: int) -> Any:
    return make_solution(
        2_400, churn=np.random.default_rng(number).integers(0, 2, 2_400)
    )  # a test set cannot be used twice


def _get(path: str) -> str:
    with urllib.request.urlopen(URL + path, timeout=120) as response:  # noqa: S310  # our own server
        return response.read().decode()


if __name__ == "__main__":
    upgrade = Upgrade(Path(sys.argv[1]))
    for step in upgrade.steps:
        run_once(upgrade.folder, step.__name__, step)
