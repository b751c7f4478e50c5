"""The rehearsal's Sepolia: anvil with USDC, behind a rate-limited RPC provider and TLS."""

import asyncio
import json
import os
import socket
import sys
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from devnet.parts.anvil_program import fetch_anvil
from devnet.parts.provider import Limits, serve_provider
from devnet.token import USDC_CONTRACT, load_token_abi
from tests.kit.containers.terminal import wait_until_empty
from tests.kit.rehearsal.internet import ADDRESSES, ZONE, spawn
from zarathustra.chain.abi import encode_call
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.public_chains import SEPOLIA

PORT: Final = 18_545
NODE_URL: Final = f"http://127.0.0.1:{PORT}"
BLOCK_SECONDS: Final = 3
LIMITS: Final = Limits(log_range=1_000, lag_seconds=1.0)
USDC: Final = format_address(SEPOLIA.usdc)
CADDYFILE: Final = """\
{{
	admin off
	skip_install_trust
	auto_https disable_redirects
}}
rpc.{zone} {{
	bind {address}
	rewrite / /public/public
	rewrite /v3/* /{{path.1}}/{{path.1}}
	reverse_proxy 127.0.0.1:{port}
}}
"""


@dataclass(frozen=True)
class Chain:
    """The rest of the world: faucets, the passing of time, and the demand for gas."""

    folder: Path

    def start(self) -> None:
        options = (f"--port={PORT}", f"--chain-id={SEPOLIA.chain_id}", "--hardfork=prague", "--prune-history=256")
        spawn([str(fetch_anvil()), *options, "--no-mining", "--quiet"], self.folder / "rpc" / "anvil.log")
        wait_until_empty(lambda: call("anvil_mine", hex(100), hex(0)))
        code = call("eth_call", {"data": f"0x{load_token_abi(USDC_CONTRACT).bytecode.hex()}"}, "latest")
        call("anvil_setCode", USDC, code)
        self.set_base_fee(0.1)
        spawn([sys.executable, "-m", __name__, str(self.folder / "rpc")], self.folder / "rpc" / "provider.log")
        wait_until_empty(lambda: socket.create_connection((ADDRESSES["rpc"], 443)).close())

    def set_base_fee(self, gwei: float) -> None:
        self._tell_miner("base-fee", hex(round(gwei * 10**9)))

    def fund(self, address: str, *, ether: float, usdc: int = 0) -> None:
        call("anvil_setBalance", address, hex(round(ether * 10**18)))
        if usdc:
            mint = _build_usdc_call("mint", parse_address(address), usdc * 10**6)
            call("eth_sendTransaction", {"from": call("eth_accounts")[0], **mint})
            wait_until_empty(lambda: not self.fetch_usdc(address))

    def fetch_usdc(self, address: str) -> float:
        return int(call("eth_call", _build_usdc_call("balanceOf", parse_address(address)), "latest"), 16) / 10**6

    def fetch_ether(self, address: str) -> float:
        return int(call("eth_getBalance", address, "latest"), 16) / 10**18

    def skip_to(self, time_s: int) -> None:
        now = int(call("eth_getBlockByNumber", "latest", False)["timestamp"], 16)
        call("evm_increaseTime", max(0, time_s - now))

    def skip_blocks(self, count: int) -> None:
        wait_until_empty(self._tell_miner("skipped-blocks", str(count)).exists)

    def _tell_miner(self, name: str, value: str) -> Path:
        (draft := self.folder / "rpc" / "draft").write_text(value)
        return draft.replace(draft.with_name(name))


def call(method: str, *params: object) -> Any:
    """Call the node directly, without the provider's limits."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    request = urllib.request.Request(NODE_URL, body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=600) as opened:  # noqa: S310
        response = json.load(opened)
    assert "error" not in response, response
    return response["result"]


def _build_usdc_call(function: str, *arguments: object) -> dict[str, str]:
    return {"to": USDC, "data": f"0x{encode_call(load_token_abi(USDC_CONTRACT), function, *arguments).hex()}"}


async def _serve(folder: Path) -> None:
    async with serve_provider(NODE_URL, LIMITS) as provider:
        (folder / "Caddyfile").write_text(CADDYFILE.format(zone=ZONE, address=ADDRESSES["rpc"], port=provider.port))
        environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "XDG_DATA_HOME": str(folder)}
        spawn(["caddy", "run", f"--config={folder}/Caddyfile"], folder / "caddy.log", environment)
        while True:
            if (skipped := folder / "skipped-blocks").exists():
                for _ in range(0, int(skipped.read_text()), 100):
                    await provider.skip_blocks(100)
                skipped.unlink()
            await asyncio.to_thread(call, "anvil_setNextBlockBaseFeePerGas", (folder / "base-fee").read_text())
            await asyncio.to_thread(call, "evm_mine")
            (folder / "requests.json").write_text(json.dumps({"calls": provider.calls, "errors": provider.rejections}))
            await asyncio.sleep(BLOCK_SECONDS)


if __name__ == "__main__":
    asyncio.run(_serve(Path(sys.argv[1])))
