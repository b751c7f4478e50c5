"""A competition on a module pays a proven gain, and later rounds start from its winner without its rows."""

from contextlib import nullcontext
from dataclasses import replace

import pytest
import torch

from tests.kit.chain.competition import prepare_contest
from tests.kit.file_server import serve_folder
from tests.kit.module_competitions import Classifier, build_rows, limit_part_rows
from zarathustra import ModuleRows
from zarathustra.authoring.module_competitions.creation import write_module_competition
from zarathustra.authoring.module_competitions.options import ModuleOptions, parse_module_accept
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Refusal, parse_accept
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.datasets.arrays import concatenate_rows, select_rows
from zarathustra.drafting.options import Options
from zarathustra.files.weights import encode_weights
from zarathustra.sdk.publishing.flow import prepare_publication
from zarathustra.sdk.publishing.folders import fit_to_network, load_project
from zarathustra.sdk.publishing.owner import change_metadata
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


class Saturating(Classifier):
    def forward(self, x):
        return super().forward(x).tanh()


async def publish(contest, folder):
    project = await fit_to_network(contest.reader, load_project(folder))
    return await replace(contest, artefacts=project.artefacts, test_set=project.test_set).publish(
        project.terms
    ), project


async def win(contest, folder, module):
    """Publish a folder, and take one entry up to its verdict. Return the contest and its dispute period."""
    contest, project = await publish(contest, folder)
    await contest.register(0, encode_weights(module.state_dict(), project.spec.architecture))
    await contest.release()
    await contest.resume(0)
    await contest.end_claims()
    await contest.resume(0)
    await contest.verify()
    return contest, project.terms.dispute_blocks


async def test_later_rounds_start_from_the_winner_and_hide_no_released_row(market, tmp_path):
    async with prepare_contest(market, tmp_path) as prepared:
        module, reader = Classifier(0.5), prepared.reader

        async def create(number, metric=None, folder=None, force=False, **own):
            test = concatenate_rows([build_rows(800, seed) for seed in range(1, number + 1)])
            settings = ModuleOptions(module=module, test=test, **own)
            accepted = parse_module_accept((), force=force, after=own.get("after"))
            options = Options(deadline=4_000_000_000, metric=metric, has_module=True, accepted=accepted)
            arguments = tmp_path / (folder or str(number)), build_rows(100, 0), settings, options
            return await write_module_competition(*arguments, reader.network, lambda _: nullcontext(reader))

        await create(1, "log-loss", classes=["a", "b", "c"], ordered=True)
        for number in (1, 2):
            contest, dispute_blocks = await win(prepared, tmp_path / str(number), Classifier(number))
            with pytest.raises(Invalid, match="not over yet"):
                await create(number + 1, after=contest.project_id)
            await market.rpc.call("anvil_mine", hex(dispute_blocks + 1))
            await contest.keep("settle")
            assert (await contest.fetch()).phase is Phase.WON

            draft = await create(number + 1, after=contest.project_id)
            assert torch.equal(module.weight, Classifier(number).weight)
            assert (draft.measure.name, draft.measure.test_rows) == ("log loss", 600)
            assert draft.warnings[0].count("800 repeat rows of competition") == number
            about = draft.artefacts.spec.metadata
            assert (about.predecessor, about.dataset.classes) == (contest.project_id, ("a", "b", "c"))
            assert "declared as ordered" in draft.notes["test rows"]

        module = Saturating()
        with pytest.raises(Refusal, match=r"pay for that progress again.*returns other outputs.*changed-module"):
            await create(4, after=contest.project_id)
        draft = await create(4, after=contest.project_id, force=True)
        assert "you would pay for that progress again" in draft.warnings[0]

        # Nobody enters the third round, so its baseline stays, and only its leaderboard's rows have become public.
        module = Classifier(0.5)
        unentered, _ = await publish(prepared, tmp_path / "3")
        await unentered.warp((await unentered.fetch()).deadline)
        draft = await create(3, folder="again", after=unentered.project_id)
        assert torch.equal(module.weight, Classifier(2).weight)
        assert "baseline stays" in draft.notes["follows"]
        assert f"200 repeat rows of competition {unentered.project_id}" in draft.warnings[0]
        assert draft.warnings[0].count("800 repeat rows of competition") == 2


async def test_hosted_rows_are_checked_pulled_and_kept_out_of_the_next_round(market, tmp_path, monkeypatch):
    limit_part_rows(monkeypatch, 100)
    training, served, entry, notices = build_rows(350, 0), tmp_path / "served", tmp_path / "entry", []
    async with prepare_contest(market, tmp_path) as prepared, serve_folder(served) as server:
        reader = prepared.reader
        deadline = (await fetch_head(reader.rpc)).timestamp_s + 30 * 86_400

        async def create(name, data, test, accept=(), **own):
            settings = ModuleOptions(module=Classifier(), test=test, **own)
            options = Options(deadline=deadline, metric="log-loss", has_module=True, accepted=parse_accept(accept))
            arguments = tmp_path / name, data, settings, options
            return await write_module_competition(*arguments, reader.network, lambda _: nullcontext(reader))

        await create("first", training, build_rows(500, 1), hosted_at=server.url)
        project = await fit_to_network(reader, load_project(tmp_path / "first"))
        with pytest.raises(Invalid, match="Upload all files"):
            await prepare_publication(reader, ZERO_ADDRESS, project, [].append)
        (tmp_path / "first.training").rename(served)
        contest, _ = await publish(prepared, tmp_path / "first")

        server.requests.clear()
        await pull_project(reader, contest.project_id, entry, notices.append)
        assert (server.requests, len(ModuleRows(entry).training)) == ([], 90)
        assert "250 more training rows" in notices[-1].text
        assert "`--all-rows`" in (entry / "brief.md").read_text()
        (entry / "train.py").write_text("edited")
        assert await pull_project(reader, contest.project_id, entry, all_rows=True) == [entry / "training"]
        assert (len(ModuleRows(entry).training), (entry / "train.py").read_text()) == (340, "edited")

        metadata = (entry / "metadata.json").read_bytes()
        notices.clear()
        server.requests.clear()
        await change_metadata(contest.owner, contest.project_id, metadata, notify=notices.append)
        assert (notices, server.requests) == ([], [])
        for moved in (metadata.replace(b"/resolve/main/", b"/elsewhere/"), metadata):
            await change_metadata(contest.owner, contest.project_id, moved, notify=notices.append)
        (warning,) = notices
        assert "status=404" in warning.text

        await contest.warp((await contest.fetch()).deadline)
        test, warnings = concatenate_rows([select_rows(training, slice(300)), build_rows(500, 2)]), []
        with print_warnings(warnings.append):
            draft = await create("second", build_rows(100, 3), test, after=contest.project_id)
        assert "from 127.0.0.1. That server sees your IP address." in warnings[0]
        assert f"300 repeat rows of competition {contest.project_id}" in draft.warnings[0]
        next(served.glob("*.hashes")).unlink()
        with pytest.raises(Retry, match=r"are unavailable.*uncompared-round"):
            await create("third", build_rows(100, 3), test, after=contest.project_id)
        draft = await create("third", build_rows(100, 3), test, after=contest.project_id, accept="uncompared-round")
        assert f"The hosted rows of competition {contest.project_id} are unavailable" in draft.warnings[0]
        assert not list(tmp_path.glob(".unfinished*"))
