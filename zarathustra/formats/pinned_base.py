"""`PinnedBase`: a pretrained language model that a project names by commit and hashes, instead of publishing it.

    {"repository": "HuggingFaceTB/SmolLM2-135M-Instruct", "commit": "12fd25f7…", "license": "apache-2.0",
     "files": {"config.json": "8eb740e8…", "model.safetensors": "5af571cb…", …}}

Only the files' bytes decide a score. The repository and the commit say where to find them, and any other source with
those bytes will do. A model from a local folder has that folder's name as its repository, and no commit.
"""

import hashlib
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import expect_object, validate_keys

CONFIG: Final = "config.json"
REQUIRED_FILES: Final = (CONFIG, "tokenizer.json", "tokenizer_config.json")
OPTIONAL_FILES: Final = ("generation_config.json", "special_tokens_map.json", "chat_template.jinja")
SHARD_INDEX: Final = "model.safetensors.index.json"
MAX_FILES: Final = 64  # keeps a hostile project from making clients request thousands of files

# The names become paths and parts of URLs, so they have no separators and cannot start with a dot.
_WEIGHTS: Final = re.compile(r"model(-[0-9]{1,6}-of-[0-9]{1,6})?\.safetensors")
_REPOSITORY: Final = re.compile(r"(\w[\w.-]{0,95}/)?\w[\w.-]{0,95}", re.ASCII)
_COMMIT: Final = re.compile(r"([0-9a-f]{40})?")
_LICENSE: Final = re.compile(r"[\w.+ -]{0,64}", re.ASCII)
_SHA256: Final = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True)
class PinnedBase:
    """A base model's origin, and the SHA-256 of each file that decides its outputs. Raises Invalid if malformed."""

    repository: str
    commit: str  # empty for a model from a local folder
    license: str  # as on the model's card; empty if it states none
    files: Mapping[str, str] = field(hash=False)

    def __post_init__(self) -> None:
        _require_match(_REPOSITORY, self.repository, "repository is not a name such as Qwen/Qwen3-0.6B")
        _require_match(_COMMIT, self.commit, "commit is not 40 hexadecimal digits")
        _require_match(_LICENSE, self.license, "license is not a name such as apache-2.0")
        if len(self.files) > MAX_FILES:
            raise _refuse(f"files are more than {MAX_FILES}")
        for name, checksum in self.files.items():
            if name not in (*REQUIRED_FILES, *OPTIONAL_FILES, SHARD_INDEX) and not is_weights_file(name):
                raise _refuse(f"files cannot include {name[:64]!r}")
            _require_match(_SHA256, checksum, f"{name} has no SHA-256")
        if missing := list_missing_files(self.files):
            raise _refuse(f"files lack {' and '.join(missing)}")

    @property
    def name(self) -> str:
        """The name in network files and settings: the repository, "@", and the commit or a local folder's digest."""
        return f"{self.repository}@{self.commit or self.digest}"

    @property
    def digest(self) -> str:
        """The identity of the files, whatever their origin: the SHA-256 of what `sha256sum` prints for them."""
        lines = "".join(f"{checksum}  {name}\n" for name, checksum in sorted(self.files.items()))
        return hashlib.sha256(lines.encode()).hexdigest()

    def to_document(self) -> dict[str, object]:
        files = dict(sorted(self.files.items()))
        return {"repository": self.repository, "commit": self.commit, "license": self.license, "files": files}


def parse_pinned_base(value: object) -> PinnedBase:
    """Parse the JSON object that `PinnedBase.to_document` returns. Raises Invalid."""
    document = expect_object(value, "the base")
    validate_keys(document, "the base", required=("repository", "commit", "license", "files"))
    files = {name: _expect_text(checksum) for name, checksum in expect_object(document["files"], "files").items()}
    repository, commit, license_name = (_expect_text(document[key]) for key in ("repository", "commit", "license"))
    return PinnedBase(repository, commit, license_name, files)


def is_pinned_name(name: str) -> bool:
    """Return whether a name has the form of `PinnedBase.name`, and so means the same files at all times."""
    repository, _, version = name.partition("@")
    return bool(_REPOSITORY.fullmatch(repository) and version and (_COMMIT.fullmatch(version) or is_digest(version)))


def list_setting_problems(setting: str, names: Iterable[str]) -> list[str]:
    """Return a sentence for each name in a setting that lacks its commit.

    A branch would give operators different files, depending on the day of their download.
    """
    cure = "write it as `zarathustra base add` prints it"
    return [f"{setting} has {name} without its commit: {cure}" for name in names if not is_pinned_name(name)]


def parse_base_names(text: str) -> tuple[str, ...]:
    """Parse the setting BASES, whose names are separated by commas or spaces. Raises Invalid(BAD_SETTING)."""
    names = tuple(text.replace(",", " ").split())
    if problems := list_setting_problems("BASES", names):
        raise Invalid(Reason.BAD_SETTING, "; ".join(problems))
    return names


def is_digest(version: str) -> bool:
    """Return whether the part of a name after its "@" is a local folder's digest."""
    return bool(_SHA256.fullmatch(version))


def is_weights_file(name: str) -> bool:
    """Return whether a file has the name that transformers gives to a model's weights, or to a shard of them."""
    return bool(_WEIGHTS.fullmatch(name))


def list_missing_files(names: Mapping[str, object]) -> list[str]:
    """Return the files that every base needs and that are not among `names`."""
    missing = [name for name in REQUIRED_FILES if name not in names]
    return missing if any(map(is_weights_file, names)) else [*missing, "model.safetensors"]


def _expect_text(value: object) -> str:
    if not isinstance(value, str):
        raise _refuse("names and hashes must be strings")
    return value


def _require_match(pattern: re.Pattern[str], text: str, problem: str) -> None:
    if not pattern.fullmatch(text):
        raise _refuse(problem)


def _refuse(problem: str) -> Invalid:
    return Invalid(Reason.BAD_ARGUMENT, f"the base model's {problem}")
