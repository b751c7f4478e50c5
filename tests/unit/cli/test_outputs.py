"""Tests for the checks on output files and network files that run before any payment."""

from pathlib import Path

import click
import pytest

from tests.kit.chain.deployment import build_record
from zarathustra.chain.deployments.deployment import dump_record, load_record
from zarathustra.cli.administrator.deploy import Outputs
from zarathustra.core.errors import Invalid
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network

IPFS = "http://127.0.0.1:5001"


def list_files(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


def test_reserved_file_that_is_never_written_leaves_nothing_behind(tmp_path: Path) -> None:
    with pytest.raises(LookupError), reserve_file(tmp_path / "file.json"):
        raise LookupError
    assert list_files(tmp_path) == []


def test_existing_file_or_missing_folder_is_rejected_without_changes(tmp_path: Path) -> None:
    path = tmp_path / "file.json"
    path.write_text("kept")
    for wrong in (path, tmp_path / "missing" / "file.json"):
        with pytest.raises(Invalid, match=r"^bad_setting:"), reserve_file(wrong):
            pass
    with reserve_file(path, is_overwriting=True):
        pass
    assert path.read_text() == "kept"


@pytest.mark.parametrize("network, ipfs_api_url", [(None, IPFS), ("deployment.json", IPFS)])
def test_conflicting_output_options_are_a_usage_error(network: str | None, ipfs_api_url: str | None) -> None:
    with pytest.raises(click.UsageError):
        Outputs(Path("deployment.json"), Path(network) if network else None, ("http://node",), ipfs_api_url)


# ---- network files


def test_deployment_path_is_relative_to_the_network_file(tmp_path: Path) -> None:
    file = NetworkFile(("http://node",), IPFS, build_record())
    save_network(file, tmp_path / "whole.json")
    (tmp_path / "deployments").mkdir()
    with reserve_file(tmp_path / "deployments" / "test.json") as write:
        write((tmp_path / "whole.json").read_text())
    (tmp_path / "named.json").write_text(
        f'{{"rpc_urls": ["http://node"], "ipfs_api_url": "{IPFS}", "deployment": "deployments/test.json"}}'
    )
    with pytest.raises(Invalid) as caught:  # a network file is not a deployment file
        load_network_file(tmp_path / "named.json")
    assert caught.value.details["path"] == tmp_path / "deployments" / "test.json"

    (tmp_path / "deployments" / "test.json").write_text(dump_record(file.record))
    assert load_network_file(tmp_path / "named.json") == file == load_network_file(tmp_path / "whole.json")
    assert load_record(tmp_path / "deployments" / "test.json") == file.record
