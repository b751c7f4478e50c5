"""Tests that the commands on a network's folder keep everything that its administrator owns."""

import json
import os
import shlex
import shutil
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
import trustme
from click.testing import CliRunner
from yarl import URL

from tests.kit.paths import ROOT
from zarathustra.cli.main import cli
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.administration.env_file import parse_variables, set_variables
from zarathustra.sdk.administration.folder_release import RELEASE_0_6, RELEASE_FILE, build_release
from zarathustra.sdk.administration.private_network import OVERRIDE_FILE, PrivateFolder, read_templates
from zarathustra.sdk.administration.server_address import list_ipv6_variables
from zarathustra.sdk.administration.upgrade import plan_upgrade

TEMPLATES = ROOT / "deploy" / "compose"
OWN_LINES = '# ours\nexport WORKERS="3" # of four\nCOMPOSE_PROFILES=operator,monitoring\n'
OLD_ENV = f"""{OWN_LINES}COMPOSE_FILE='compose.yaml:compose.private.yaml'
RUNTIME_IMAGE=registry.test:5000/ml:0.6.0.dev0 # mirrored
URL='http://lab'
CHAIN_ID='1143189101'"""


@pytest.fixture(scope="module")
def created(tmp_path_factory):
    PrivateFolder(path := tmp_path_factory.mktemp("created") / "lab").create(
        URL("http://lab"), TEMPLATES, {}, image="a:1"
    )
    return path


