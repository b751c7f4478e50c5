"""Creates an operator's Secrets and ConfigMap with kubectl, and the Helm values that refer to them."""

import base64
import json
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, ClassVar, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.service_settings import ServiceSettings

VALUES_FILE: Final = "values.yaml"
KEYS: Final = "operator-main"  # these names match `values-operator.yaml`
DEPLOYMENT: Final = "zarathustra-deployment"
SETTINGS: Final = "operator-settings"
RELEASE: Final = "operator"
CHART: Final = Path("k8s", "charts", "zarathustra")  # in the folder `deploy`
KUBECTL_SECONDS: Final = 120  # a cloud's login plugin may open a browser
SITE_ADDRESSES: Final = {
    "KAFKA_BOOTSTRAP_SERVERS": "{{ .Release.Name }}-kafka:9092",
    "IPFS_API_URL": "http://{{ .Release.Name }}-store:9100",
    "GATEWAY_URL": "http://{{ .Release.Name }}-gateway:9100",
}
HEADER: Final = "# Written by `zarathustra operator init`. Add any value of the chart's values.yaml.\n"


@dataclass(frozen=True)
class Kubernetes:
    """The Kubernetes target of `operator init`. Methods raise Invalid(BAD_SETTING) when kubectl fails."""

    program: ClassVar = ("helm",)

    keys: KeyFolder
    repository: str
    tag: str
    namespace: str

    @property
    def file(self) -> Path:
        return self.keys.path / VALUES_FILE

    @property
    def site_addresses(self) -> Mapping[str, str]:
        """The settings that name the operator's own broker, store and gateway."""
        return SITE_ADDRESSES

    @cached_property
    def context(self) -> str:
        """kubectl's current context, cached because the user may switch contexts while we wait for funds."""
        return _run_kubectl("config", "current-context").strip()

    def find_upload(self) -> str | None:
        """Return the Kubernetes Secret to which `install` would copy the keys, or None if they are already there.

        Raises Invalid if that Secret holds another operator's keys.
        """
        place = f"Secret {KEYS} in namespace {self.namespace} of context {self.context}"
        found = self._kubectl("get", "secret", KEYS, "--ignore-not-found", "--output=json")
        if not found.strip():
            return place
        if not self._encode_keys().items() <= json.loads(found).get("data", {}).items():
            raise Invalid(Reason.BAD_SETTING, f"{place} holds other keys: choose another --namespace")
        return None

    def install(self, settings: ServiceSettings) -> None:
        """Create the namespace and the keys' Secret if they are missing, and update the settings and the deployment."""
        if self.find_upload():
            self._create_namespace()
            self._send_manifest(
                "create", _build_manifest("Secret", KEYS, self._encode_keys())
            )  # `create` never overwrites
        self._send_manifest("apply", _build_manifest("Secret", SETTINGS, _encode_base64(settings.files)))
        self._send_manifest("apply", _build_manifest("ConfigMap", DEPLOYMENT, {"deployment.json": settings.deployment}))

    def replace_secret(self, name: str, content: bytes) -> bool:
        """Replace an installed secret setting, and return whether it changed."""
        found = self._kubectl("get", "secret", SETTINGS, "--ignore-not-found", "--output=json")
        old = json.loads(found.strip() or "{}").get("data", {})
        if (new := old | _encode_base64({name: content})) == old:
            return False
        self._send_manifest("apply", _build_manifest("Secret", SETTINGS, new))
        return True

    def format_file(self, settings: ServiceSettings) -> str:
        """Return the Helm values as YAML. They contain no secrets, only the names of Kubernetes Secrets."""
        import yaml  # installed by the `services` extra

        evaluator = settings.get_evaluator_repository(self.repository)
        values: dict[str, Any] = {
            "images": {
                "runtime": {"repository": self.repository, "tag": self.tag},
                "evaluator": {"repository": evaluator, "tag": self.tag},
            },
            "engines": list(settings.engines),
            "operators": {"main": {"existingSecret": KEYS}},
            "settings": {
                "DEPLOYMENT_FILE": {"configMap": DEPLOYMENT, "key": "deployment.json"},
                "EVALUATOR_URL": "tcp:{{ .Release.Name }}-evaluator:9100",
                **settings.plain,
                **{name: {"secret": SETTINGS, "key": name} for name in settings.files},
            },
        }
        if settings.plain.get("LARGE") == "true":
            values["services"] = {"evaluator": {"resources": {"limits": {"memory": "5Gi"}}}}
        if settings.has_site:
            has_store = settings.plain.get("IPFS_API_URL") == SITE_ADDRESSES["IPFS_API_URL"]
            values["kafka"] = {"enabled": True}
            values.setdefault("services", {}).update(store={"enabled": has_store}, gateway={"enabled": True})
        if not self.keys.keeper_file.exists():
            values["operatorFiles"] = {"KEEPER_KEY_FILE": None, "KEEPER_KEY_PASSWORD": None}
        return HEADER + yaml.safe_dump(values, sort_keys=False)

    def list_commands(self, deploy: Path) -> tuple[list[str], list[str]]:
        """Return the commands that start and check the operator. `deploy` is the repository's `deploy` folder."""
        helm = [*self.program, "-n", self.namespace]
        install = [*helm, "upgrade", "--install", RELEASE, str(deploy / CHART), "-f", str(self.file), "--wait"]
        return install, [*helm, "test", RELEASE]

    def build_dry_run(self, deploy: Path, file: Path) -> list[str]:
        """Return a command that changes nothing, and fails if the chart refuses the values in `file`."""
        return [*self.program, "template", RELEASE, str(deploy / CHART), "-f", str(file)]

    def _encode_keys(self) -> dict[str, str]:
        keys = self.keys
        files = (keys.signing_file, keys.voting_file, keys.keeper_file, keys.password_file)
        return _encode_base64({file.name: file.read_bytes() for file in files if file.exists()})

    def _create_namespace(self) -> None:
        metadata = {"name": self.namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        try:
            self._send_manifest("create", {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        except Invalid as error:  # on a shared cluster, the administrators have already created it
            if "AlreadyExists" not in error.message and "Forbidden" not in error.message:
                raise

    def _send_manifest(self, verb: str, manifest: Mapping[str, Any]) -> None:
        """Pass a manifest to kubectl on stdin. `apply` is server-side, or secrets would leak into an annotation."""
        flags = ("--server-side", "--force-conflicts", "--field-manager=zarathustra") if verb == "apply" else ()
        self._kubectl(verb, *flags, "--filename=-", text=json.dumps(manifest))

    def _kubectl(self, *arguments: str, text: str = "") -> str:
        return _run_kubectl(f"--context={self.context}", f"--namespace={self.namespace}", *arguments, text=text)


def _run_kubectl(*arguments: str, text: str = "") -> str:
    command = ["kubectl", *arguments]
    try:
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=KUBECTL_SECONDS, check=False)  # noqa: S603
    except FileNotFoundError as error:
        raise Invalid(Reason.BAD_SETTING, "kubectl is not installed") from error
    except subprocess.TimeoutExpired as error:
        raise Invalid(Reason.BAD_SETTING, f"kubectl timed out after {KUBECTL_SECONDS} seconds") from error
    if done.returncode != 0:
        raise Invalid(Reason.BAD_SETTING, "kubectl failed: " + done.stderr.strip().rpartition("\n")[2])
    return done.stdout


def _build_manifest(kind: str, name: str, data: Mapping[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "data": data}


def _encode_base64(files: Mapping[str, bytes]) -> dict[str, str]:
    return {name: base64.b64encode(content).decode() for name, content in files.items()}
