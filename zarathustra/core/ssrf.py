"""SSRF guard: restricts outgoing requests to public IP addresses."""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

IpNetwork = IPv4Network | IPv6Network
# Intranets and VPNs. Link-local addresses, where clouds serve their machines' credentials, are not among them.
PRIVATE_RANGES = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7"
PRIVATE_NETWORKS = tuple(map(ip_network, PRIVATE_RANGES.split(",")))


def is_allowed_host(host: str, *, may_be_local: bool, networks: Iterable[IpNetwork] = ()) -> bool:
    """Return whether `host` is a public IP address, or a loopback address when `may_be_local` is set.

    Addresses in `networks` are allowed too. Host names are not resolved.
    """
    try:
        address = ip_address(host)
    except ValueError:
        return False
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    if any(address in network for network in networks):
        return True
    if address.is_loopback:
        return may_be_local
    return address.is_global and not address.is_multicast
