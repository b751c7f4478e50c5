"""Tests that the GitHub workflows use actions on a supported version of Node, and run the whole gate."""

import re

import yaml

from tests.kit.paths import ROOT
from tools.checks import build_checks, select_checks

# The oldest major version that we accept of each action. Its action.yml says `using: node24`.
ON_NODE_24 = {
    "actions/cache": 5,
    "actions/checkout": 5,
    "actions/download-artifact": 7,
    "actions/setup-python": 6,
    "actions/upload-artifact": 6,
    "docker/build-push-action": 7,
    "docker/login-action": 4,
    "docker/setup-buildx-action": 4,
    "helm/kind-action": 1,
    "mamba-org/setup-micromamba": 3,
}


def test_no_action_runs_on_node_20() -> None:
    workflows = "".join(path.read_text() for path in (ROOT / ".github" / "workflows").iterdir())
    used = re.findall(r"uses: (\S+)@(?:\w+ # )?v(\d+)", workflows)  # a pinned commit has its version in a comment
    assert len(used) == workflows.count("uses: ")
    assert [(action, major) for action, major in used if int(major) < ON_NODE_24[action]] == []


def test_parallel_jobs_run_every_check_of_the_gate_once() -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "test.yml").read_text())
    jobs = workflow["jobs"]["checks"]["strategy"]["matrix"]["tiers"]

    selected = [check.name for tiers in jobs for check in select_checks(tiers.split())]

    assert sorted(selected) == sorted(check.name for check in build_checks())
