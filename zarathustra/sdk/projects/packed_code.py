"""Shows the code that an evaluator packs: to its owner before publishing, and to contributors after a pull."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from packaging.utils import canonicalize_name

from zarathustra.core.decoding import decode_leniently
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.files.user_files import write_file
from zarathustra.formats.packages.contents import Library, Packages, read_packages
from zarathustra.formats.source_checks import check_encoding, check_for_secret
from zarathustra.formats.versions import has_packages, has_tokenizer

# No import statement can name this folder, so a training script never runs the owner's code by accident.
PACKED_CODE: Final = "packed-code"
OWNERS_FOLDER: Final = f"{PACKED_CODE}/owner"
LIBRARIES_FOLDER: Final = f"{PACKED_CODE}/libraries"
COPYLEFT: Final = ("GPL", "GENERAL PUBLIC")
BRIEF_SECTION: Final = f"""
## Packed code

**The code in `{PACKED_CODE}/` comes from the owner. If you import it, for example to train in its environment, it runs
with all your rights, so read it first.** Dry runs and `train.py` run it only in the sandbox, and this folder is not on
their import path.

{{own}}

{{libraries}}
"""
ENVIRONMENT_ADVICE: Final = """\
The test is a Gymnasium environment, which `make_env()` in `evaluator.py` builds. Calling that yourself runs the owner's
code outside the sandbox. If the owner used Stable-Baselines3 or sb3-contrib, the first lines of `model.py` show how to
construct the model. Load the champion with `zarathustra.load_champion(model, ".")`, call `learn`, and pass the model to
`submit`. The function `choose_actions` shows whether operators apply action masks, or carry a recurrent state.

"""
OWN_FILES: Final = (
    f"The owner's own files are in `{OWNERS_FOLDER}`. Once you trust them, add that folder to the end of `sys.path`."
)
LIBRARIES: Final = f"""\
`{LIBRARIES_FOLDER}` has the libraries below. Their names are the owner's claim, and a package of such a name in a
registry may be the owner's too. Install only those that you know.

| library | licence | compared with your installation |
| --- | --- | --- |
"""


@dataclass(frozen=True)
class Comparison:
    """A packed library, and those of its files that differ from an installed copy of the same version."""

    library: Library
    is_installed: bool
    file_count: int  # without its metadata
    changed: Sequence[str]

    @property
    def title(self) -> str:
        return f"{self.library.name} {self.library.version}"

    @property
    def verdict(self) -> str:
        if not self.is_installed:
            return "not compared, because you lack this version"
        if not self.file_count:
            return "not compared, because no packed code is listed under it"
        return f"**differs** in {len(self.changed)} of its files, which `pull` names" if self.changed else "the same"


def find_packages(evaluator: bytes, data: bytes) -> Packages | None:
    """Return an evaluator's packages, or None if it has none or operators would refuse them."""
    with suppress(Invalid):
        if has_packages(evaluator) and ((packages := read_packages(data)).files or not has_tokenizer(evaluator)):
            return packages
    return None


def describe_packages(packages: Packages) -> dict[str, str]:
    """Return what publishing makes public, by topic: each library with its licence, and each of the owner's files."""
    libraries = [f"{one.name} {one.version} ({one.licence})" for one in packages.manifest.libraries]
    topics = {"packed libraries": libraries, "your packed files": packages.own_files}
    notes = {topic: ", ".join(items) for topic, items in topics.items() if items}
    if stubs := packages.manifest.stubs:
        notes["not packed"] = f"{', '.join(stubs)}; they import, but fail when used"
    return notes


def check_own_files(packages: Packages) -> list[Finding]:
    """Search the owner's packed files for secrets. The libraries are public already."""
    found = (check_for_secret(path, packages.files[path].read(), Rule.SECRET_IN_CODE) for path in packages.own_files)
    return [finding for findings in found for finding in findings]


