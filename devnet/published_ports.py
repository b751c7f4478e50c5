"""The addresses of a test network in containers, as its user's computer reaches them."""

from dataclasses import replace
from typing import Final

from zarathustra.sdk.network.config import NetworkFile

# The ports that compose publishes, and that the chart's notes forward.
CHAIN_URL, STORE_URL, PORTAL_URL, UPLOAD_URL = (f"http://127.0.0.1:{port}" for port in (8545, 5001, 9107, 9108))
RELAYER_URL: Final = "http://127.0.0.1:9111"


def use_published_ports(file: NetworkFile) -> NetworkFile:
    """Return the network file for clients outside the containers."""
    return replace(
        file,
        rpc_urls=(CHAIN_URL,),
        ipfs_api_url=STORE_URL,
        upload_url=UPLOAD_URL if file.upload_url else "",
        relayers=(RELAYER_URL,) if file.relayers else (),
    )
