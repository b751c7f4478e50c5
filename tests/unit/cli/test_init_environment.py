"""`project init` refuses the options of an environment that would have no effect."""

import pytest
from click.testing import CliRunner

from zarathustra.cli.main import cli


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--env CartPole-v1", "--env needs --module"),
        ("--packages lab", "--packages needs --module"),
        ("--module ppo.zip --evaluator file", "saved Stable-Baselines3 model needs --env"),
        ("--module net.py:Net --evaluator file --max-steps 9", "--max-steps needs --env"),
        ("--module net.py:Net --evaluator file --env CartPole-v1", "--evaluator cannot be combined with --env"),
        ("--module net.py:Net --env CartPole-v1 --vec-normalize file", "--vec-normalize needs a saved"),
        ("--module net.py:Net --evaluator file --part ema", "--part needs --weights"),
        ("--module ppo.zip --env CartPole-v1 --weights file", "--weights cannot be combined with a saved"),
    ],
)
def test_option_without_effect_is_refused(tmp_path, monkeypatch, options, message):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "file").touch()
    result = CliRunner().invoke(cli, f"project init pole {options}")
    assert result.exit_code == 2
    assert message in " ".join(result.output.split())
