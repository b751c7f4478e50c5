"""SSRF guard: restricts outgoing requests to public IP addresses."""

from ipaddress import IPv6Address, ip_address


def is_allowed_host(host: str, *, may_be_local: bool) -> bool:
    """Return whether `host` is a public IP address, or a loopback address when `may_be_local` is set.

    Host names are not resolved.
    """
    try:
        address = ip_address(host)
    except ValueError:
        return False
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    if address.is_loopback:
        return may_be_local
    return address.is_global and not address.is_multicast
