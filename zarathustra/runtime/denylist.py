"""The denylist: a text file of the projects, files and names that a gateway, a relayer and a portal take down."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.core.decoding import decode_leniently
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import setting
from zarathustra.store.cid import BlockId
from zarathustra.store.node import find_block_id
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

_PROJECT: Final = re.compile(r"project\s+([0-9]{1,18})", re.IGNORECASE)
_FILE: Final = re.compile(r"file\s+(?:ipfs://)?(\S+)", re.IGNORECASE)
_NAME: Final = re.compile(r"name\s+(0x[0-9a-f]{40}|(?!0x)\w[^,\"']*)", re.IGNORECASE)  # no name starts with 0x


@dataclass(frozen=True, kw_only=True)
class DenylistSettings:
    denylist_file: Path | None = setting(
        "lines of `project ID`, `file CID` and `name NAME` to take down; changes apply without a restart", default=None
    )


@dataclass(frozen=True)
class Denylist:
    """The listed projects, files and names. `bad_lines` has the numbers of the lines that are none of these."""

    projects: frozenset[int] = frozenset()
    files: frozenset[BlockId] = frozenset()
    bad_lines: tuple[int, ...] = ()
    names: frozenset[str] = frozenset()  # display names, and the addresses of accounts that may have none

    def has_file(self, cid: str) -> bool:
        """Return whether a file is listed, under any spelling of its CID."""
        return bool(self.files) and find_block_id(cid) in self.files

    def validate_file(self, cid: str) -> None:
        if self.has_file(cid):
            raise Invalid(Reason.TAKEN_DOWN, "this server has taken the file down")

    def validate_project(self, project_id: int) -> None:
        if project_id in self.projects:
            raise Invalid(Reason.TAKEN_DOWN, "this server has taken the project down")


def parse_denylist(text: str) -> Denylist:
    projects, files, names, bad_lines = set(), set(), set(), []
    for number, line in enumerate(text.splitlines(), 1):
        entry = line.partition("#")[0].strip()
        if project := _PROJECT.fullmatch(entry):
            projects.add(int(project[1]))
        elif (file := _FILE.fullmatch(entry)) and (root := find_block_id(file[1])):
            files.add(root)
        elif (name := _NAME.fullmatch(entry)) and "\N{REPLACEMENT CHARACTER}" not in entry:
            names.add(name[1])
        elif entry:
            bad_lines.append(number)
    return Denylist(frozenset(projects), frozenset(files), tuple(bad_lines), frozenset(names))


class DenylistFile:
    """A denylist that follows its file. A typo is only reported, because a service that exits can cost bonds."""

    def __init__(self, path: Path | None = None) -> None:
        """Raise Invalid(BAD_SETTING) if the file cannot be read. Without a path, the list is empty."""
        self._path = path
        self._log = get_logger(component="denylist")
        self._denylist = Denylist()
        self._version: tuple[int, ...] | None = None
        try:
            self._reload()
        except OSError as error:
            raise Invalid(Reason.BAD_SETTING, f"DENYLIST_FILE cannot be read: {error}") from error

    def read(self) -> Denylist:
        """Return the current list, or the last one while the file is unreadable. An unchanged file costs one `stat`."""
        try:
            self._reload()
        except OSError as error:
            if self._version is not None:
                self._log.error("Denylist cannot be read, so its last version applies", error=str(error))
            self._version = None
        return self._denylist

    def count_errors(self) -> int:
        """Return the number of ignored lines, plus one while the file is unreadable."""
        bad_lines = len(self.read().bad_lines)
        is_unreadable = self._path is not None and self._version is None
        return bad_lines + 1 if is_unreadable else bad_lines

    def _reload(self) -> None:
        if self._path is None:
            return
        status = self._path.stat()
        if (version := (status.st_ino, status.st_ctime_ns, status.st_size)) == self._version:
            return
        found = parse_denylist(decode_leniently(self._path.read_bytes()))
        self._denylist, self._version = found, version
        self._log.info("Denylist loaded", projects=len(found.projects), files=len(found.files), names=len(found.names))
        if found.bad_lines:
            self._log.error(
                "Denylist lines are ignored: write `project ID`, `file CID` or `name NAME`, in UTF-8",
                lines=found.bad_lines,
            )


def open_denylist(settings: DenylistSettings, metrics: Metrics) -> DenylistFile:
    """Open a service's denylist, and export its errors for the alert. Raises Invalid(BAD_SETTING)."""
    denylist = DenylistFile(settings.denylist_file)
    errors = metrics.gauge("denylist_errors", "Ignored lines in DENYLIST_FILE, plus 1 while it cannot be read")
    errors.set_function(denylist.count_errors)
    return denylist
