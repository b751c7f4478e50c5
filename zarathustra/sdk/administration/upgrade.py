"""Upgrades the folder of a network on one server to this release, and keeps its keys, data and settings."""

import json
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.administration.env_file import parse_variables, set_variables
from zarathustra.sdk.administration.folder_release import (
    RELEASE_FILE,
    FolderRelease,
    build_release,
    hash_text,
    load_release,
)
from zarathustra.sdk.administration.private_network import OVERRIDE_FILE, OVERRIDE_TEXT, PrivateFolder, read_templates
from zarathustra.sdk.administration.server_address import list_ipv6_variables
from zarathustra.sdk.network.config import load_network_file
from zarathustra.system.atomic_files import PRIVATE


@dataclass(frozen=True)
class Change:
    """A file's new text, or None if it is removed, with a summary for the administrator."""

    file: str
    text: str | None
    summary: str


@dataclass(frozen=True)
class Upgrade:
    """The changes that bring a folder from the release `previous` to this one. It has none if the folder is current."""

    folder: PrivateFolder
    previous: str
    changes: Sequence[Change]

    def apply(self) -> Path:
        """Make the changes, and return the folder with the files as they were. If interrupted, plan and apply again."""
        folder, backup = self.folder, f"before-upgrade-{self.previous}"
        if (folder.path / backup).exists():
            backup += f"-{secrets.token_hex(2)}"
        for change in self.changes:
            if (text := folder.read(change.file)) is not None:
                folder.save(f"{backup}/{Path(change.file).name}", text.encode(), mode=PRIVATE)
        folder.create_data_folders()
        for change in self.changes:
            if change.text is None:
                (folder.path / change.file).unlink()
            else:
                folder.save(change.file, change.text.encode())
        return folder.path / backup


def plan_upgrade(folder: PrivateFolder, templates: Path, *, image: str = "", replaces_edited: bool = False) -> Upgrade:
    """Plan an upgrade, and write nothing. Raises Invalid(BAD_SETTING) if it would undo an administrator's edit."""
    folder.validate()
    old, files = load_release(folder.path), read_templates(templates)
    formats = [one for one in KNOWN_FORMATS if one not in old.formats]  # one that was switched off stays off
    changes = [
        *_plan_templates(folder, old, files, replaces_edited=replaces_edited),
        *_plan_compose_settings(folder, old, image),
        *_plan_formats(folder, formats),
    ]
    if (new := build_release(files)) != old:  # last, so that an interrupted upgrade still finds the old record
        changes.append(Change(RELEASE_FILE, new.dump(), f"records {VERSION}"))
    return Upgrade(folder, old.version, changes)


def _plan_templates(
    folder: PrivateFolder, old: FolderRelease, files: Mapping[str, str], *, replaces_edited: bool
) -> list[Change]:
    changes, edited = [], []
    for name in sorted({*files, *old.hashes}):
        current, new, copied_hash = folder.read(name), files.get(name), old.hashes.get(name)
        if current == new:
            continue
        if current is None:
            changes.append(Change(name, new, "added"))
        elif new is None or hash_text(new) != copied_hash or replaces_edited:
            summary = "removed" if new is None else "replaced"
            if hash_text(current) != copied_hash:
                edited.append(name)
                summary += ", so your edits no longer apply"
            changes.append(Change(name, new, summary))
    if edited and not replaces_edited:  # an edit may be all that keeps outsiders away
        problem = f"nothing was changed, because the upgrade would undo your edits of {', '.join(edited)}"
        raise Invalid(Reason.BAD_SETTING, f"{problem}. Move them to {OVERRIDE_FILE}, and add --replace-edited")
    return changes


def _plan_compose_settings(folder: PrivateFolder, old: FolderRelease, image: str) -> Iterator[Change]:
    known = folder.read_variables()
    wanted = list_ipv6_variables(int(known["CHAIN_ID"])) | known
    wanted["RUNTIME_IMAGE"] = image or _retag(known["RUNTIME_IMAGE"], old, "name the new image with --image")
    if evaluator := known.get("EVALUATOR_IMAGE"):
        wanted["EVALUATOR_IMAGE"] = _retag(evaluator, old, f"give EVALUATOR_IMAGE in .env the tag {VERSION}")
    if OVERRIDE_FILE not in known["COMPOSE_FILE"]:
        wanted["COMPOSE_FILE"] += f":{OVERRIDE_FILE}"
    if folder.read(OVERRIDE_FILE) is None:
        yield Change(OVERRIDE_FILE, OVERRIDE_TEXT, "added, for your own changes")
    if changed := {name: value for name, value in wanted.items() if known.get(name) != value}:
        summary = "\n".join(f"{name} is now {value}" for name, value in changed.items())
        yield Change(".env", set_variables(folder.read(".env") or "", changed), summary)


def _retag(image: str, old: FolderRelease, advice: str) -> str:
    """Return this release's image from the same repository. Raises Invalid(BAD_SETTING) for a custom tag."""
    repository, _, tag = image.rpartition(":")
    if VERSION in (old.version, tag):
        return image
    if tag != old.version:
        raise Invalid(Reason.BAD_SETTING, f"nothing was changed, because the tag of {image} is your own: {advice}")
    return f"{repository}:{VERSION}"


def _plan_formats(folder: PrivateFolder, formats: Sequence[str]) -> Iterator[Change]:
    """Enable formats for the operator, and then announce them to hosts."""
    settings = folder.read("operator.env") or ""
    enabled = parse_variables(settings).get("FORMATS", "").replace(",", " ").split()
    if added := [one for one in formats if one not in enabled]:
        text = set_variables(settings, {"FORMATS": ",".join([*enabled, *added])})
        yield Change("operator.env", text, f"enables {', '.join(added)}")
    if not folder.network_file.exists():  # the first start writes it
        return
    announced = load_network_file(folder.network_file).formats
    if added := [one for one in formats if one not in announced]:
        document = json.loads(folder.network_file.read_bytes()) | {"formats": [*announced, *added]}
        name = str(folder.network_file.relative_to(folder.path))
        yield Change(name, json.dumps(document, indent=2) + "\n", f"announces {', '.join(added)}")
