"""Tests for the error responses to an unknown HTTP path or method."""

from aiohttp import web

from zarathustra.core.reasons import Reason
from zarathustra.runtime.web.problems import describe_routing_error, list_allowed


def test_error_says_whether_the_path_or_the_method_is_unknown() -> None:
    nowhere = describe_routing_error(web.HTTPNotFound(), "GET")
    wrong_method = describe_routing_error(web.HTTPMethodNotAllowed("PUT", ["GET"]), "PUT")
    assert (nowhere.status, nowhere.title, nowhere.reason) == (404, "Not Found", Reason.NOT_FOUND.code)
    assert (wrong_method.status, wrong_method.reason) == (405, Reason.BAD_ARGUMENT.code)
    assert wrong_method.detail.startswith("PUT is not allowed here. ")


def test_unsupported_method_yields_only_the_allow_header() -> None:
    assert dict(list_allowed(web.HTTPMethodNotAllowed("PUT", ["GET"]))) == {"Allow": "GET"}
