"""Runs the README's example, the tutorial, the guide to JSON projects and the entrant's pipeline, as written.

The tutorial takes a minute, so it runs only nightly. So do the training and scoring of the JSON project's model: the
gate submits an untrained one instead. Only the output in the contributor's guide is compared.
"""

import asyncio
import re
import runpy
import shlex
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from tests.kit.chain.live_network import run_network
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OWNER
from tests.kit.pages import COMMAND, find_missing, save_scripts
from tests.kit.paths import ROOT
from tests.kit.publishing import publish_project
from tests.kit.simnet.projects import TERMS
from tests.kit.sizes import sizes
from zarathustra import ModuleRows, Zarathustra
from zarathustra.cli.main import main
from zarathustra.core.errors import Invalid
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.evaluation import dry_runs
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PASSWORD = "correct horse"
# Blocks marked `py` need published models, so tests/unit/converters/test_public_models.py runs them instead.
BLOCK = re.compile(r"^```(console|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COLUMNS = 80


@pytest.fixture
def network(anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[NetworkFile]:
    """A network, and a working folder with everything that the guides assume at the start."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    with run_network(anvil.url, tmp_path / "store") as file:
        save_network(file, Path("network.json"))
        Path("password").write_text(PASSWORD)
        yield file


def read_section(guide: str, heading: str) -> str:
    text = (ROOT / "docs" / "guides" / guide).read_text(encoding="utf-8")
    return text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


def run_section(heading: str, *, with_torch: bool) -> None:
    """Run the commands and programs in a section of the guide to JSON projects, and fail at the first error."""
    blocks = BLOCK.findall(read_section("project-files.md", heading))
    assert blocks
    for language, text in blocks:
        if language == "python":
            if with_torch:
                exec(compile(text, heading, "exec"), {})  # noqa: S102  (the guide's own program)
            continue
        for line in re.findall(r"^\$ (?!python ).*", text, re.MULTILINE):
            if "dry-run" in line and not with_torch:
                continue
            _prompt, program, *arguments = shlex.split(line)
            assert program == "zarathustra"
            if "submit" in arguments and not with_torch:
                arguments.append("--force")  # the model is untrained
            with pytest.raises(SystemExit) as ended:
                main(arguments)
            assert not ended.value.code, line


def find_width(out: str) -> int:
    """Return the length of the longest line without a path."""
    return max(len(line) for line in out.splitlines() if "/" not in line)


def keep_key(path: Path, key: EcdsaSecretKey) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    save_ecdsa_keystore(path, key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)


async def open_example_project(network: NetworkFile) -> None:
    """Publish project 1, as `devnet up` does."""
    async with open_client(network.network, ACCOUNTS[OWNER], poll_seconds=0.01) as client:
        project_id = await publish_project(client, load_artefacts(), replace(TERMS, attempt_blocks=20))
        await wait_for_project_open(client.reader, project_id)


@sizes("with_torch", False, True)
def test_owner_following_the_guide_publishes_and_recovers_unspent_funds(
    with_torch: bool, network: NetworkFile, capsys: pytest.CaptureFixture[str]
) -> None:
    # An existing keystore that is fast to decrypt.
    keep_key(Path("home/zarathustra/keys/default.json"), ACCOUNTS[CONTRIBUTOR])
    run_command("zarathustra config init --network network.json --password-file password")
    run_section("Publish a project", with_torch=with_torch)
    for command in ("show 1", "top-up 1 --pool '1 ETH' --budget '0.5 ETH'", "close 1", "withdraw 1"):
        run_command(f"zarathustra project {command}")
    run_command("zarathustra account withdraw")
    run_section("Build your own project", with_torch=with_torch)
    out = capsys.readouterr().out
    assert "OPEN, champion 0 with R² 0.9000" in out
    assert "withdrawn  8.45 ETH" in out
    assert find_width(out) <= COLUMNS


@sizes("with_torch", False, True)
def test_contributor_following_the_guide_is_paid(
    with_torch: bool, network: NetworkFile, capsys: pytest.CaptureFixture[str]
) -> None:
    asyncio.run(open_example_project(network))
    keep_key(Path("key.json"), ACCOUNTS[CONTRIBUTOR])
    Path("model.safetensors").write_bytes(build_random_parameters(load_artefacts().architecture, seed=7))
    capsys.readouterr()  # discard the setup's output
    run_command("zarathustra config init --network network.json --key-file key.json --password-file password")
    run_command("zarathustra project list")
    run_section("Submit a model", with_torch=with_torch)
    for command in ("quote 1", "resume", "list", "show 1 1"):
        run_command(f"zarathustra submission {command}")
    for command in ("show", "withdraw", "history"):
        run_command(f"zarathustra account {command}")
    out = capsys.readouterr().out
    assert ("IMPROVED: it would be the new champion" in out) == with_torch
    assert "settled: IMPROVED" in out
    assert "withdrawn  2.2 ETH" in out
    assert find_width(out) <= COLUMNS


def run_script(name: str) -> dict:
    """Run a script that imports its neighbours, in this process, and return its variables."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(Path.cwd())
        for neighbour in ("model", "evaluator", "training"):
            patch.delitem(sys.modules, neighbour, raising=False)
        try:
            return runpy.run_path(name)
        finally:
            for neighbour in ("model", "evaluator", "training"):
                sys.modules.pop(neighbour, None)


def choose_project_as_contributor(capsys: pytest.CaptureFixture[str]) -> None:
    """Run the one step of the contributor's guide that the tutorial lacks, and compare its output."""
    steps = COMMAND.findall(read_section("contribute.md", "2. Choose a project"))
    assert steps
    for command, shown in steps:
        run_command(command)
        assert find_missing(shown, capsys.readouterr().out) == [], command


@pytest.mark.slow  # the README's example takes the same path in the gate
def test_tutorial_leads_from_the_owners_module_to_a_champion_in_the_same_class(network, capsys):
    asyncio.run(open_example_project(network))
    keep_key(Path("network/development-owner.json"), ACCOUNTS[OWNER])
    keep_key(Path("network/development-contributor.json"), ACCOUNTS[CONTRIBUTOR])
    Path("network/development-password").write_text(PASSWORD)
    save_network(replace(network, formats=OPT_IN_FORMATS), Path("network/network.json"))
    page = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
    save_scripts(page)

    _devnet_up, *steps = COMMAND.findall(page)
    variables = {}
    for command, _shown in steps:
        if command.startswith("zarathustra project pull"):
            choose_project_as_contributor(capsys)
        if command.startswith("python "):
            variables |= run_script(command.removeprefix("python "))
        else:
            run_command(command.replace("\\\n", ""))

    assert "IMPROVED: it would be the new champion" in capsys.readouterr().out
    torch.testing.assert_close(variables["solver"].state_dict(), torch.load("weights.pt"), rtol=0, atol=0)


@pytest.fixture
def profile(network):
    """An active profile, as after the tutorial's second step."""
    save_network(replace(network, formats=OPT_IN_FORMATS, upload_url=network.ipfs_api_url), Path("all.json"))
    keep_key(Path("key.json"), ACCOUNTS[OWNER])
    run_command("zarathustra config init owner --network all.json --key-file key.json --password-file password")


@pytest.mark.usefixtures("profile")
def test_example_competition_opens_with_its_test_rows_hidden():
    save_scripts((ROOT / "examples/handwriting/README.md").read_text(encoding="utf-8"))

    variables = run_script("competition.py")

    project = variables["project"]
    project.wait_until_open()
    public = ModuleRows(project.pull_to("entry"))
    assert len(public.training) + len(public.validation) == len(variables["train"]["label"])


@pytest.mark.usefixtures("profile")
def test_readme_example_gives_the_owner_the_contributors_weights(capsys, monkeypatch):
    monkeypatch.setattr(dry_runs, "MAX_DRAWINGS", 1)
    save_scripts((ROOT / "README.md").read_text(encoding="utf-8"))

    variables = run_script("market.py")

    assert "IMPROVED" in capsys.readouterr().out.splitlines()
    assert variables["submission"].reward.amount > 0
    torch.testing.assert_close(variables["net"].state_dict(), variables["better"].state_dict(), rtol=0, atol=0)


def run_command(line: str, *, status: int = 0) -> None:
    with pytest.raises(SystemExit) as ended:
        main(shlex.split(line)[1:])
    assert (ended.value.code or 0) == status, line


@pytest.fixture
def riders() -> pd.DataFrame:
    """A small table with those columns of the data set `Chicago` that the guide names."""
    random, days = np.random.default_rng(0), pd.date_range("2010-01-01", periods=1200)
    stations = {name: random.uniform(5, 9, len(days)).round(2) for name in ("Clark_Lake", "Belmont")}
    ridership = 4 + 12 * (days.day_of_week < 5) + stations["Clark_Lake"] + random.normal(size=len(days))
    return pd.DataFrame({"ridership": ridership, **stations, "date": days})


def test_pipeline_of_the_entrant_guide_is_registered_and_a_misread_model_only_with_force(
    network: NetworkFile, riders: pd.DataFrame, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    save_network(replace(network, formats=OPT_IN_FORMATS, upload_url=network.ipfs_api_url), Path("open.json"))
    for name, file in {"NETWORK": "open.json", "KEY_FILE": "key.json", "KEY_PASSWORD_FILE": "password"}.items():
        monkeypatch.setenv(f"ZARATHUSTRA_{name}", file)
    keep_key(Path("key.json"), ACCOUNTS[CONTRIBUTOR])
    keep_key(Path("owner.json"), ACCOUNTS[OWNER])
    riders.to_csv("riders.csv", index=False)
    options = "--target ridership --time date --metric rmse --holdout 0.2 --deadline 30d --prize '1 ETH'"
    run_command(f"zarathustra project init riders --data riders.csv {options}")
    run_command("zarathustra project publish riders --yes --key-file owner.json")

    section, names = read_section("../reference/entering.md", "Add features of your own"), {}
    for language, text in re.findall(r"^```(sh|py)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL):
        run_command(text) if language == "sh" else exec(text, names)  # noqa: S102  (the guide's own program)
    out, err = capsys.readouterr()
    assert re.search(r"^score +RMSE .* training rows \(baseline .*\nsize .*^registered ", out, re.MULTILINE | re.DOTALL)
    assert re.search(r"^RMSE .* training rows", err, re.MULTILINE)

    logarithmic = names["lightgbm"].LGBMRegressor(n_estimators=9, learning_rate=0.5, verbose=-1, n_jobs=1)
    logarithmic.fit(names["rows"][["Clark_Lake"]], np.log1p(names["riders"])).booster_.save_model("log.txt")
    for command in ("dry-run", "submit"):
        run_command(f"zarathustra submission {command} 1 log.txt", status=1)
        assert "--accept misread-model" in capsys.readouterr().err
        run_command(f"zarathustra submission {command} 1 log.txt --force")
        assert "constant" in capsys.readouterr().out
    project = Zarathustra.from_profile().project(1)
    with pytest.raises(Invalid, match="misread-model"):
        project.submit(logarithmic)
    assert project.dry_run(logarithmic, force=True).measure.name == "RMSE"
