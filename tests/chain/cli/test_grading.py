"""Tests that a teacher grades a class on her own machine, with the real contracts, relayer and commands."""

import csv
import shutil
from dataclasses import replace
from io import StringIO
from zipfile import ZipFile

import numpy as np
import pandas as pd
import pytest

from tests.chain.cli.test_hosting import host  # noqa: F401
from tests.kit.chain.market import ACCOUNTS, OWNER, SALT, Verdict
from tests.kit.command_line import run_command
from tests.kit.dry_runs import FORCED
from tests.kit.relayer import FreeEntrant
from zarathustra.core.competition import Choice
from zarathustra.core.errors import Invalid, Retry
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.sdk.competitions.host.grading import GradingOptions, grade_class
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.signing.join_codes import parse_join_code, sign_admission
from zarathustra.store.memory import MemoryStore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

HEADER = "ID,name,University email,Quiz\n"
FIRST = HEADER + "1,Ben Tran,ben@uni.example,\n2,Cleo Marsh,cleo@uni.example,\n"
LATER = HEADER + "1,Ada Okafor,ada@uni.example,\n2,Ben Tran,ben@uni.example,\n3,Cleo Marsh,cleo@uni.example,\n"
ERRORS = {"ben": 30, "cleo": 1e9, "ada": 5}  # of every prediction, and so the RMSE; operators would clip Cleo's


async def test_grades_need_no_release_and_survive_close_a_new_roster_and_lost_files(host, tmp_path):  # noqa: F811
    async def run(command, status=0):
        out, err = await run_command(tmp_path, "owner", "project", *command.split(), status=status)
        return list(csv.DictReader(StringIO(out))), " ".join((out + err).split())

    x = np.random.default_rng(0).permutation(900)
    pd.DataFrame({"x": x, "y": x**2 / 100}).to_csv(tmp_path / "rents.csv", index=False)
    await run("init rents --data rents.csv --target y --holdout 0.3 --deadline 30d --invited --predictions")
    _, said = await run("publish rents --yes")
    assert all(text in said for text in ("host can read each entry", "back it up", "optional"))
    await host.contest.market.certify(Verdict())
    (roster := tmp_path / "roster.csv").write_text(FIRST)
    links, said = await run("invite 1 --names roster.csv --website https://ml.example.org")
    assert "identified by the column 'University email'" in said
    assert links[0]["link"].endswith("&name=Ben%20Tran")

    local = load_project(tmp_path / "rents")
    with ZipFile(tmp_path / "rents/data.zip") as archive, archive.open("test.csv") as file:
        rows = pd.read_csv(file)
    for name, error in ERRORS.items():
        rows[["id"]].assign(y=rows["x"] ** 2 / 100 + error).to_csv(tmp_path / f"{name}.csv", index=False)
    async with open_client(load_network(tmp_path / "network.json"), ACCOUNTS[OWNER]) as teacher:
        entries = [(await convert_model(teacher.reader, 1, tmp_path / "ben.csv"))[0]]
        with pytest.raises(Invalid, match=r"far outside.*--accept far-off-predictions"):
            await convert_model(teacher.reader, 1, tmp_path / "cleo.csv")
        entries += [(await convert_model(teacher.reader, 1, tmp_path / "cleo.csv", accepted=FORCED))[0]]
        for link, entry in zip(links, entries, strict=True):
            await enter(host.relayer, parse_join_code(link["code"]), entry, local.spec.metadata.release_key)
        assert "deadline has not passed" in (await run("grades 1 --names roster.csv --save-entries saved", 1))[1]

        contest = replace(host.contest, project_id=1)
        await contest.warp((await contest.fetch()).deadline)
        assert (
            "`project grades` (`project.fetch_grades()` in Python) can still score its entries"
            in (await run("close 1"))[1]
        )
        roster.write_text(LATER)
        sheet, _ = await run("grades 1 --names roster.csv --save-entries saved --late ada@uni.example ada.csv")
        assert [*sheet[0]][-6:] == ["account", "late_score", "ID", "roster_name", "University email", "Quiz"]
        assert [(row["name"][:3], row["place"]) for row in sheet] == [("Ada", ""), ("Ben", "1"), ("Cle", "2")]
        scores = [float(row["final_score"] or row["late_score"]) for row in sheet]
        assert scores == pytest.approx([5, 30, 1e9], rel=1e-3)
        [saved] = (tmp_path / "saved").glob("Ben-Tran-*.csv")
        pd.testing.assert_frame_equal(pd.read_csv(saved), pd.read_csv(tmp_path / "ben.csv"), atol=0.01)

        shutil.rmtree(tmp_path / "zarathustra")  # another machine, and gateways that have evicted the project
        evicted = replace(teacher, reader=replace(teacher.reader, artefacts=MemoryStore()))
        with pytest.raises(Retry, match="--folder"):
            await grade_class(evicted, 1, roster, GradingOptions())
        grades = await grade_class(evicted, 1, roster, GradingOptions(folder=tmp_path / "rents"))
        assert [one.final_score for one in grades] == [None, *scores[1:]]
    assert not (await contest.fetch()).has_data


async def enter(relayer, code, entry, release_key):
    student = FreeEntrant(await relayer.sign_in(code.key), 1, entry)
    admission = sign_admission(student.account.digests.holdout_domain(1), code, student.address)
    await student.account.join(1, admission)
    await student.leave_encrypted(encrypt_entry(release_key, entry, SALT))
    await student.account.choose(1, Choice((student.commitment,), 1), admission)
    await relayer.work()
