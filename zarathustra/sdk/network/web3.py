"""Connects through the user's own web3.py instance and account, instead of the network's RPC URLs and a keystore."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from inspect import iscoroutinefunction
from typing import Any

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.nodes.rpc import validate_chain_id
from zarathustra.chain.nodes.web3_rpc import Web3Rpc
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, Sender, Signer
from zarathustra.chain.sending.wallet import UserAccountSender, WalletSender
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import EcdsaSignature
from zarathustra.sdk.network.client import Client, Reader, build_client, log_intent, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.signing.keys import EcdsaSecretKey


@dataclass(frozen=True)
class Web3Connector:
    """Opens SDK connections through `w3`, which is a `Web3` or an `AsyncWeb3`.

    `signer` is an object with `address` and `sign_transaction`, such as eth_account's `LocalAccount` or a hardware
    wallet. If it is an address, web3's middleware, its provider or the node signs. If it is None, only reading works.
    With `is_for_one_loop`, an `AsyncWeb3` is disconnected at the end, because its sessions are tied to one event loop.
    """

    w3: Any
    signer: Signer | str | None = None
    poll_seconds: float = DEFAULT_POLL_S
    is_for_one_loop: bool = False

    @asynccontextmanager
    async def open_reader(self, network: Network) -> AsyncIterator[Reader]:
        """Open the network for reading. Raises Invalid(BAD_SETTING) when `w3` is on another chain."""
        rpc = Web3Rpc(self.w3)
        try:
            await validate_chain_id(rpc, network.deployment.chain_id)
            async with open_reader(network, rpc) as reader:
                yield reader
        finally:
            disconnect = getattr(self.w3.provider, "disconnect", None)
            if self.is_for_one_loop and iscoroutinefunction(disconnect):
                await disconnect()

    @asynccontextmanager
    async def open_client(self, network: Network) -> AsyncIterator[Client]:
        """Open a client that signs with the user's account.

        Raises Invalid if there is no signer or the chain differs.
        """
        async with self.open_reader(network) as reader:
            client = build_client(reader, self._build_sender(reader))
            if sign := getattr(self.signer, "unsafe_sign_hash", None):  # eth_account has it, hardware wallets do not
                client = replace(client, sign=lambda digest: EcdsaSignature(bytes(sign(digest).signature)))
            if isinstance(key := getattr(self.signer, "key", None), bytes) and len(key) == 32:
                client = client.with_secret(EcdsaSecretKey(bytes(key)))
            yield client

    def _build_sender(self, reader: Reader) -> Sender:
        chain_id = reader.deployment.chain_id
        if self.signer is None:
            raise Invalid(Reason.BAD_SETTING, "this call needs an account: use from_web3(w3, signer)")
        if isinstance(self.signer, str):
            address = parse_address(self.signer)
            return WalletSender(reader.rpc, address, chain_id=chain_id, poll_s=self.poll_seconds)
        return UserAccountSender(
            reader.rpc, self.signer, chain_id=chain_id, on_intent=log_intent, poll_s=self.poll_seconds
        )
