"""Today's code offers the last release's public interface, apart from removals that have an upgrade step."""

from fnmatch import fnmatchcase

import pytest

from tests.kit.paths import GOLDEN, ROOT
from tools.pages.settings import SERVICES
from tools.promises import Promises, load_promises, read_promises

pytestmark = pytest.mark.torch  # the public API includes modules that import it

(SNAPSHOT,) = (GOLDEN / "promises").glob("*.json")
# Patterns of what is gone on purpose, by the words that name it in the changelog's upgrade steps.
REMOVED: dict[str, tuple[str, ...]] = {
    "`Draft`": ("api Draft(warnings)*", "api Draft needs findings"),
    "`Trial`": ("api Trial(warnings)*",),
    "`detailsOf`": ("api Competition(details) is Details(*",),  # the default has one more field
}


def test_snapshot_is_of_the_latest_release_in_the_changelog() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    assert changelog.split("\n## ")[2].startswith(f"{SNAPSHOT.stem} ")


def test_only_what_has_an_upgrade_step_is_gone() -> None:
    """A failure lists names that were removed or gained a required argument."""
    broken = load_promises(SNAPSHOT).find_broken(read_promises())
    patterns = [pattern for group in REMOVED.values() for pattern in group]
    assert [fact for fact in broken if not any(fnmatchcase(fact, pattern) for pattern in patterns)] == []
    assert [pattern for pattern in patterns if not any(fnmatchcase(fact, pattern) for fact in broken)] == []

    unreleased = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n## ")[1]
    assert [words for words in REMOVED if words not in unreleased] == []


def test_new_snapshot_has_the_public_api_and_no_internal_module() -> None:
    offers = read_promises().offers
    assert "api ProjectHandle.submit(model)" in offers
    assert [offer for offer in offers if offer.startswith("zarathustra.sdk")] == []


def test_new_snapshot_has_the_routes_of_the_relayer_and_the_gateway() -> None:
    offers = read_promises().offers
    assert {"relayer POST /v1/projects/{project}/claims", "gateway GET /ipfs/{cid}"} <= offers


def test_new_snapshot_has_the_routes_that_the_portals_wiring_adds() -> None:
    offers = read_promises().offers
    assert {"get /v1/status", "get /v1/restaking", "portal GET /v1/events", "portal GET /network.json"} <= offers


def test_only_incompatible_changes_count_as_breaking() -> None:
    then = Promises(frozenset({"f", "f(a)", "f(a) is number 0", "f(d)", "f(d) is None"}), frozenset())
    now = Promises(frozenset({"f", "f(b)", "f(d)", "g"}), frozenset({"f needs b", "f needs d", "g needs c"}))
    assert then.find_broken(now) == ["f needs b", "f(a)", "f(a) is number 0", "f(d) is None"]


def test_performer_and_relayer_keep_their_released_ports() -> None:
    """They collide on one host, but moving either breaks the proxies and monitors of existing deployments."""
    assert SERVICES["performer"].node_api_listen == SERVICES["relayer"].http_listen == "127.0.0.1:9111"
