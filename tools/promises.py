"""Snapshots the public interface that users of a release rely on: the Python API, the commands and the HTTP routes.

`tests/golden/promises` has the last release's snapshot, and a test checks that today's code still offers it. To
record a release, run this in its checkout:

python -m tools.promises tests/golden/promises/X.Y.Z.json
"""

import asyncio
import enum
import inspect
import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from unittest.mock import MagicMock, Mock

import click
from aiohttp.test_utils import make_mocked_request

import zarathustra

ADDRESS: Final = re.compile(r" at 0x[0-9a-f]+")
NEEDS: Final = " needs "
IS: Final = " is "
OPENAPI_PATH: Final = "/v1/openapi.json"


@dataclass(frozen=True)
class Promises:
    """A release's public interface: what it `offers`, which must stay, and its required arguments, `needs`.

    No argument of anything offered may become required. For an existing Python argument, this shows up as a lost
    default.
    """

    offers: frozenset[str]
    needs: frozenset[str]

    def find_broken(self, now: Promises) -> list[str]:
        """List what the interface `now` no longer offers, and the arguments that it newly requires."""
        added = [need for need in now.needs - self.needs if need.partition(NEEDS)[0] in self.offers]
        return sorted([*(self.offers - now.offers), *(need for need in added if not self.tells(need))])

    def tells(self, need: str) -> bool:
        """Return whether a required argument already existed: `f needs a` is implied by `f(a)`."""
        place, _, name = need.partition(NEEDS)
        return f"{place}({name})" in self.offers


def read_promises() -> Promises:
    """Collect this release's public interface."""
    facts = {*_read_api(), *_read_commands(), *_read_portal_routes(), *_read_relayer_and_gateway_routes()}
    needs = frozenset(fact for fact in facts if NEEDS in fact)
    return Promises(frozenset(facts) - needs, needs)


def load_promises(file: Path) -> Promises:
    """Load the snapshot of another release's interface."""
    content = json.loads(file.read_text(encoding="utf-8"))
    offers = frozenset(content["offers"])
    return Promises(offers | {fact.partition(IS)[0] for fact in offers}, frozenset(content["needs"]))


def dump_promises(promises: Promises) -> str:
    """Serialize an interface for `load_promises`, with one entry per line for readable diffs.

    Implied entries are omitted: `f(a) is number 0` implies `f(a)`, which implies `f needs a` unless it has a default.
    """
    told = {fact.partition(IS)[0] for fact in promises.offers if IS in fact}
    needs = [need for need in promises.needs if not promises.tells(need)]
    content = {"needs": sorted(needs), "offers": sorted(promises.offers - told)}
    return json.dumps(content, ensure_ascii=False, indent=0) + "\n"


# ---- Python


def _read_api() -> Iterator[str]:
    for name in zarathustra.__all__:
        yield f"zarathustra.{name}"
        yield from _describe(f"api {name}", getattr(zarathustra, name))


def _describe(place: str, value: Any) -> Iterator[str]:
    yield place
    if inspect.isclass(value) and issubclass(value, enum.Enum):
        yield from (f"{place}.{member.name}" for member in value)
        return
    yield from _describe_call(place, value)
    if inspect.isclass(value) and not issubclass(value, Exception):
        base = next(base for base in value.__mro__ if not base.__module__.startswith("zarathustra."))
        if base is not object:
            yield f"{place} is a {base.__name__}"
        for name, member in inspect.getmembers_static(value):
            if not name.startswith("_") and member is not inspect.getattr_static(base, name, base):
                yield f"{place}.{name}"
                yield from _describe_call(f"{place}.{name}", getattr(member, "__func__", member))


def _describe_call(place: str, function: Any) -> Iterator[str]:
    try:
        parameters = inspect.signature(function).parameters.values()
    except TypeError, ValueError:
        return
    for number, one in enumerate(parameters):
        if one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            continue
        yield f"{place}({one.name})"
        if one.kind is not one.KEYWORD_ONLY:
            yield f"{place}({one.name}) is number {number}"
        if one.default is one.empty:
            yield f"{place}{NEEDS}{one.name}"
        else:
            yield f"{place}({one.name}) is {_to_text(one.default)}"