@pytest.fixture
def new(created, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return PrivateFolder(shutil.copytree(created, Path("lab")))


@pytest.fixture
def old(new):
    """A folder of an earlier release, whose administrator has switched off the first format."""
    files = read_templates(TEMPLATES) | dict.fromkeys(("Caddyfile", "alerts.yaml", "private.caddy"), "# old\n")
    files[RELEASE_FILE] = replace(RELEASE_0_6, hashes=build_release(files).hashes).dump()
    files |= {".env": OLD_ENV, "operator.env": f"{OWN_LINES}FORMATS={','.join(RELEASE_0_6.formats[1:])}\n"}
    for name, text in files.items():
        (new.path / name).write_text(text)
    (new.path / OVERRIDE_FILE).unlink()
    (new.path / "data" / "tls").rmdir()
    return new


def run(command):
    ended = CliRunner().invoke(cli, ["network", *shlex.split(command)])
    assert ended.exit_code == 0, (ended.output, ended.exception)
    return ended.output


def refuse(command, cause):
    before, ended = read_files(), CliRunner().invoke(cli, ["network", *shlex.split(command)])
    assert ended.exit_code
    assert cause in f"{ended.output}{ended.exception}"
    assert read_files() == before


def read_files(folder=Path("lab")):
    files = (one for one in folder.rglob("*") if one.is_file() and "before-upgrade" not in str(one))
    return {str(one.relative_to(folder)): one.read_bytes() for one in files}


def test_upgrade_reports_exactly_what_it_changes_and_keeps_own_settings(old):
    before, report = read_files(), json.loads(run("upgrade lab --json"))
    changed = {name for name, _ in before.items() ^ read_files().items()}
    replaced = {"Caddyfile", "alerts.yaml", "private.caddy", ".env", "operator.env", RELEASE_FILE}
    assert report["changes"].keys() == changed == {*replaced, OVERRIDE_FILE}
    assert all(Path(report["backup"], name).read_bytes() == before[name] for name in replaced)
    assert all(old.read(name) == text for name, text in read_templates(TEMPLATES).items())
    assert f"RUNTIME_IMAGE='registry.test:5000/ml:{VERSION}' # mirrored\n" in old.read(".env")
    assert old.read(".env").startswith(OWN_LINES)
    assert old.read("operator.env") == f"{OWN_LINES}FORMATS='{','.join(KNOWN_FORMATS[1:])}'\n"
    assert (old.path / "operator.env").stat().st_mode & 0o777 == 0o600
    assert "up to date" in run("upgrade lab")


def test_new_folder_is_up_to_date(new):
    assert "up to date" in run(f"upgrade {new.path}")


def test_interrupted_upgrade_is_finished_by_the_next_one(old):
    changes, results = plan_upgrade(old, TEMPLATES).changes, []
    for count in range(len(changes)):
        copy = PrivateFolder(shutil.copytree(old.path, Path(f"copy-{count}")))
        replace(plan_upgrade(copy, TEMPLATES), changes=changes[:count]).apply()
        run(f"upgrade {copy.path}")
        results.append(read_files(copy.path))
    assert all(one == results[0] for one in results)


@pytest.mark.skipif(os.getuid() != 0, reason="needs root")
def test_upgrade_with_sudo_leaves_all_files_to_their_owner(old):
    for path in (old.path, *old.path.rglob("*")):
        os.chown(path, 1500, 1500)
    run("upgrade lab")
    assert {one.stat().st_uid for one in old.path.rglob("*")} == {1500}


@pytest.mark.parametrize("name", ["Caddyfile", "private.caddy"])
def test_edited_file_is_replaced_only_on_request(old, name):
    old.save(name, b"basic_auth")
    refuse("upgrade lab", f"your edits of {name}")
    assert "your edits no longer apply" in run("upgrade lab --replace-edited")
    assert old.read(f"before-upgrade-0.6.0.dev0/{name}") == "basic_auth"


def test_edited_file_stays_if_the_release_does_not_change_it(old):
    old.save("prometheus.yaml", b"ours")
    run("upgrade lab")
    assert old.read("prometheus.yaml") == "ours"


def test_own_image_tag_must_be_replaced_explicitly(old):
    old.save(".env", OLD_ENV.replace("0.6.0.dev0", "patched").encode())
    refuse("upgrade lab", "--image")
    run("upgrade lab --image ml:patched-2")
    assert old.read_variables()["RUNTIME_IMAGE"] == "ml:patched-2"


def test_folder_of_another_release_or_kind_is_left_alone(new):
    refuse("upgrade lab/data", "is not a folder from")
    for record, cause in ((replace(RELEASE_0_6, version="10.0.0").dump(), "later release"), ("{", "damaged")):
        new.save(RELEASE_FILE, record.encode())
        refuse("upgrade lab", cause)
    (new.path / RELEASE_FILE).unlink()
    refuse("allow lab 10.0.0.0/8", "network upgrade")
    refuse("set-address lab http://other", "network upgrade")


def test_new_address_replaces_the_proxy_and_ports_but_keeps_the_allowed_ranges(new):
    names = ("URL", "WEB_PORT", "HTTP_PORT", "TRUSTED_PROXIES", "ALLOWED_RANGES")
    run("allow lab 10.0.0.0/8")
    for arguments, expected in (
        ("https://lab.corp --behind-proxy 10.0.0.2 --port 81", ["https://lab.corp", "81", "81", "10.0.0.2/32"]),
        ("ml.example.org", ["https://ml.example.org", "443", "80", ""]),
    ):
        run(f"set-address lab {arguments}")
        assert [new.read_variables()[name] for name in names] == [*expected, "10.0.0.0/8"]


@pytest.mark.usefixtures("new")
@pytest.mark.parametrize(
    ("command", "cause"),
    [
        ("allow lab 10.0.0.5/8", "host bits"),
        ("allow lab ''", "expected an IP address"),
        ("allow lab all 10.0.0.0/8", "expected an IP address"),
        ("set-address lab https://lab.corp", "--certificate"),
        ("set-address lab http://lab:443", "port 443"),
        ("set-address lab http://lab --port 81", "--behind-proxy"),
        ("set-address lab https://lab --behind-proxy 127.0.0.1", "loopback"),
        ("set-address lab https://lab --behind-proxy 0.0.0.0/0", "forge"),
        ("create ml.example.org --chain sepolia --behind-proxy 10.0.0.2", "only for --chain private"),
        ("bootstrap lab --url https://ml.example.org --chain-id 1 --port 8080", "set-address"),
    ],
)
def test_unusable_setting_is_refused_with_its_cause(command, cause):
    refuse(command, cause)


def test_certificate_must_be_current_and_match_its_key_and_the_url(new):
    authority = trustme.CA().create_child_ca()
    for name, year in (("good", 2999), ("expired", 2001)):
        issued = authority.issue_cert("*.lab.corp", not_after=datetime(year, 1, 1, tzinfo=UTC))
        Path(f"{name}.pem").write_bytes(b"".join(one.bytes() for one in issued.cert_chain_pems))
        issued.private_key_pem.write_to_path(f"{name}.key")
    command = "set-address lab {} --certificate {}.pem --certificate-key {}.key".format
    refuse(command("https://ml.lab.corp", "expired", "expired"), "has expired")
    refuse(command("https://ml.lab.corp", "good", "expired"), "must be its PEM key")
    refuse(command("https://other.corp", "good", "good"), "not valid for 'other.corp'")
    refuse(command("http://ml.lab.corp", "good", "good"), "https://")
    run(command("https://ml.lab.corp:8443", "good", "good"))
    assert (new.path / "data").stat().st_mode & 0o077 == 0  # which guards the key


def test_every_assignment_of_a_variable_is_replaced_but_no_comment_or_quoted_text():
    text = "# A=0\nA=1\nB='x\nA=2'\nC=a#b\nD= # none\n export A = \"3\" # why"
    assert parse_variables(text) == {"A": "3", "B": "x\nA=2", "C": "a#b", "D": ""}
    assert set_variables(text, {"A": "4", "E": ""}) == "# A=0\nA='4'\nB='x\nA=2'\nC=a#b\nD= # none\nA='4' # why\nE=''\n"


@pytest.mark.parametrize(("prefix", "expected"), [("0000", "false"), ("fe80", "false"), ("fd00", "true")])
def test_ipv6_is_enabled_only_if_visitors_can_use_it(tmp_path, prefix, expected):
    (interfaces := tmp_path / "if_inet6").write_text(f"{prefix}{1:028x} 02 40 00 80 eth0\n")
    assert list_ipv6_variables(0x4423_AA6D, interfaces) == {"IPV6": expected, "IPV6_SUBNET": "fd7a:4423:aa6d::/64"}
