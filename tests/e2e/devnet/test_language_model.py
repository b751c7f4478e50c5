"""A contributor trains SmolLM2-135M-Instruct with the pulled script, and a whole network pays for its reward."""

import asyncio
import json
import re
import runpy
import sys
from pathlib import Path

import numpy as np
import pytest
from rich.console import Console

from devnet.accounts import open_account
from devnet.bases import offer_bases
from devnet.network import run_devnet
from devnet.running.progress import Progress
from tests.e2e.devnet.test_examples import enter, publish, run_script
from tests.kit.paths import ROOT
from tools.models import MODELS
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.core.outcomes import Outcome
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.sdk.audits.verdicts import collect_evidence
from zarathustra.sdk.evaluation.dry_runs import evaluate_jailed
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.projects.folder import load_artefacts, write_folder
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.sdk.training.starter_kit import pull_project

EXAMPLE, REPOSITORY = ROOT / "examples" / "smollm2", "HuggingFaceTB/SmolLM2-135M-Instruct"
BASE = f"{REPOSITORY}@{MODELS[REPOSITORY][0]}"
PROMPTS, ROWS = 2, 160  # all operators and the training share this machine
PLAY_SECONDS, ATTEMPT_BLOCKS = 3600, 1200
WITHOUT_ZARATHUSTRA = (
    "import runpy, sys; sys.modules['zarathustra'] = None; runpy.run_path(sys.argv.pop(1), None, '__main__')"
)


def set_constant(source: str, name: str, value: int) -> str:
    return re.sub(rf"(?m)^{name} = .*", f"{name} = {value}", source)


@pytest.mark.usefixtures("hub")
async def test_adapter_from_the_pulled_script_is_paid_and_has_its_score_in_peft(tmp_path: Path) -> None:
    task, folder, pulled, champion = (tmp_path / name for name in ("task.py", "dates", "pulled", "champion"))
    task.write_text(set_constant((EXAMPLE / "task.py").read_text(), "PROMPTS", PROMPTS))
    await run_script(EXAMPLE / "create.py", folder, f"--model={BASE}", f"--task={task}")
    requests = []

    async def repeat_evaluation(request):
        requests.append(request)
        return await evaluate_jailed(request)

    (tmp_path / "network").mkdir()
    async with run_devnet(tmp_path / "network", Progress(Console())) as devnet, asyncio.timeout(PLAY_SECONDS):
        await offer_bases(devnet, [BASE])
        project_id, terms = await publish(devnet, folder, ATTEMPT_BLOCKS)
        async with open_account(devnet) as contributor:
            await pull_project(contributor.reader, project_id, pulled)
            (pulled / "train.py").write_text(set_constant((pulled / "train.py").read_text(), "ROWS", ROWS))
            await run_script(pulled / "train.py")
            packed = (await convert_model(contributor.reader, project_id, pulled / "adapter"))[0]
            (tmp_path / "packed").write_bytes(packed)
            assert await enter(devnet, project_id, terms, tmp_path / "packed") is Outcome.IMPROVED
            write_folder(champion, (await fetch_hub_files(contributor.reader, project_id))[0])
            evidence = await collect_evidence(contributor.reader, project_id, 1, evaluate=repeat_evaluation)

    assert evidence.ours.challenger_score == evidence.posted.evaluation.challenger_score
    certified = load_artefacts(folder).spec.measure.to_value(evidence.ours.challenger_score)
    assert BASE in (champion / "README.md").read_text()
    keys = [get_round_key(requests[0].seed, number) for number in range(terms.rounds)]
    tasks = runpy.run_path(str(task))["tasks"]
    rows = [row for key in keys for row in tasks(np.random.Generator(build_philox(key)), PROMPTS)]
    (tmp_path / "rows.json").write_text(json.dumps(rows))
    arguments = (EXAMPLE / "answer.py", champion, "--rows", tmp_path / "rows.json")
    answering = await asyncio.create_subprocess_exec(
        sys.executable, "-c", WITHOUT_ZARATHUSTRA, *arguments, stdout=asyncio.subprocess.PIPE
    )
    printed = (await answering.communicate())[0].decode()
    sys.stdout.write(f"{printed}operators certified {certified:.4f}\n")
    assert float(printed.split()[-1]) == pytest.approx(certified, rel=0.01)