def _to_text(default: Any) -> str:
    """Return a default as text that is the same in each process."""
    return str(default.__qualname__) if hasattr(default, "__qualname__") else ADDRESS.sub("", repr(default))


# ---- commands and routes


def _read_commands() -> Iterator[str]:
    from zarathustra.cli.main import cli

    yield from _describe_command("zarathustra", cli)


def _describe_command(path: str, command: click.Command) -> Iterator[str]:
    yield path
    arguments = 0
    for one in command.params:
        names: Iterable[str] = (*one.opts, *one.secondary_opts)
        if isinstance(one, click.Argument):
            names = [f"argument {arguments}"]
            arguments += 1
        yield from (f"{path} {name}" for name in names)
        yield from (f"{path} {one.opts[0]} {choice}" for choice in getattr(one.type, "choices", ()))
        if one.required:
            yield f"{path}{NEEDS}{one.name}"
    if isinstance(command, click.Group):
        for name, child in command.commands.items():
            yield from _describe_command(f"{path} {name}", child)


def _read_relayer_and_gateway_routes() -> Iterator[str]:
    from services.gateway.files.private import OwnFiles
    from services.gateway.files.public import PublicFiles
    from services.gateway.files.uploads import FileUploads
    from services.gateway.handlers import UploadHandlers
    from services.gateway.records.routes import RecordRoutes, build_handshake_route
    from services.relayer.handlers import Api
    from zarathustra.runtime.uploads.receiver import Receiver

    stub = Mock()  # takes the place of `self`, because listing routes calls no handler
    stub.receiver.build_routes.return_value = Receiver.build_routes(stub)
    services = {
        "relayer": Api.build_routes(stub),
        "gateway": [
            *UploadHandlers.build_routes(stub),
            *PublicFiles.build_routes(stub),
            *FileUploads.build_routes(stub),
            *OwnFiles.build_routes(stub),
            RecordRoutes.build_route(stub),
            build_handshake_route(stub),
        ],
    }
    for service, routes in services.items():
        yield from (f"{service} {route.method} {route.path}" for route in routes)


def _read_portal_routes() -> Iterator[str]:
    """Describe the routes of a portal that its own wiring has assembled, and the API in its OpenAPI document."""
    from services.portal.client_wheel import WHEEL_PATH
    from services.portal.settings import Settings
    from services.portal.wiring import build_portal
    from zarathustra.runtime.lifecycle import Runtime

    settings = Settings(kafka_bootstrap_servers="", deployment_file=Path(), ipfs_api_url="")
    stub = MagicMock()  # takes the place of every client, because listing routes calls none
    deployment = MagicMock(chain_id=1, attestation_center=bytes(20))
    portal = build_portal(settings, Runtime("portal"), deployment, stub, stub, stub, rpc=stub, record=stub)
    routes = [route for route in portal.routes if route.path != WHEEL_PATH]  # whose name changes with each version
    yield from (f"portal {route.method} {route.path}" for route in routes)

    (on_document,) = (route.handler for route in routes if route.path == OPENAPI_PATH)
    yield from _describe_document(asyncio.run(_fetch_json(on_document)))


async def _fetch_json(handler: Any) -> Any:
    response = await handler(make_mocked_request("GET", OPENAPI_PATH))
    return json.loads(response.body)


def _describe_document(document: Mapping[str, Any]) -> Iterator[str]:
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            route = f"{method} {path}"
            yield route
            for parameter in operation["parameters"]:
                yield f"{route} {parameter['name']}"
                if parameter["required"]:
                    yield f"{route}{NEEDS}{parameter['name']}"
    for name, schema in document["components"]["schemas"].items():
        yield from (f"field {name}.{field} {kind}" for field, one in _get_fields(schema) for kind in _list_kinds(one))


def _get_fields(schema: Mapping[str, Any]) -> Iterable[tuple[str, Any]]:
    fields: Mapping[str, Any] = schema.get("properties", {})
    return fields.items()


def _list_kinds(schema: Mapping[str, Any]) -> list[str]:
    kinds = (schema, *schema.get("anyOf", ()))
    return [str(kind.get("type", kind.get("$ref"))) for kind in kinds if "type" in kind or "$ref" in kind]


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(dump_promises(read_promises()), encoding="utf-8")
