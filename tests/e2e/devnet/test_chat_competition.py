"""An entrant trains an adapter with the pulled script, and wins a competition on hidden chats through the relayer."""

import asyncio
import json
import re
import sys
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import aiohttp
import pytest
from rich.console import Console

import zarathustra
from devnet.bases import offer_bases
from devnet.network import run_devnet
from devnet.running.progress import Progress
from tests.e2e.devnet.test_examples import run_script
from tests.e2e.devnet.test_own_modules import create_account
from tests.kit.bases import write_tiny_base
from tests.kit.chats import write_lines
from tools.models import MODELS
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.cli.owner.escrow import keep_champion
from zarathustra.formats.decoder.adapter import parse_adapter
from zarathustra.formats.parameters import get_adapter_rules
from zarathustra.relaying.responses import Evidence
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.projects.folder import load_artefacts, write_folder
from zarathustra.store.memory import MemoryStore

pytestmark = pytest.mark.usefixtures("hub")

SMOLLM2 = "HuggingFaceTB/SmolLM2-360M-Instruct"
WALLET = "0x" + "77" * 20
# Everybody shares this machine, so the chats are short, the periods are long, and the test skips what is left of them.
ROWS, BLOCK_SECONDS, PERIOD_SECONDS, PLAY_SECONDS = 32, 3, 3_600, 3_600
# The loss of the assistant's last turn, up to its end-of-turn token.
IN_PEFT = """
import json, sys
sys.modules["zarathustra"] = None
import torch, transformers

folder, base_folder, chats = sys.argv[1:]
exec(open(f"{folder}/README.md").read().split("```")[1].removeprefix("python"))  # loads `tokenizer` and `model`
model, examples = model.merge_and_unload(), []
for line in open(chats):
    messages = json.loads(line)["messages"]
    prompt = tokenizer.apply_chat_template(messages[:-1], add_generation_prompt=True, return_dict=False)
    answer = tokenizer.encode(messages[-1]["content"], add_special_tokens=False) + [tokenizer.eos_token_id]
    examples.append({"input_ids": prompt + answer, "labels": [-100] * len(prompt) + answer})
collate, total, count = transformers.DataCollatorForSeq2Seq(tokenizer), 0.0, 0
with torch.no_grad():
    for start in range(0, len(examples), 50):
        batch = collate(examples[start : start + 50])
        counted = int((batch["labels"] != -100).sum())
        total, count = total + counted * model(**batch).loss.item(), count + counted
print(total / count)
"""


def build_chats(numbers: range) -> list[dict]:
    def chat(number: int) -> list[dict]:
        turns = {"system": "Desk", "user": str(number), "assistant": "Shipped" if number % 2 else "Delayed"}
        return [{"role": role, "content": content} for role, content in turns.items()]

    return [{"messages": chat(number)} for number in numbers]


@pytest.mark.parametrize("name", ["tiny", SMOLLM2])
async def test_adapter_of_another_rank_wins_and_has_its_certified_loss_in_peft(name: str, tmp_path: Path) -> None:
    base = str(write_tiny_base(tmp_path / name)) if name == "tiny" else f"{name}@{MODELS[name][0]}"
    folder, champion = tmp_path / "support", tmp_path / "champion"
    hidden = write_lines(tmp_path / "hidden.jsonl", build_chats(range(200, 700)))
    options = {"module": base, "test": hidden, "deadline": "14d", "prize": "1 ETH"}
    draft = await asyncio.to_thread(zarathustra.create_module_competition, folder, build_chats(range(200)), **options)
    sys.stdout.write(f"{draft}\n")
    await train_with_the_owners_script(folder, tmp_path / "entry", BASE=repr(base) if name == "tiny" else None)

    certified = await hold_competition(tmp_path, base, folder, tmp_path / "entry" / "adapter", champion)

    artefacts = load_artefacts(folder)
    baseline = parse_adapter(artefacts.parameters, get_adapter_rules(artefacts.spec.pinned_model))
    assert json.loads((champion / "adapter_config.json").read_text())["r"] != baseline.rank
    command = (sys.executable, "-c", IN_PEFT, champion, base, hidden)
    scoring = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    in_peft = float((await scoring.communicate())[0].split()[-1])
    sys.stdout.write(f"operators certified {certified:.6f}, and peft finds {in_peft:.6f}\n")
    assert in_peft == pytest.approx(certified, rel=0.01)


