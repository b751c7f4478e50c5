"""SSRF guard: restricts outgoing requests to public IP addresses."""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address

IpNetwork = IPv4Network | IPv6Network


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
