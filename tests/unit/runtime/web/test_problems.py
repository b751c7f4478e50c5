"""Tests for the error responses to an unknown HTTP path or method."""

from aiohttp import web

from zarathustra.core.reasons import Reason
from zarathustra.runtime.web.problems import describe_routing_error, list_allowed


def test_describe_wrong_address__path_or_method_is_unknown__says_which() -> None:
    nowhere = describe_routing_error(web.HTTPNotFound(), "GET")
    wrong_method = describe_routing_error(web.HTTPMethodNotAllowed("PUT", ["GET"]), "PUT")
    assert (nowhere.status, nowhere.title, nowhere.reason) == (404, "Not Found", Reason.NOT_FOUND.code)
    assert (wrong_method.status, wrong_method.reason) == (405, Reason.BAD_ARGUMENT.code)
    assert wrong_method.detail.startswith("PUT is not allowed here. ")


def test_list_allowed__method_is_unknown__names_the_others_and_no_more() -> None:
    assert dict(list_allowed(web.HTTPMethodNotAllowed("PUT", ["GET"]))) == {"Allow": "GET"}
