"""Rehearses the portal's takedown and its backup."""

import json
from pathlib import Path

import numpy as np
from safetensors.numpy import save

from tests.kit.portal.market import MarketChain, publish
from tests.kit.portal.site import Site, open_site
from tests.kit.runbooks import confirm_takedown, create_denylist, run_section, take_down
from tests.kit.scoring.artefacts import SQUARE, data_evaluator
from tests.kit.waiting import until
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

DATA = save({"x": np.ones((1_000, 1), np.float32), "target": np.ones(1_000, np.float32)})
METADATA = json.dumps({"format": "metadata/1", "title": "Stolen rows"}).encode()
LISTS = ("/feed.atom", "/", "/projects", "/?text=rows", "/v1/projects")


async def publish_project() -> tuple[MarketChain, MemoryStore]:
    chain, store = MarketChain(), MemoryStore()
    declared = {"cid": await store.add(DATA), "rows": 1_000, "labels": {"target": 1}}
    evaluator = data_evaluator(DATA, data=declared, target="target", metric="mse")
    files = {"metadata_cid": METADATA, "architecture_cid": SQUARE, "evaluator_cid": evaluator}
    chain.mine(*publish(**{name: await store.add(file) for name, file in files.items()}))
    return chain, store


async def wait_until_gone(site: Site, path: str, text: bytes) -> None:
    async def is_gone() -> bool:
        status, _, body = await site.ask(path)
        return status == 200 and text not in body

    await until(is_gone)


async def test_listed_project_is_hidden_but_its_owner_can_still_act(tmp_path: Path) -> None:
    chain, store = await publish_project()
    async with open_site(tmp_path, chain, store=store, denylist_file=create_denylist(tmp_path)) as site:
        owner = json.loads(await site.wait_for("/v1/projects/1", "Stolen"))["owner"]
        pages = (*LISTS, "/projects/1/manage", f"/account?address={owner}")
        for path in pages:
            await site.wait_for(path, "Stolen")
        take_down(tmp_path, PROJECT=1)
        await confirm_takedown("PORTAL", site.url, PROJECT=1)
        for path in ("/v1/projects/01", "/projects/1/files/metadata.json", "/projects/1/data", "/projects/1/brief.md"):
            assert (await site.ask(path))[0] == 451
        for path in pages:
            await wait_until_gone(site, path, b"Stolen")
        for path in (*LISTS, f"/?text={compute_cid(DATA)}"):
            await wait_until_gone(site, path, b"/projects/1")


async def test_listed_files_lose_their_cached_texts_and_previews_until_they_are_unlisted(tmp_path: Path) -> None:
    chain, store = await publish_project()
    async with open_site(tmp_path, chain, store=store, denylist_file=create_denylist(tmp_path)) as site:
        for text in ("Stolen", "Sample rows"):
            await site.wait_for("/projects/1/data", text)
        for file in (DATA, METADATA):
            take_down(tmp_path, CID=compute_cid(file))
        assert (await site.ask("/projects/1/files/data.safetensors"))[0] == 451
        for text in (b"Stolen", b"Sample rows"):
            await wait_until_gone(site, "/projects/1/data", text)
        (tmp_path / "denylist.txt").write_text("")
        await site.wait_for("/projects/1", "Stolen")


async def test_restored_portal_needs_neither_the_events_nor_the_files_again(tmp_path: Path) -> None:
    chain, store = await publish_project()
    (tmp_path / "old").mkdir()
    async with open_site(tmp_path / "old", chain, store=store) as site:
        await site.wait_for("/projects/1", "Stolen")
    run_section("Back up a data folder", tmp_path, DATA_DIR="old")
    run_section("Restore a data folder", tmp_path, DATA_DIR="new")
    async with open_site(tmp_path / "new", MarketChain()) as site:
        await site.wait_for("/projects/1", "Stolen")
