"""Writes a Hugging Face model card. Users' texts are untrusted, and never become Markdown, HTML or YAML."""

import json
import re
from collections.abc import Iterator
from typing import Final
from unicodedata import normalize

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.types import Address
from zarathustra.formats.measures import Measure, describe_test_data
from zarathustra.formats.metadata import DatasetInfo, Metadata, clean_text
from zarathustra.sdk.hub_export.credits import Provenance
from zarathustra.sdk.hub_export.weights import ModelFiles

# The Hub refuses a licence id that it does not know, so all but these common ones become "other".
HUB_LICENCES: Final = (
    *("apache-2.0", "mit", "bsd-2-clause", "bsd-3-clause", "isc", "mpl-2.0", "unlicense", "openrail"),
    *("gpl-2.0", "gpl-3.0", "lgpl-2.1", "lgpl-3.0", "agpl-3.0"),
    *("cc0-1.0", "cc-by-4.0", "cc-by-sa-4.0", "cc-by-nd-4.0", "cc-by-nc-4.0", "cc-by-nc-sa-4.0", "cc-by-nc-nd-4.0"),
)
MARKUP: Final = re.compile(
    r"""[\\`*_{}\[\]<>#+|~&$@]      # Markdown, HTML, formulas and mentions
      | :(?=\S) | \.(?=[^\W\d])     # bare links
      | ^- | (?<=\d)[.)](?=\s|$)    # lists
    """,
    re.VERBOSE,
)


def write_card(about: Metadata, measure: Measure, provenance: Provenance, model: ModelFiles) -> str:
    """Return the text of `README.md`."""
    blocks = [
        _write_header(about, measure, provenance, model),
        f"# {_escape(about.title)}",
        *map(_escape, about.description.split("\n\n")),
        "## Verified score",
        *_describe_score(measure, provenance),
        "## Credits",
        *_describe_credits(measure, provenance),
        "## Use",
        *describe_use(model),
        *_describe_dataset(about.dataset),
        "## Licence",
        _escape(about.licence) or "The project names no licence.",
        *_describe_notes(provenance),
    ]
    return "\n\n".join(filter(None, blocks)) + "\n"


def _write_header(about: Metadata, measure: Measure, provenance: Provenance, model: ModelFiles) -> str:
    """Return the YAML front matter. The owner's words appear only as slugs."""
    name = f"zarathustra-{provenance.chain_id}-{provenance.project_id}"
    value = measure.to_value(provenance.champion.challenger_score)
    fields = {
        **_describe_licence(about.licence),
        "library_name": model.library,
        "base_model": model.base_model,
        "tags": ["zarathustra", *filter(None, map(_to_slug, about.tags))],
    }
    lines = [f"{key}: {json.dumps(field)}" for key, field in fields.items() if field]
    results = [
        "model-index:",
        f'- name: "{_to_slug(about.title) or name}"',
        "  results:",
        "  - task: {type: other}",
        f"    dataset: {{type: {name}, name: Test of Zarathustra project {provenance.project_id}}}",
        # YAML 1.1 reads an exponent without a decimal point as a string.
        f'    metrics: [{{type: "{_to_slug(measure.name) or "score"}", value: {value:#.8g}}}]',
    ]
    if not provenance.review.has_collapsed:  # the Hub would show its old score without the warning
        lines += results
    return "\n".join(["---", *lines, "---"])


def _describe_licence(licence: str) -> dict[str, str]:
    if not licence.strip():
        return {"license": "unknown"}
    hub_id = "-".join(licence.lower().split())
    if hub_id in HUB_LICENCES:
        return {"license": hub_id}
    return {"license": "other", "license_name": _to_slug(licence) or "custom"}


def _describe_score(measure: Measure, provenance: Provenance) -> Iterator[str]:
    champion, direction = provenance.champion, "lower" if measure.factor < 0 else "higher"
    score = _escape(measure.format_score(champion.challenger_score))
    yield f"The operators of a Zarathustra network agreed on **{score}** ({direction} is better)."
    yield _escape(provenance.review.finding)
    encryption = ", which is encrypted with a key that the market has published" if provenance.is_sealed else ""
    facts = {
        "model": provenance.status,
        "test data": describe_test_data(measure, is_gated=provenance.is_gated),
        "goal": _escape(measure.format_goal()),
        "market": f"`{format_address(provenance.market)}` on chain {provenance.chain_id}",
        "scored file": _escape(champion.parameters_cid) + encryption,
        "to check the score": f"`zarathustra verify {provenance.project_id} {provenance.index}`",
    }
    yield "\n".join(f"- {capitalize(label)}: {text}" for label, text in facts.items() if text)


def describe_use(model: ModelFiles) -> Iterator[str]:
    """Yield the ways to load a model. Code that needs nothing from the owner comes first, except for an adapter."""
    own_library, onnx = (model.note, model.code), (model.onnx_note, model.onnx_code)
    is_adapter = "trained.safetensors" in model.files
    yield "`folder` is the path of your copy of this repository."
    for note, code in (own_library, onnx) if is_adapter else (onnx, own_library):
        if code:
            yield f"{note}\n\n```python\n{code}\n```"


def _describe_dataset(dataset: DatasetInfo) -> Iterator[str]:
    if dataset.tokenizer:
        yield f"The inputs come from the tokenizer `{dataset.tokenizer}`."
    if dataset.classes:
        yield f"The classes are, from number 0: {', '.join(map(_escape, dataset.classes))}."


def _describe_credits(measure: Measure, provenance: Provenance) -> Iterator[str]:
    yield f"{_name(provenance.owner, provenance)} published the project and its baseline."
    rows = []
    for index, winner in provenance.winners.items():
        change = measure.format_change(winner.champion_score, winner.challenger_score)
        rows.append(f"| {index} | {_name(winner.contributor, provenance)} | {_escape(change)} |")
    if rows:
        yield "\n".join(["| submission | contributor | improvement |", "| --- | --- | --- |", *rows])
    for earlier in provenance.predecessors:
        origin = f"Its owner says that it continues project {earlier.project_id} of {_name(earlier.owner, provenance)}"
        names = ", ".join(_name(address, provenance) for address in earlier.contributors)
        yield f"{origin}, which was improved by {names}." if names else f"{origin}."


def _describe_notes(provenance: Provenance) -> Iterator[str]:
    if provenance.notes:
        yield "## Winners' notes"
        yield "Nobody has checked these notes, or any code that they link to."
    for note in provenance.notes:
        yield f"Submission {note.index}, by {_name(note.author, provenance)}:"
        # In an indented code block, no text can end the block or become markup, and a URL can still be copied.
        yield "\n".join(f"    {line}" for line in note.text.splitlines())


def _name(account: Address, provenance: Provenance) -> str:
    """Return an account's address, and its display name if it has one."""
    address, name = f"`{format_address(account)}`", provenance.names.get(account)
    return f"{address} ({_escape(name)})" if name else address


def _escape(text: str) -> str:
    """Return text as one line of Markdown. It uses character references, because backslashes can start a formula."""
    return MARKUP.sub(lambda found: f"&#{ord(found[0])};", clean_text(text))


def _to_slug(text: str) -> str:
    return re.sub(r"[^a-z0-9.]+", "-", normalize("NFKD", text).lower()).strip("-.")
