"""Tests that a visitor who downloads a model, and follows the page's Python, gets a model that loads."""

import json
from contextlib import chdir
from pathlib import Path
from typing import Any

import torch
from torch import nn

from tests.kit.portal.browser import open_tab
from tests.kit.portal.market import MarketChain, publish
from tests.kit.portal.site import open_site
from tests.kit.scoring.artefacts import SQUARE
from zarathustra import from_module, load_champion, to_torch
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.files.arrays import PARAMETERS, decode_arrays, encode_arrays
from zarathustra.formats.architecture import parse_architecture
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid


def build_partly_frozen() -> nn.Module:
    return nn.Sequential(nn.Linear(1, 4).requires_grad_(False), nn.BatchNorm1d(4), nn.Linear(4, 1)).eval()


def freeze_first_layer(architecture: bytes, weights: bytes) -> tuple[bytes, bytes, bytes]:
    """Return the architecture, the weights and the base of a JSON project whose first layer is frozen."""
    tensors = decode_arrays(weights)
    layer = next(iter(parse_architecture(architecture).tensors)).partition(".")[0]
    frozen = {name: tensors.pop(name) for name in list(tensors) if name.startswith(f"{layer}.")}
    base = encode_arrays(frozen, PARAMETERS)
    document = {**json.loads(architecture), "base": {"cid": compute_cid(base), "nodes": [layer]}}
    return json.dumps(document).encode(), encode_arrays(tensors, PARAMETERS), base


async def test_downloads_load_with_the_python_beside_them(tmp_path: Path) -> None:
    module, rows, weights = build_partly_frozen(), torch.randn(8, 1), build_random_parameters(SQUARE, seed=1)
    projects = [(SQUARE, weights, b""), freeze_first_layer(SQUARE, weights), from_module(module, rows)]
    chain, store = MarketChain(), MemoryStore()
    for number, files in enumerate(projects, start=1):
        architecture_cid, parameters_cid, _ = [await store.add(file) for file in files]
        chain.mine(*publish(number, architecture_cid=architecture_cid, parameters_cid=parameters_cid))
    async with open_site(tmp_path, chain, store=store) as site, open_tab() as tab:
        for number, (architecture, parameters, base) in enumerate(projects, start=1):
            folder, page = tmp_path / str(number), f"/projects/{number}"
            await site.wait_for(page, "base.safetensors" if base else "Download weights")
            await tab.goto(site.url + page)
            for link in await tab.locator("#model a[download]").all():
                async with tab.expect_download() as started:
                    await link.click()
                download = await started.value
                await download.save_as(folder / download.suggested_filename)
            variables: dict[str, Any] = {}
            with chdir(folder):
                exec(await tab.text_content("#model pre code"), variables)  # noqa: S102
            assert torch.equal(variables["model"](rows), to_torch(architecture, parameters, base)(rows))
    assert torch.equal(load_champion(build_partly_frozen(), folder)(rows), module(rows))
