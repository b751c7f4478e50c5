"""Backward compatibility tests: programs written for an earlier release must keep working."""

import re

import pytest

from tests.kit.paths import GOLDEN, ROOT
from tools.pages.settings import SERVICES
from tools.promises import Promises, load_promises, read_promises

pytestmark = pytest.mark.torch  # the public API includes modules that import it

SNAPSHOTS = sorted(path.stem for path in (GOLDEN / "promises").glob("*.json"))


def test_every_documented_release_has_a_snapshot() -> None:
    notes = "".join((ROOT / page).read_text(encoding="utf-8") for page in ("CHANGELOG.md", "docs/older-releases.md"))
    assert sorted(re.findall(r"^#{2,3} (\d+\.\d+\.\d+)", notes, re.MULTILINE)) == SNAPSHOTS


@pytest.mark.filterwarnings("ignore:zarathustra.* is deprecated:DeprecationWarning")  # it imports every old path
@pytest.mark.parametrize("version", SNAPSHOTS)
def test_public_api_of_earlier_releases_stays_compatible(version: str) -> None:
    """A failure lists names that were removed or gained a required argument. Restore them beside the new ones."""
    earlier = load_promises(GOLDEN / "promises" / f"{version}.json")
    assert earlier.find_broken(read_promises(earlier)) == []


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
