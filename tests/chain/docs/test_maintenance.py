"""Rehearses takedowns and restores in the middle of a competition, on the real contracts."""

import shutil
from dataclasses import replace
from pathlib import Path
from subprocess import CalledProcessError

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_ARTEFACTS, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict, make_params
from tests.kit.gateway_sites import GatewaySite, open_sites
from tests.kit.publishing import publish_project
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    LABELS,
    add_release_key,
    fetch_balance,
    finish,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.runbooks import confirm_takedown, create_denylist, run_section, take_down
from tests.kit.waiting import until
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Address
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WALLET = Address(b"\x77" * 20)


async def wait_for_pins(sites: list[GatewaySite], *files: bytes) -> None:
    """Wait until each gateway keeps exactly these files, and delete all others."""

    async def has_pins() -> bool:
        pins = [await site.list_pins() for site in sites]
        return all({cid for cid in one if "catalog" not in one[cid]} == set(map(compute_cid, files)) for one in pins)

    await until(has_pins)
    for site in sites:
        await site.collect_garbage()


async def test_entrant_wins_a_competition_that_every_gateway_has_taken_down_and_restored(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    network = NetworkFile((anvil.url,), "", market.record, (), PROCESSOR_ENGINES, formats=OPT_IN_FORMATS).network
    files = PRIZE_ARTEFACTS
    inputs = files.architecture, files.evaluator, files.parameters
    async with (
        prepare_contest(market, tmp_path) as prepared,
        open_sites(market, anvil.url, tmp_path, denylist_file=create_denylist(tmp_path)) as sites,
        open_client(network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner,
        open_client(network, ENTRANTS[0], poll_seconds=0.01) as entrant,
    ):
        contest = replace(prepared, artefacts=files, project_id=1)
        await publish_project(owner, files, await contest.add_deadline(PRIZE_TERMS), test_set=contest.test_set)
        await market.certify(Verdict())
        await wait_for_pins(sites, *inputs, files.metadata, files.data)
        await register(entrant, contest.tickets(0), 1, BEST)

        take_down(tmp_path, PROJECT=1, CID=compute_cid(BEST))
        await confirm_takedown("GATEWAY", sites[0].url, CID=compute_cid(files.data))
        await wait_for_pins(sites, *inputs)
        assert (await sites[0].call("/v1/files", BEST))[0] == 451

        for site in sites:  # all at once, so that no peer can refill a store
            await site.stop()
            run_section("Back up a data folder", tmp_path, DATA_DIR=f"store-{site.operator.hex()}")
            run_section("Restore a data folder", tmp_path, DATA_DIR=f"restored-{site.operator.hex()}")
        for site in sites:
            await site.start("restored")

        await contest.warp((await contest.fetch()).release_from)
        await release_test_set(owner, 1, contest.test_set)
        await wait_for_pins(sites, *inputs, contest.test_set)
        await contest.end_check(Verdict())
        await Entrant(entrant, contest.tickets(0), 1).resume(seconds=0)
        await contest.end_claims()
        await Entrant(entrant, contest.tickets(0), 1).resume(seconds=0)
        await wait_for_pins(sites, *inputs, contest.test_set, BEST)
        await market.artefacts.add(await owner.reader.artefacts.fetch(compute_cid(BEST), max_bytes=len(BEST)))
        await contest.verify()
        await contest.keep("settle")
        assert (await contest.fetch()).phase is Phase.WON
        await wait_for_pins(sites)

        await market.owner_market.create_project(make_params())
        take_down(tmp_path, PROJECT=2)
        assert (await sites[0].call("/v1/projects/2?bytes=1"))[0] == 451


async def test_free_entrant_is_paid_after_a_takedown_and_a_restore_from_before_the_claim(
    market: TestMarket, tmp_path: Path
) -> None:
    denylist = create_denylist(tmp_path)
    async with prepare_contest(market, tmp_path) as prepared:
        contest = await add_release_key(replace(prepared, artefacts=BOARD_ARTEFACTS)).publish(PRIZE_TERMS)
        async with run_relayer(contest, denylist_file=denylist) as running:
            await running.client.put_labels(1, LABELS)
            [entrant] = await register_all(running, contest, [BEST])
            await entrant.predict()
            take_down(tmp_path, PROJECT=1)
            await confirm_takedown("RELAYER", running.url, PROJECT=1)
            with pytest.raises(Invalid, match="taken this competition down"):
                await register_all(running, contest, [GOOD])
            await running.work()
            assert running.relayer.context.database.count_stored_bytes() == 0
            await entrant.leave_encrypted()
            await entrant.account.set_payee(1, WALLET, 1)
            shutil.copytree(tmp_path / "relayer", tmp_path / "crashed")  # the entry is only in the write-ahead log
            await release_with_real_check(contest)
            await running.work()
        await contest.end_claims()

        run_section("Back up a data folder", tmp_path, DATA_DIR="crashed")
        with pytest.raises(CalledProcessError):
            run_section("Restore a data folder", tmp_path, DATA_DIR="relayer")
        run_section("Restore a data folder", tmp_path, DATA_DIR="new")
        async with run_relayer(contest, denylist_file=denylist, data_dir=tmp_path / "new") as running:
            await running.work()
            await finish(running, contest)
    assert await fetch_balance(contest, WALLET) >= PRIZE_TERMS.guaranteed
