"""Tests that the GitHub workflows use actions on a supported version of Node."""

import re

from tests.kit.paths import ROOT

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
