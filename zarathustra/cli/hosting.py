"""Options of the commands that set up a server: its domain name and its container image."""

import re
from typing import Final

import click

from zarathustra.runtime.version import VERSION

_DOMAIN: Final = re.compile(r"(?=.{,253}$)(?:(?!-)[a-z0-9-]{1,63}(?<!-)\.)+[a-z][a-z0-9-]*[a-z0-9]")


def parse_domain(_context: click.Context, _parameter: click.Parameter, text: str | None) -> str | None:
    return None if text is None else normalize_domain(text)


def normalize_domain(text: str) -> str:
    """Return a domain name in lower case. The URL of its home page is accepted too."""
    domain = text.lower().removeprefix("https://").removesuffix("/")
    if not _DOMAIN.fullmatch(domain):
        raise click.BadParameter("expected an ASCII domain name without a port or a path, such as ml.example.org")
    return domain


def parse_image(text: str) -> tuple[str, str]:
    """Return an image's repository and its tag, which is this release by default."""
    if not (found := re.fullmatch(r"((?:[\w.:-]+/)*[a-z0-9._-]+)(?::([\w.-]+))?", text)):
        raise click.BadParameter("expected REPOSITORY or REPOSITORY:TAG")
    return found[1], found[2] or VERSION


image_option: Final = click.option(
    "--image",
    default="zarathustra",
    callback=lambda _context, _parameter, text: parse_image(text),
    show_default=True,
    help="The container image, with an optional tag.",
)
