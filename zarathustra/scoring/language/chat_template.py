"""Renders a chat template as transformers does, in Jinja's sandbox, at a fixed date and with a limit on the output."""

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final, NoReturn

from jinja2 import TemplateError, nodes
from jinja2.ext import Extension, loopcontrols
from jinja2.parser import Parser
from jinja2.sandbox import ImmutableSandboxedEnvironment

DATE: Final = datetime(2026, 1, 1)
MAX_TEXT_CHARACTERS: Final = 2**20  # bounds the time for tokenizing; far more than any text that operators score


class GenerationTag(Extension):
    """Accepts `{% generation %}`, with which a template marks the assistant's text, and renders its body."""

    tags = {"generation"}  # noqa: RUF012  (Jinja's attribute)

    def parse(self, parser: Parser) -> nodes.Node:
        line = next(parser.stream).lineno
        return nodes.Scope(parser.parse_statements(("name:endgeneration",), drop_needle=True), lineno=line)


class ChatTemplate:
    """A compiled chat template. It raises ValueError if it is malformed, rejects a chat, or writes too much."""

    def __init__(self, source: str) -> None:
        environment = ImmutableSandboxedEnvironment(
            trim_blocks=True, lstrip_blocks=True, extensions=[GenerationTag, loopcontrols]
        )
        environment.filters["tojson"] = _to_json
        environment.globals.update(raise_exception=_raise_exception, strftime_now=DATE.strftime)
        try:
            self._template = environment.from_string(source)
        except TemplateError as error:
            raise ValueError(f"the chat template is malformed: {error}") from error

    def render(self, variables: Mapping[str, Any]) -> str:
        pieces, length = [], 0
        try:
            for piece in self._template.generate(variables):
                length += len(piece)
                if length > MAX_TEXT_CHARACTERS:
                    raise ValueError(f"the chat template writes more than {MAX_TEXT_CHARACTERS:,} characters")
                pieces.append(piece)
        except TemplateError as error:
            raise ValueError(f"the chat template rejects the messages: {error}") from error
        return "".join(pieces)


def _to_json(value: object, ensure_ascii: bool = False, indent: int | None = None, **options: Any) -> str:
    """Replaces Jinja's own filter, which escapes HTML."""
    return json.dumps(value, ensure_ascii=ensure_ascii, indent=indent, **options)


def _raise_exception(message: str) -> NoReturn:
    raise TemplateError(message)
