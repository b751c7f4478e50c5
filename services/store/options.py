"""Strict parsing of the query options of a Kubo RPC request. Unsupported options are rejected."""

from collections.abc import Mapping
from typing import NoReturn, TypeVar

from aiohttp import web

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

_TRUE, _FALSE = ("1", "t", "true"), ("0", "f", "false")

MAX_DIGITS = 18  # parsing a very long integer is slow

C = TypeVar("C")


class Options:
    """The query options of one request. `refuse_others` rejects any that no `take…` or `require…` call consumed."""

    def __init__(self, request: web.Request) -> None:
        self._left = dict(request.query)
        # Ignored: ipfshttpclient sends these with every request, or they concern the network, which the store does not
        # join.
        for name in ("stream-channels", "offline", "encoding", "timeout"):
            self._left.pop(name, None)

    def take_text(self, name: str, *, default: str) -> str:
        return self._left.pop(name, default)

    def take_path(self) -> str:
        """Return the CID in the `arg` option, which may have the prefix /ipfs/."""
        return self.take_text("arg", default="").removeprefix("/ipfs/")

    def take_flag(self, name: str, *, default: bool) -> bool:
        text = self.take_text(name, default=str(default)).lower()
        if text not in _TRUE + _FALSE:
            refuse(f"option {name} is not a boolean")
        return text in _TRUE

    def take_integer(self, name: str, *, default: int) -> int:
        """Return an integer option, which must be at least its default."""
        text = self.take_text(name, default=str(default))
        digits = text.removeprefix("-")
        if not (digits.isascii() and digits.isdigit() and len(text) <= MAX_DIGITS) or int(text) < default:
            refuse(f"option {name} must be an integer of at least {default}")
        return int(text)

    def take_choice(self, name: str, choices: Mapping[str, C], *, default: str) -> C:
        text = self.take_text(name, default=default)
        if text not in choices:
            refuse(f"option {name} must be one of {', '.join(choices)}")
        return choices[text]

    def require(self, only: Mapping[str, str]) -> None:
        for name, value in only.items():
            if self.take_text(name, default=value).lower() != value:
                refuse(f"option {name} must be {value}")

    def require_false(self, *names: str) -> None:
        for name in names:
            if self.take_flag(name, default=False):
                refuse(f"option {name} is not supported")

    def refuse_others(self) -> None:
        if self._left:
            refuse(f"unknown options: {', '.join(sorted(self._left))}")


def refuse(message: str) -> NoReturn:
    raise Invalid(Reason.BAD_ARGUMENT, message)