async def train_with_the_owners_script(folder: Path, copy: Path, **constants: object) -> None:
    """Train before the network starts, so that it does not idle meanwhile. Entrants pull the same script."""
    await asyncio.to_thread(folder.copy, copy)
    script = (copy / "train.py").read_text()
    for name, value in {"ROWS": ROWS, **constants}.items():
        script = re.sub(rf"(?m)^{name} = .*", f"{name} = {value}", script)
    (copy / "train.py").write_text(script)
    await run_script(copy / "train.py")


async def hold_competition(directory: Path, base: str, folder: Path, adapter: Path, champion: Path) -> float:
    """Return the winner's certified loss, once it is paid and exported."""
    (directory / "network").mkdir()
    options = {"block_time_s": BLOCK_SECONDS, "period_s": PERIOD_SECONDS, "has_relayer": True}
    async with run_devnet(directory / "network", Progress(Console()), **options) as devnet:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("ZARATHUSTRA_NETWORK", str(devnet.network_file))
            host = create_account(directory / "host", patch)
            await devnet.fund(parse_address(host.address))
            deadline = datetime.fromtimestamp((await fetch_head(devnet.rpc)).timestamp_s + PERIOD_SECONDS, UTC)
            terms = folder / "terms.toml"
            terms.write_text(re.sub(r"(?m)^deadline = .*", f"deadline = {deadline.isoformat()}", terms.read_text()))
            with pytest.raises(zarathustra.Invalid, match="do not hold the base model"):
                await asyncio.to_thread(host.publish, folder)

            await offer_bases(devnet, [base])
            entrant = create_account(directory / "entrant", patch)
            patch.setenv("XDG_CONFIG_HOME", str(directory / "host"))
            project = await asyncio.to_thread(zarathustra.Zarathustra.from_profile().publish, folder)

            async def wait_until(condition) -> None:
                while not await asyncio.to_thread(condition):
                    await asyncio.sleep(BLOCK_SECONDS)

            async def skip_to(date: str) -> None:
                competition = await asyncio.to_thread(lambda: project.competition)
                await devnet.rpc.call("evm_setNextBlockTimestamp", getattr(competition, date))

            async with asyncio.timeout(PLAY_SECONDS):
                await asyncio.to_thread(enter, entrant, project.project_id, folder, adapter)
                await asyncio.to_thread(project.wait_until_open)
                await skip_to("release_from")
                await asyncio.to_thread(project.release_test_set, wait=True)
                await wait_until(lambda: project.competition.claims)
                await skip_to("claims_until")
                await wait_until(
                    lambda: project.competition.phase.is_over and project.fetch_leaderboards().final.is_over
                )
                while not int(await devnet.rpc.call("eth_getBalance", WALLET, "latest"), 16):
                    await asyncio.sleep(BLOCK_SECONDS)
            await check_website(f"{devnet.portal_url}/projects/{project.project_id}", folder)
            boards = await asyncio.to_thread(project.fetch_leaderboards)
            await asyncio.to_thread(keep_champion, devnet.network, project.project_id)  # as `project close` does
            files, _ = await asyncio.to_thread(
                host.read, lambda reader: fetch_hub_files(replace(reader, artefacts=MemoryStore()), project.project_id)
            )
    write_folder(champion, files)
    sys.stdout.write(f"{boards}\n")
    (winner,) = boards.final.rows
    assert (winner.is_winner, winner.evidence) == (True, Evidence.VERIFIED)
    return boards.measure.to_value(winner.score)


async def check_website(url: str, folder: Path) -> None:
    async with aiohttp.ClientSession(raise_for_status=True) as session, session.get(url) as response:
        page = await response.text()
    folder.with_name("project.html").write_text(page)
    assert "train.jsonl" in page


def enter(entrant: zarathustra.Zarathustra, project_id: int, folder: Path, adapter: Path) -> None:
    project, pulled = entrant.project(project_id), folder.with_name("pulled")
    project.pull_to(pulled)
    assert (pulled / "train.jsonl").read_bytes() == (folder / "train.jsonl").read_bytes()
    steps = [(one / "train.py").read_text().partition("# Load the pinned base")[2] for one in (pulled, folder)]
    assert steps[0].partition("save_pretrained")[0] == steps[1].partition("save_pretrained")[0] != ""
    trial = project.dry_run(adapter)
    sys.stdout.write(f"{trial}\n")
    assert trial.challenger_score > trial.champion_score
    project.submit(adapter, pay_to=WALLET)
