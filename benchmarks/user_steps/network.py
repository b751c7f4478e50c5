"""A local network without operators, and accounts on it."""

import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import mkdtemp

from benchmarks.user_steps.programs import User
from benchmarks.user_steps.workloads import Workload
from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import PRIZE_TERMS
from tests.kit.chain.market import ETHER, WORSE, Verdict, deploy_market
from tests.kit.portal.uploads import RelayedContest, publish_with_relayers
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import save_ecdsa_keystore


@dataclass(frozen=True)
class LocalNetwork:
    """The services of a first competition, which users in other processes share."""

    services: RelayedContest
    folder: Path

    def create_folder(self) -> Path:
        """Return a new working folder that has the network's file."""
        folder, services = Path(mkdtemp(dir=self.folder)), self.services
        file = replace(
            services.network,
            engines=PROCESSOR_ENGINES,
            upload_url=services.contest.upload_url,
            relayers=tuple(relayer.url for relayer in services.relayers),
        )
        save_network(file, folder / "network.json")
        return folder

    async def create_owner(self, folder: Path) -> User:
        return await self._add_key(_create_user(folder))

    async def create_contributor(self, folder: Path, workload: Workload) -> User:
        user = _create_user(folder)
        return await self._add_key(user) if workload.wallet_entry else user

    async def _add_key(self, user: User) -> User:
        """Give a user a funded account, whose keystore is as slow to unlock as a real one."""
        key, password, home = EcdsaSecretKey(secrets.token_bytes(32)), secrets.token_hex(), Path(user.variables["HOME"])
        save_ecdsa_keystore(home / "key.json", key, password)
        (home / "password").write_text(password)
        await self.services.contest.market.rpc.call(
            "anvil_setBalance", f"0x{compute_address(key).hex()}", hex(10 * ETHER)
        )
        files = {"ZARATHUSTRA_KEY_FILE": f"{home}/key.json", "ZARATHUSTRA_KEY_PASSWORD_FILE": f"{home}/password"}
        return replace(user, variables={**user.variables, **files})

    async def open_project(self) -> int:
        """Certify the baseline of the project that was just published, and return its id."""
        market = self.services.contest.market
        task = await market.open_task()
        await market.certify(Verdict())
        return task.project_id

    async def settle_tasks(self) -> None:
        """Reject an offered model, so that the next project's baseline is the only open task."""
        market = self.services.contest.market
        if await market.tasks.fetch_open_tasks():
            await market.certify(WORSE)


def _create_user(folder: Path) -> User:
    home = mkdtemp(dir=folder)
    private = {"HOME": home, "XDG_CONFIG_HOME": f"{home}/config", "XDG_CACHE_HOME": f"{home}/cache"}
    return User(folder, {**private, "ZARATHUSTRA_NETWORK": "network.json"})


@asynccontextmanager
async def open_network(folder: Path, draft: Draft) -> AsyncIterator[LocalNetwork]:
    """Start the network, with the competition `draft` as project 1."""
    async with Anvil(log_file=folder / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        market = await deploy_market(rpc)
        await market.register_operators()
        await rpc.call("anvil_mine", hex(300), hex(12))  # clients measure the block time
        async with publish_with_relayers(market, chain.url, folder, draft, PRIZE_TERMS) as services:
            yield LocalNetwork(services, folder)
