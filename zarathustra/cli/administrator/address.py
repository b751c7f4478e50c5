"""The options that say how users reach a network on one server, for `network create` and `network set-address`."""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

import click
from yarl import URL

from zarathustra.cli import start
from zarathustra.cli.context import FILE, Steps
from zarathustra.sdk.administration.server_address import (
    PROXIED_PORT,
    ServerAddress,
    format_ranges,
    load_certificate,
    parse_ranges,
)
from zarathustra.store.endpoints import is_loopback

ADDRESS_OPTIONS: Final = ("certificate", "certificate_key", "proxies", "port")
_ADDRESS: Final = re.compile(r"(?:(https?)://)?((?:[a-z0-9][a-z0-9-]*\.)*[a-z0-9][a-z0-9-]*)(?::([1-9]\d{0,4}))?/?")
_NOT_IN_PUBLIC_DNS: Final = re.compile(r"[^.]+|.*\.(\d+|local|lan|internal|home|corp|arpa)")
MAX_PORT: Final = 65_535
# A container would reach the service with this name, instead of the server.
SERVICE_NAMES: Final = frozenset(
    {*start.SERVICES, "bases", "broker", "relayer-evaluator", "prometheus", "alert-sender"}
)


def address_options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the options that `build_address` reads."""
    options = (
        click.option("--certificate", type=FILE, help="Your own TLS certificate, followed by its chain, in PEM."),
        click.option("--certificate-key", type=FILE, help="That certificate's private key, in PEM."),
        click.option(
            "--behind-proxy",
            "proxies",
            multiple=True,
            metavar="IP",
            help="The address or range from which your own reverse proxy connects. Repeat it for each.",
        ),
        click.option(
            "--port",
            type=click.IntRange(1, MAX_PORT),
            help=f"The port to which that proxy connects, with plain HTTP. Default: {PROXIED_PORT}.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


def build_address(text: str, options: Mapping[str, Any]) -> ServerAddress:
    """Check a URL together with the values of `address_options`. Raises UsageError or Invalid(BAD_SETTING)."""
    chain, key, proxies = options["certificate"], options["certificate_key"], parse_ranges(options["proxies"])
    if bool(chain) != bool(key):
        raise click.UsageError("pass both --certificate and --certificate-key")
    if options["port"] and not proxies:
        raise click.UsageError("--port needs --behind-proxy. Without a proxy, the port is part of the URL")
    if any(one.is_loopback for one in proxies):
        advice = "let the proxy connect to this server's own network address, and pass that with --behind-proxy"
        raise click.UsageError(f"containers never see a loopback address: {advice}")
    url = parse_server_url(text, has_own_tls=bool(chain or proxies))
    certificate = load_certificate(chain, key, str(url.host)) if chain else b""
    return ServerAddress(url, certificate, proxies, options["port"] or PROXIED_PORT)


def parse_server_url(text: str, *, has_own_tls: bool = False) -> URL:
    """Parse the address at which users reach the server. A bare domain name means HTTPS. Raises BadParameter."""
    if not (found := _ADDRESS.fullmatch(text.lower())) or int(found[3] or 0) > MAX_PORT:
        raise click.BadParameter("expected a domain name such as ml.example.org, or a URL such as http://10.0.0.5:8080")
    scheme, host, port = found.groups()
    if is_loopback(host) or host in SERVICE_NAMES or host.startswith("0."):
        raise click.BadParameter(f"containers cannot reach the server as {host}: use its address in your network")
    has_own_ca = scheme == "https" and host.endswith(".internal")  # Caddy signs these itself
    can_obtain_certificate = not port and (has_own_ca or not _NOT_IN_PUBLIC_DNS.fullmatch(host))
    if scheme != "http" and not (has_own_tls or can_obtain_certificate):
        plain = f"http://{host}{f':{port}' if port else ''}"
        raise click.BadParameter(
            "an automatic TLS certificate needs a public domain name and port 443. "
            f"Add --certificate or --behind-proxy, or pass {plain} to do without TLS"
        )
    return URL(str(URL.build(scheme=scheme or "https", host=host, port=int(port) if port else None)))


def show_address(address: ServerAddress, steps: Steps) -> None:
    url, is_encrypted = str(address.url), address.url.scheme == "https"
    steps.add("website", url if is_encrypted else f"{url} (not encrypted: keep it on your intranet)", url=url)
    if address.proxies:
        steps.add("reverse proxy", f"connects from {format_ranges(address.proxies)} to port {address.port}, with HTTP")
    elif is_encrypted:
        steps.add("certificate", "your own, which you must renew" if address.certificate else "automatic")
