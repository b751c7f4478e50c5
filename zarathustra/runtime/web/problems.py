"""HTTP error responses in the RFC 9457 problem details format, extended with a reason code."""

from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from aiohttp import web

from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.reasons import Reason

PROBLEM_TYPE: Final = "application/problem+json"


@dataclass(frozen=True)
class Problem:
    """An RFC 9457 error response. `reason` is a stable code for programs to test."""

    type: str
    title: str
    status: int
    detail: str
    reason: str


def describe_problem(reason: Reason, status: int, detail: str) -> Problem:
    """Build an error response from a reason and an error message, adding the reason's explanation."""
    text = f"{capitalize(detail)}. {reason.long}"
    return Problem("about:blank", HTTPStatus(status).phrase, status, text, reason.code)


def list_allowed(error: web.HTTPException) -> Mapping[str, str]:
    """Return the `Allow` header of a 405 error, which RFC 9110 requires in the response."""
    return {name: value for name, value in error.headers.items() if name == "Allow"}


def describe_routing_error(error: web.HTTPException, method: str) -> Problem:
    """Convert aiohttp's routing errors, for an unknown path or method, into a `Problem`."""
    if error.status == HTTPStatus.NOT_FOUND:
        return describe_problem(Reason.NOT_FOUND, error.status, "nothing is at this address")
    return describe_problem(Reason.BAD_ARGUMENT, error.status, f"{method} is not allowed here")
