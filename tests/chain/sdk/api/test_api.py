"""Tests of the synchronous API on a continuous project, and of pulled media. An e2e test covers a competition."""

from dataclasses import replace
from pathlib import Path

import pandas as pd
import pytest
from safetensors.numpy import load

import zarathustra
from devnet.parts.anvil import Anvil
from tests.kit.chain.live_network import run_network
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OWNER
from tests.kit.media import build_reviews, write_stripes
from zarathustra.authoring.templates.folders import create_project
from zarathustra.core.project import SubmissionStatus
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.accounts.profiles import Profile
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


def open_account(file: NetworkFile, number: int, *, tickets: str = "tickets") -> zarathustra.Zarathustra:
    key_file = Path(f"{tickets}-{number}.json")
    save_ecdsa_keystore(key_file, ACCOUNTS[number], "secret", cost=KeystoreCost.DEVELOPMENT)
    profile = Profile(key_file=key_file)
    return zarathustra.Zarathustra(file.network, profile, TicketFolder(Path(tickets)), lambda _prompt: "secret")


async def test_api_publishes_commits_reveals_and_pays_inside_a_running_event_loop(
    anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    with run_network(anvil.url, tmp_path / "store") as file:
        owner, contributor = open_account(file, OWNER), open_account(file, CONTRIBUTOR)
        create_project(Path("square"))
        project = owner.publish("square")
        project.wait_until_open()
        entry = contributor.project(project.project_id)
        architecture = (entry.pull_to("entry") / "architecture.json").read_bytes()
        model = load(build_random_parameters(architecture, seed=7))

        submission = entry.commit(model, force=True)  # random weights, which the stand-in operators approve
        assert entry.commit(model) == submission
        assert submission.progress.submission.status is SubmissionStatus.COMMITTED
        assert contributor.withdraw() == 0
        with pytest.raises(TimeoutError):
            project.submission(submission.index).wait(timeout=0.2)
        with pytest.raises(zarathustra.Invalid, match="the machine that has its ticket"):
            open_account(file, CONTRIBUTOR, tickets="elsewhere").project(1).submission(submission.index).wait()

        assert entry.submission(submission.index).wait() is zarathustra.Outcome.IMPROVED
        assert zarathustra.format_ether(contributor.withdraw()) == "0.232 ETH"  # the bond and the reward
        project.close()
        project.reclaim_escrow()
        assert owner.withdraw() > 0
        with pytest.raises(zarathustra.Invalid, match="not open"):
            project.wait_until_open()


def test_pull_gives_the_raw_sentences_and_the_images_as_files(
    anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    sentences = {"data": build_reviews(720), "target": "label"}
    with run_network(anvil.url, tmp_path / "store") as started:
        file = replace(started, formats=OPT_IN_FORMATS, upload_url=started.ipfs_api_url)
        owner, contributor = open_account(file, OWNER), open_account(file, CONTRIBUTOR)
        for name, data in {
            "sentences": sentences,
            "photos": {"data": write_stripes(Path("data"), 720, (8, 8))},
        }.items():
            zarathustra.create_competition(name, **data, deadline="30d", holdout=0.7, prize="2 ETH", network=owner)
            with pytest.raises(zarathustra.Invalid, match="only a linear model"):
                owner.publish(name)
            contributor.project(owner.publish(name, force=True).project_id).pull_to(f"pulled-{name}")

    assert len(pd.read_parquet("pulled-sentences/train.parquet").review) == 216
    assert Path("pulled-sentences/tokenizer.json").read_bytes() == Path("sentences/tokenizer.json").read_bytes()
    assert '[torch]" transformers' in Path("pulled-sentences/brief.md").read_text()
    assert [len(list(one.glob("*.png"))) for one in Path("pulled-photos/train").iterdir()] == [108, 108]
