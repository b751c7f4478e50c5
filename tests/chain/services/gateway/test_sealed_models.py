"""Tests of complete gateways with a queue of sealed models, whose contributors have left."""

import json
from dataclasses import replace

from tests.kit.chain.market import BOND, SALT, Verdict, make_params
from tests.kit.gateway_sites import open_sites
from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.waiting import until
from zarathustra.core.limits import MAX_ARTEFACT_BYTES, MAX_MODEL_BYTES
from zarathustra.core.sealing import Seller
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, hash_key, seal_model
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL, KEY, PATH = square_parameters(), b"k" * 32, "/v1/projects/1/submissions"
LIMIT = compute_max_parameters_bytes(parse_architecture(SQUARE))
METADATA = json.dumps({"links": {"bait": f"ipfs://{compute_cid(MODEL)}"}}).encode()


def test_stores_take_the_largest_sealed_model():
    assert MAX_ARTEFACT_BYTES == MAX_MODEL_BYTES + MAX_OVERHEAD_BYTES


async def test_offer_behind_the_head_is_exempt_from_quotas_and_kept_by_all_as_ciphertext(market, anvil, tmp_path):
    async def is_kept_by_all():
        return all([cid in await site.list_pins() for site in sites])

    async def refuse(body):
        status, problem = await first.call(PATH, body)
        return status, problem["reason"]

    async with open_sites(market, anvil.url, tmp_path, project_bytes=1) as sites:
        first, contract = sites[0], market.contributor_market
        for content in (SQUARE, METADATA):
            await first.call("/v1/files", content)
        params = replace(make_params(architecture_cid=compute_cid(SQUARE)), metadata_cid=compute_cid(METADATA))
        await market.owner_market.create_project(params)
        await market.certify(Verdict())
        seller = Seller(market.deployment.get_market(1).address, 1, market.contributor.address)
        recipients = (await market.operator_keys.fetch_roster()).recipients
        file = seal_model(MODEL, KEY, seller, recipients)
        cid = compute_cid(file)
        await market.owner_market.commit(1, b"\x01" * 32, value=BOND)  # an absent contributor holds up the queue
        index = await contract.commit(1, market.build_commitment(1, cid), value=BOND)

        assert await first.call("/v1/projects/1") == (200, {"max_bytes": LIMIT + MAX_OVERHEAD_BYTES})
        assert await refuse(file) == (429, "too_many_requests")
        assert await refuse(file[:120]) == (400, "bad_seal")
        assert await refuse(seal_model(MODEL, KEY, replace(seller, project_id=2), recipients)) == (400, "bad_seal")
        assert await refuse(file + bytes(LIMIT + MAX_OVERHEAD_BYTES)) == (413, "oversize")
        assert await refuse(MODEL + bytes(LIMIT + 1 - len(MODEL))) == (413, "oversize")
        assert await first.call(f"{PATH}?cid={cid}&salt=0x{SALT.hex()}", file) == (201, {"cid": cid})

        await contract.offer(1, index, cid, SALT, price=0, key_hash=hash_key(KEY))
        await until(is_kept_by_all)
        await first.stop()
        await first.start()
        for site in sites:
            await site.collect_garbage()
            assert await site.call(f"/ipfs/{cid}?format=raw") == (200, file)
            assert (await site.call(f"/ipfs/{compute_cid(MODEL)}?format=raw"))[0] == 404
        assert (await first.call("/v1/names/1"))[1]["models"][-1]["cid"] == cid