def check_licences(packages: Packages) -> list[Finding]:
    """Return warnings about licences that bind whoever passes a library on."""
    messages = [
        f"Publishing distributes {library.name} under a copyleft licence ({library.licence}), whose terms may also "
        "apply to your evaluator."
        for library in packages.manifest.libraries
        if any(word in library.licence.upper() for word in COPYLEFT)
    ]
    return Finding.each(Rule.COPYLEFT_LIBRARY, messages)


def unpack(packages: Packages, folder: Path) -> list[Path]:
    """Write the packed files that a pulled folder lacks, and return their folder if there were any."""
    own_files, written = set(packages.own_files), []
    for name, member in packages.files.items():
        path = folder / (OWNERS_FOLDER if name in own_files else LIBRARIES_FOLDER) / name
        if not path.exists():
            written.append(write_file(path, member.read()))
    return [folder / PACKED_CODE] if written else []


def check_pulled_code(packages: Packages) -> list[str]:
    """Return warnings about code that is not what it seems: changed libraries, and encodings that hide statements."""
    warnings = [
        f"The packed {found.title} differs from your installed one in {', '.join(found.changed)}."
        for found in compare_libraries(packages)
        if found.changed
    ]
    for path in packages.files:
        if path.endswith(".py"):
            warnings += check_encoding(f"The packed {path}", packages.files[path].read().decode(errors="replace"))
    return warnings


def is_environment_test(evaluator: bytes) -> bool:
    """Return whether `env=` has written an evaluator."""
    return b"\nENVIRONMENT = " in evaluator and b"make_env" in evaluator


def describe_environment(evaluator: bytes) -> str:
    """Return the brief's advice for an evaluator that `env=` has written, or else ""."""
    return ENVIRONMENT_ADVICE if is_environment_test(evaluator) else ""


def write_brief_section(packages: Packages) -> str:
    rows = [
        f"| `{found.title}` | `{found.library.licence}` | {found.verdict} |" for found in compare_libraries(packages)
    ]
    return BRIEF_SECTION.format(
        own=OWN_FILES if packages.own_files else "The owner has packed no other files than the libraries'.",
        libraries=LIBRARIES + "\n".join(rows) if rows else "There are no libraries.",
    )


def compare_libraries(packages: Packages) -> list[Comparison]:
    """Compare the packed libraries with the installed ones. Each file is read once, whatever the manifest repeats."""
    libraries = _merge_repeats(packages.manifest.libraries)
    names = {canonicalize_name(library.name) for library in libraries}
    installed = {name: list(distributions(name=name)) for name in names}
    # A namespace package is shared, so one of its files may belong to another of the packed libraries.
    known = {file.as_posix(): file for found in installed.values() for one in found for file in one.files or ()}

    @cache
    def differs(path: str) -> bool:
        return path not in known or _read_installed(Path(str(known[path].locate()))) != packages.files[path].read()

    comparisons = []
    for library in libraries:
        is_installed = any(one.version == library.version for one in installed[canonicalize_name(library.name)])
        paths = [path for path in packages.files if library.holds(path) and not _is_metadata(path)]
        changed = list(filter(differs, paths)) if is_installed else []
        comparisons.append(Comparison(library, is_installed, len(paths), changed))
    return comparisons


def _merge_repeats(libraries: Sequence[Library]) -> list[Library]:
    merged: dict[tuple[str, str], Library] = {}
    for library in libraries:
        key = canonicalize_name(library.name), library.version
        first = merged.get(key, library)
        merged[key] = replace(first, paths=sorted({*first.paths, *library.paths}))
    return list(merged.values())


def _is_metadata(path: str) -> bool:
    return path.partition("/")[0].endswith(".dist-info") and not path.endswith(".py")


def _read_installed(path: Path) -> bytes | None:
    with suppress(OSError):
        return path.read_bytes()
    return None


def _read_text(packages: Packages, path: str) -> str:
    """Return a file's text, or "" if it is binary."""
    text = decode_leniently(packages.files[path].read())
    return "" if "\0" in text else text
