"""HTTP tests for the pages of projects whose entries are LoRA adapters."""

from html import unescape

import pytest

from tests.kit.bases import write_tiny_base
from tests.kit.portal.market import MarketChain, publish
from tests.kit.portal.site import open_site
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.core import events
from zarathustra.formats.language_model import PinnedModel, encode_language_architecture
from zarathustra.formats.versions import LANGUAGE_DECLARATION
from zarathustra.sdk.bases import pin_base
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

DEADLINE = 2**32
ON_TEXT = f'{LANGUAGE_DECLARATION}\nDATA = "{compute_cid(b"tokenizer")}"\ndef evaluate(model, rng): ...'.encode()


@pytest.mark.parametrize("is_competition", [False, True])
async def test_pages_name_the_base_the_libraries_and_the_folder_that_the_script_writes(is_competition, tmp_path):
    chain, store = MarketChain(), MemoryStore()
    base, source = pin_base(write_tiny_base(tmp_path / "tiny"))
    config = (source / "config.json").read_bytes()
    model = PinnedModel(base, config, rank=4, max_work=10**9, max_length=8 if is_competition else 0)
    evaluator = holdout_evaluator() if is_competition else ON_TEXT
    files = {"architecture_cid": encode_language_architecture(model), "evaluator_cid": evaluator}
    chain.mine(*publish(1, tolerance=0, **{name: await store.add(content) for name, content in files.items()}))
    if is_competition:
        chain.mine([events.CompetitionOpened(1, bytes([1]) * 32, DEADLINE, DEADLINE + 3_600)])

    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/v1/projects/1", base.name)
        await site.wait_for("/v1/projects/1", '"measure":{')
        await site.wait_for("/projects/1/rules", "up to rank 4")
        tabs = ("", "/enter", "/brief.md")
        pages = {tab: unescape((await site.ask(f"/projects/1{tab}"))[2].decode()) for tab in tabs}
        data = (await site.ask("/projects/1/data"))[2].decode()

    for tab, page in pages.items():
        assert "submit 1 adapter" in page or "submit 1 project-1/adapter" in page, tab
        assert "model.safetensors" not in page, tab
    for tab in ("", "/brief.md"):
        assert base.name in pages[tab]
        assert "language]" in pages[tab]
        assert "transformers peft trl" in pages[tab]
    assert "<dd>language model</dd>" in pages[""]
    assert ("The chats for dry runs" in data) == ("The training chats are in" in data) == is_competition
    assert "cannot check a LoRA adapter" in pages["/enter"]
    assert 'type="file"' not in pages["/enter"]
