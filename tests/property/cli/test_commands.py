"""Property tests that malformed CLI input gives an exit status and a reason, never a traceback."""

from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from devnet.example import FOLDER
from zarathustra.chain.stored import MarketLimits
from zarathustra.cli.main import main
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Wei
from zarathustra.sdk.projects.terms import find_problems, parse_terms

STATUSES = {0, 1, 2, 3, 4}
LIMITS = MarketLimits(16, 2, 7_200, 10, 0, 14_400, 7_200, Wei(1), Wei(1))
TERMS = (FOLDER / "terms.toml").read_text()
# Commands that take one file and read it before they use the network.
READERS = (
    ("config", "init", "--network"),
    ("network", "add", "other"),
    ("project", "init", "new", "--architecture"),
    ("project", "show", "1", "--network"),
    ("submission", "submit", "1"),
)
WORDS = st.sampled_from([
    "project", "submission", "account", "config", "network", "reason",
    "show", "list", "use", "init", "--json", "-1", "1",
])  # fmt: skip

in_one_folder = settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=50
)


@pytest.fixture(autouse=True)
def empty_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))


def run(*arguments: str) -> int:
    """Run the CLI and return its exit status. Any exception other than `SystemExit` fails the test."""
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    return int(ended.value.code or 0)


@in_one_folder
@given(st.lists(st.one_of(WORDS, st.text(max_size=20)), max_size=5))
def test_cli_exits_with_a_status_for_any_arguments(words: list[str]) -> None:
    assert run(*words) in STATUSES


@in_one_folder
@given(st.sampled_from(READERS), st.one_of(st.binary(max_size=200), st.text(max_size=200).map(str.encode)))
@example(READERS[0], b"[" * 100_000)
@example(READERS[2], b'{"format": "architecture/1", "inputs": 1, "nodes": [], "outputs": []}')
def test_cli_rejects_arbitrary_file_content(reader: tuple[str, ...], content: bytes) -> None:
    Path("file").write_bytes(content)
    assert run(*reader, "file") in {1, 2}


@in_one_folder
@given(st.binary(max_size=100))
def test_cli_exits_with_a_status_for_any_profiles(content: bytes) -> None:
    Path("home/zarathustra").mkdir(parents=True, exist_ok=True)
    Path("home/zarathustra/config.toml").write_bytes(content)
    assert run("config", "show") in {0, 1}


@given(st.integers(0, len(TERMS)), st.integers(0, 40), st.text(max_size=20))
def test_corrupted_terms_file_is_parsed_or_rejected(start: int, length: int, text: str) -> None:
    with suppress(Invalid):
        find_problems(parse_terms(TERMS[:start] + text + TERMS[start + length :], LIMITS), LIMITS, Wei(1))
