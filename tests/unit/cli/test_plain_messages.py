"""Commands print warnings as sentences, and add a reason's general advice only where it applies."""

import subprocess
import sys

import pytest

from zarathustra.cli.errors import describe_error
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS

WARNING_COMMAND = """
import logging, sys, warnings
from zarathustra.cli.main import cli
from zarathustra.telemetry.log import get_logger

with cli.make_context("zarathustra", [*sys.argv[1:], "project"]) as context:
    context.invoke(cli.callback, **context.params)
    get_logger(component="watch").warning("The node is down", error="no route")
    logging.getLogger("library").warning("It is slow")
    warnings.warn("A layer is missing")
"""


def print_warnings(*options: str) -> list[str]:
    command = [sys.executable, "-c", WARNING_COMMAND, *options]
    return subprocess.run(command, capture_output=True, text=True, check=True).stderr.splitlines()  # noqa: S603


def test_warnings_are_plain_lines_unless_a_log_is_requested():
    lines = ["warning: The node is down: no route", "warning: It is slow", "warning: A layer is missing"]
    assert print_warnings() == lines
    assert print_warnings("--log-level", "WARNING")[0].startswith('{"component": "watch"')


def test_message_with_its_own_remedy_gets_no_general_advice():
    assert Reason.UNAVAILABLE.long in describe_error(Retry(Reason.UNAVAILABLE, "it is gone"))
    own = Retry(Reason.UNAVAILABLE, "ask the host").with_own_remedy()
    assert describe_error(own) == "zarathustra: unavailable: ask the host"


def test_only_an_error_in_the_file_of_terms_points_to_it(tmp_path):
    assert "terms.toml" not in describe_error(Invalid(Reason.BAD_TERMS, "the gateways are too old"))
    (tmp_path / "terms.toml").write_text("colour = 1")
    with pytest.raises(Invalid) as refused:
        load_terms(tmp_path, ANY_LIMITS)
    assert "terms.toml" in describe_error(refused.value)
