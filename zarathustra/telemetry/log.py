"""Structured logging.

Services call `configure_logging`, and write one JSON object per line. Commands do so only with --log-level, and
otherwise write plain lines. In any other program, records go to the standard library's logger "zarathustra", unless the
program has configured structlog itself.

Levels: `error` needs attention at once, `warning` needs it today, `info` is a result, and `debug` is a step. Messages
are capitalized, details are fields, and a failure has a `reason` code. Secrets have types whose repr is `***`.
"""

import logging
import sys
from typing import Any, TextIO

import structlog

from zarathustra.core.errors import Invalid, escape
from zarathustra.core.reasons import Reason

Logger = structlog.stdlib.BoundLogger


def configure_logging(
    service: str, *, level: str = "INFO", stream: TextIO | None = None, is_plain: bool = False
) -> None:
    """Send the service's logs, and the warnings of libraries, to `stream` (default stderr) as JSON or plain lines.

    This replaces the root logger's handlers, so only a program's entry point may call it. Raises Invalid(BAD_SETTING)
    for an unknown level.
    """
    numeric = logging.getLevelNamesMapping().get(level.upper())
    if numeric is None:
        raise Invalid(Reason.BAD_SETTING, "log level does not exist", log_level=level)
    processors: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.StackInfoRenderer(),
        structlog.processors.format_exc_info,
        _hex_bytes,
    ]
    render = _render_plain_line if is_plain else structlog.processors.JSONRenderer(sort_keys=True)
    structlog.configure(
        processors=[*processors, render],
        wrapper_class=structlog.make_filtering_bound_logger(numeric),
        logger_factory=structlog.WriteLoggerFactory(file=stream or sys.stderr),
        cache_logger_on_first_use=False,
    )
    structlog.contextvars.bind_contextvars(service=service)
    _route_library_logs([*processors, render], stream or sys.stderr)


def get_logger(**bound: object) -> Logger:
    """Return a logger that adds the `bound` fields to every line."""
    if not structlog.is_configured():  # its default prints everything to stdout
        processors = (structlog.stdlib.filter_by_level, _hex_bytes, _render_as_text)
        return Logger(logging.getLogger("zarathustra"), processors, bound)
    logger: Logger = structlog.get_logger().bind(**bound)
    return logger


def _render_as_text(
    _logger: structlog.typing.WrappedLogger, _method: str, event: structlog.typing.EventDict
) -> tuple[tuple[str], dict[str, Any]]:
    """Convert a structlog event into the arguments for a call to a standard library logger."""
    message, exc_info = event.pop("event"), event.pop("exc_info", None)
    fields = " ".join(f"{name}={value}" for name, value in event.items())
    return (escape(f"{message} ({fields})" if fields else message),), {"exc_info": exc_info}


def _render_plain_line(_logger: structlog.typing.WrappedLogger, _method: str, event: structlog.typing.EventDict) -> str:
    """Render a record for a person, as its level, its message and its cause."""
    cause = f": {event['error']}" if "error" in event else ""
    message = str(event["event"]).removeprefix("Warning: ")
    return escape(f"{event['level']}: {message}{cause}")


def _route_library_logs(processors: list[structlog.typing.Processor], stream: TextIO) -> None:
    """Write the warnings and errors of libraries that use `logging`, such as aiohttp, in the same format."""
    handler = logging.StreamHandler(stream)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[structlog.stdlib.add_logger_name, *processors[:-1]],
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, processors[-1]],
        )
    )
    root = logging.getLogger()
    root.handlers = [handler]
    root.setLevel(logging.WARNING)
    # aiokafka logs an error for each attempt to reach an unreachable broker. `runtime.probes` reports it once.
    logging.getLogger("aiokafka").setLevel(logging.CRITICAL)


def _hex_bytes(
    _logger: structlog.typing.WrappedLogger, _method: str, event: structlog.typing.EventDict
) -> structlog.typing.EventDict:
    """Render the bytes values of a log event as hex, because they are ids that people search for in that form."""
    return {name: "0x" + value.hex() if isinstance(value, bytes) else value for name, value in event.items()}
