"""Tries an operator's settings before it stakes: with its services' own parsers, and with Helm or Compose."""

import json
import os
import re
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from zarathustra.runtime import settings_trial
from zarathustra.sdk.operators.compose import Compose
from zarathustra.sdk.operators.kubernetes import CHART, Kubernetes
from zarathustra.sdk.operators.service_settings import ServiceSettings
from zarathustra.system.private_authority import AUTHORITY_VARIABLE, build_context

TIMEOUT_SECONDS: Final = 120
SERVICES: Final = ("evaluator", "performer", "validator", "aggregator")
SITE_SERVICES: Final = ("gateway", "store")
SET_BY_PLATFORM: Final = (  # the parsers need these, but do not open the paths
    *("DEPLOYMENT_FILE", "DATA_DIR", "VOTE_LOG_FILE"),
    *("OPERATOR_KEY_FILE", "OPERATOR_KEY_PASSWORD", "BLS_KEY_FILE", "BLS_KEY_PASSWORD"),
    *("KEEPER_KEY_FILE", "KEEPER_KEY_PASSWORD"),
)


def list_setting_problems(platform: Compose | Kubernetes, settings: ServiceSettings, root: Path) -> list[str]:
    """Return the reasons why the services would not start. `root` is the folder with `services` and `deploy`."""
    problems = _list_unknown_to_chart(settings, root / "deploy") if isinstance(platform, Kubernetes) else []
    with tempfile.TemporaryDirectory() as folder:
        return problems + _load_as_services(settings, root, Path(folder))


def find_platform_refusal(platform: Compose | Kubernetes, settings: ServiceSettings, root: Path) -> str | None:
    """Return the error of Helm or Compose for the settings. None if it accepts them, or is not on this machine."""
    if not _is_installed(platform.program):
        return None
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, platform.file.name)).write_text(platform.format_file(settings), encoding="utf-8")
        done = _run(platform.build_dry_run(root / "deploy", file))
    return " ".join(done.stderr.partition("Use --debug")[0].split()) if done.returncode else None


def find_authority_refusal(settings: ServiceSettings) -> str | None:
    """Return why the file of a private certificate authority is unusable, if there is one."""
    try:
        if AUTHORITY_VARIABLE in settings.files:
            build_context(settings.files[AUTHORITY_VARIABLE])
    except ssl.SSLError:
        return "it has no certificate in the PEM format. Convert a DER file with `openssl x509 -inform der`"
    return None


def _list_unknown_to_chart(settings: ServiceSettings, deploy: Path) -> list[str]:
    by_service = json.loads((deploy / CHART / "settings.json").read_text(encoding="utf-8"))
    unknown = {*settings.plain, *settings.files}.difference(*by_service.values())
    advice = "check its spelling, or add it to serviceDefaults.extraEnv in values.yaml afterwards"
    return [f"the chart has no setting {name}: {advice}" for name in sorted(unknown)]


def _load_as_services(settings: ServiceSettings, root: Path, folder: Path) -> list[str]:
    variables = dict.fromkeys(SET_BY_PLATFORM, "placeholder")
    variables |= {name: re.sub(r"{{.*?}}", "release", value) for name, value in settings.plain.items()}
    for name, content in settings.files.items():
        (folder / name).write_bytes(content)
        variables[f"{name.removesuffix('_FILE')}_FILE"] = str(folder / name)
    services = (*SERVICES, *SITE_SERVICES) if settings.has_site else SERVICES
    request = json.dumps({f"services.{service}.settings": variables for service in services})
    paths = os.pathsep.join(filter(None, (str(root), os.environ.get("PYTHONPATH"))))
    done = _run([sys.executable, "-P", "-m", settings_trial.__name__], request, {**os.environ, "PYTHONPATH": paths})
    if done.returncode:
        cause = done.stderr.strip().rpartition("\n")[2]
        return [f"the services' code does not load: {cause}"]
    return [str(problem) for problem in json.loads(done.stdout)]


def _is_installed(program: Sequence[str]) -> bool:
    with suppress(OSError):
        return _run([*program, "version"]).returncode == 0
    return False


def _run(
    command: Sequence[str], text: str = "", environment: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(  # noqa: S603  # our own commands
        command, input=text, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
