"""Chooses the network that a project's folder is created for or checked against."""

from zarathustra.sdk.accounts.profiles import load_profile
from zarathustra.sdk.api.account import Zarathustra
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network, load_network


def find_network(network: Zarathustra | None) -> tuple[Network | None, OpenReader]:
    """Return the settings and the reader of the given network, or else of the profile in use, which may have none."""
    if network is not None:
        return network.settings, network.open_reader
    path = load_profile().network
    return load_network(path) if path else None, open_reader
