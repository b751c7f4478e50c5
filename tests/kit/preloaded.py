"""Work that commands put off until they need it. The fork server imports this module, and so does it only once."""

import ipfshttpclient  # noqa: F401
import pytest

import zarathustra.authoring.competitions.creation  # scikit-learn and pandas
import zarathustra.chain.nodes.web3_provider  # noqa: F401  # web3, with eth_account, eth_keyfile and py_ecc
from tests.kit.short_checks import shorten_checks
from zarathustra.cli.help_pages import render_pages
from zarathustra.cli.main import cli
from zarathustra.sdk.evaluation.self_tests import run_self_tests

render_pages(cli)  # imports every command
run_self_tests()
shorten_checks(pytest.MonkeyPatch())
