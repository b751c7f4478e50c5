"""The files that tell entrants about the owner's module and rows: the metadata, and the source code."""

from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from zarathustra.authoring.continuous.model_source import find_source
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.converters.attribute_dicts import get_setting
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.files.adapters import describe_first_adapter
from zarathustra.formats import metadata
from zarathustra.formats.strict_json import encode_document

MAX_OWN_BYTES: Final = metadata.MAX_BYTES * 3 // 4  # publishing adds keys, and indents the lists
TOKENS: Final = "input_ids"


def write_metadata(
    folder: Path, pipeline: Pipeline, own: ModuleOptions, options: Options, *, validation_rows: int
) -> tuple[bytes, list[str]]:
    """Return the metadata, and warnings about what entrants will lack."""
    tokenizer, warnings = options.tokenizer.as_posix() if options.tokenizer else "", []
    if tokenizer and (not metadata.HUB_NAME.fullmatch(tokenizer) or Path(tokenizer).is_file()):
        raise Invalid(Reason.BAD_SETTING, "with a module, `tokenizer` is a name on Hugging Face, such as 'gpt2'")
    if not tokenizer and TOKENS in pipeline.inputs:
        tokenizer = _find_model_name(own.module)
        warnings += [] if tokenizer else ["Entrants get only tokens. Name the `tokenizer`, so that they can add texts."]
    classes = tuple(metadata.clean_text(name)[: metadata.MAX_TITLE] or "unnamed" for name in own.classes or ())
    dataset = metadata.DatasetInfo(tuple(pipeline.targets), validation_rows, tokenizer, classes, own.ordered)
    dataset = replace(dataset, labels=tuple(map(int, own.labels or ())))
    optional = {
        "description": own.description,
        "links": {f"training data, SHA-256 {link.sha256}": link.url for link in options.links},
        metadata.PREDECESSOR: own.after,
    }
    document: dict[str, Any] = {"format": metadata.FORMAT, "title": folder.resolve().name}
    document |= {name: value for name, value in optional.items() if value}
    content = encode_document({**document, metadata.DATASET: dataset.to_json()})
    if classes and len(content) + len(classes) * len("\n   ") > MAX_OWN_BYTES:
        content = encode_document({**document, metadata.DATASET: replace(dataset, classes=()).to_json()})
        warnings.append(
            "The class names are left out, because the metadata cannot hold so many. Link to a list of them."
        )
    metadata.parse_metadata(content)
    return content, warnings


def _find_model_name(module: Any) -> str:
    """Return the name under which transformers has loaded a model, unless that is a local folder."""
    name = str(get_setting(module, "name_or_path") or "")
    return name if metadata.HUB_NAME.fullmatch(name) and not Path(name).exists() else ""


def build_attachments(own: ModuleOptions) -> tuple[dict[str, bytes], list[str]]:
    """Return the source of the module, `call` and `loss`, the settings of a peft adapter, and warnings about them."""
    source = (own.source or find_source(own.module, functions={"call": own.call, "loss": own.loss})).encode()
    warnings = []
    if len(source) > metadata.LINKED_FILES[metadata.MODEL_SOURCE]:
        source = b""
        warnings.append("The module's source is left out, because it is longer than 64 KiB.")
    files = {metadata.MODEL_SOURCE: source, metadata.ADAPTER_CONFIG: describe_first_adapter(own.module)}
    return {name: content for name, content in files.items() if content}, warnings
