"""Runs the relayer with its production wiring, and kills its process while each of its transactions is pending."""

import asyncio
import os
import sys
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import replace
from pathlib import Path

from services.relayer import wiring
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, Contest
from tests.kit.relayer import (
    RELAYER,
    RELAYER_KEY,
    FreeEntrant,
    build_settings,
    fetch_balance,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.waiting import until, within
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.relaying.responses import EntryState, WithdrawalState
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import Secret
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.store.cid import parse_cid
from zarathustra.store.partial_files import PartialFile
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

KEY = EcdsaSecretKey.from_int(0xF000)
PAYEE = Address(b"\x77" * 20)
PASSWORD = "the relayer's password"


async def count_transactions(contest: Contest, block: str) -> int:
    return int(await contest.market.rpc.call("eth_getTransactionCount", "0x" + RELAYER.hex(), block), 16)


def write_settings(contest: Contest, url: str) -> dict[str, str]:
    folder = contest.folder
    (folder / "deployment.json").write_text(dump_record(contest.market.record))
    save_ecdsa_keystore(folder / "key.json", RELAYER_KEY, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    return {
        "ETH_RPC_URLS": url,
        "DEPLOYMENT_FILE": str(folder / "deployment.json"),
        "RELAYER_KEY_FILE": str(folder / "key.json"),
        "RELAYER_KEY_PASSWORD": PASSWORD,
        "DATA_DIR": str(folder / "relayer"),
        "EVALUATOR_ADDRESS": f"unix:{folder}/unused",
        "UPLOAD_URL": contest.upload_url,
        "PEER_NETWORKS": "127.0.0.1/32",
        "HTTP_LISTEN": "127.0.0.1:0",
        "MAX_BONDS": "ETH=10",
        "BATCH_SECONDS": "0",
        "POLL_SECONDS": "0.2",
        "LOG_LEVEL": "DEBUG",
    }


async def kill_during_next_transaction(contest: Contest, settings: dict[str, str], log: Path) -> None:
    """Start the relayer, kill it once it has broadcast a transaction, and mine that."""
    rpc, before = contest.market.rpc, await count_transactions(contest, "latest")

    async def has_broadcast() -> bool:
        assert process.returncode is None, f"the relayer has exited: see {log}"
        return await count_transactions(contest, "pending") > before

    await rpc.call("evm_setAutomine", False)
    with log.open("ab") as output:
        command = sys.executable, "-m", "services.relayer"
        process = await asyncio.create_subprocess_exec(
            *command, env=os.environ | settings, stdout=output, stderr=output
        )
    try:
        await until(has_broadcast)
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()
    await mine(rpc)
    await rpc.call("evm_setAutomine", True)


async def test_process_that_is_killed_during_each_transaction_pays_the_winner_and_logs_no_secret(contest, anvil):
    settings, log = write_settings(contest, anvil.url), contest.folder / "log"
    async with run_relayer(contest) as running:
        entrant = FreeEntrant(await running.sign_in(KEY), 1, BEST)
        await entrant.register()
        await entrant.leave_model()
        await entrant.account.withdraw(1, PAYEE, now=2**33)
    await kill_during_next_transaction(contest, settings, log)  # the registration
    await release_with_real_check(contest)
    async with run_relayer(contest) as running:
        await running.relayer.steps["scoring"]()
    await kill_during_next_transaction(contest, settings, log)  # the claim
    await contest.end_claims()
    await kill_during_next_transaction(contest, settings, log)  # the reveal
    await contest.verify()
    await contest.keep("settle")
    for _ in ("refund", "withdrawal"):
        await kill_during_next_transaction(contest, settings, log)

    async with run_relayer(contest) as running:
        await running.work()
        status = await running.client.fetch_status(1, entrant.address)
        assert (status.entries[0].state, status.withdrawal) == (EntryState.WON, WithdrawalState.SENT)
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == 0
        assert len(running.relayer.context.database.read("SELECT * FROM gas")) == 5
    assert await count_transactions(contest, "latest") == 5
    assert await fetch_balance(contest, PAYEE) > 0
    assert not [secret for secret in (PASSWORD, RELAYER_KEY.reveal().hex()) if secret in log.read_text()]


async def test_restarted_relayer_resumes_its_downloads_and_closes_idle_connections(contest, anvil, monkeypatch):
    @asynccontextmanager
    async def note_port(*arguments, **options):
        async with serve_http(*arguments, **options) as number:
            port.set_result(number)
            yield number

    monkeypatch.setattr("zarathustra.runtime.lifecycle.serve_http", note_port)
    monkeypatch.setattr(wiring, "compute_max_connections", lambda: 1)
    files, runtime, port = write_settings(contest, anvil.url), Runtime("relayer"), asyncio.Future[int]()
    settings = build_settings(
        contest,
        eth_rpc_urls=Secret(anvil.url),
        deployment_file=Path(files["DEPLOYMENT_FILE"]),
        relayer_key_file=Path(files["RELAYER_KEY_FILE"]),
        relayer_key_password=Secret(PASSWORD),
        evaluator_address=files["EVALUATOR_ADDRESS"],
        http_listen=files["HTTP_LISTEN"],
        poll_seconds=60,
    )
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
    for block in (contest.artefacts.architecture, contest.artefacts.evaluator):  # no gateway serves them
        root = parse_cid(compute_cid(block))
        PartialFile(settings.data_dir / "downloads", root).put_block(root, block)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(wiring.start(settings, runtime))
        idle, writer = await asyncio.open_connection("127.0.0.1", await within(port))
        with closing(writer):
            writer.write(b"HEAD /v1/relayer HTTP/1.1\r\nHost: test\r\n\r\n")
            await within(idle.readuntil(b"\r\n\r\n"))
            account = replace(entrant.account, client=replace(running.client, url=f"http://127.0.0.1:{port.result()}"))
            assert (await replace(entrant, account=account).leave_model()).state is EntryState.HELD
            with suppress(ConnectionError):
                writer.write(b"HEAD /v1/relayer HTTP/1.1\r\nHost: test\r\n\r\n")
                assert await within(idle.read(1)) == b""
        await until(lambda: runtime.health.is_ready)  # it takes entries without its evaluator, but could not claim
        assert runtime.health.get_unmet_conditions().keys() == {"evaluator"}
        assert not (await account.client.fetch_info()).is_ready
        runtime.stop.set()
