"""The services of a chaos run, with enough replicas that any one process can fail.

Every operator has its own evaluator, and operators 1 and 2 run aggregators. The indexer runs twice, as do operator 1's
performer, validator, signer and aggregator. Both of its validators vote, through whichever signer replica is the
leader.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from devnet.keys import OperatorKeys
from devnet.network import Devnet, SpecBuilder
from devnet.running.processes import ProcessSpec
from zarathustra.runtime.settings import PREFIX

REPLICATED: Final = 1  # the number of the operator with replicas
AGGREGATORS: Final = (1, 2)
REPLICA: Final = "-replica"

# Services in which only the lease holder is active, with the name of that role in `/readyz`.
LEASES: Final = (
    ("indexer", "indexer"),
    (f"performer-{REPLICATED}", "keeper"),
    (f"signer-{REPLICATED}", "signer"),
    (f"aggregator-{REPLICATED}", "poster"),
)


def build_fleet(devnet: Devnet) -> list[ProcessSpec]:
    """Return the process specification of each service."""
    build = SpecBuilder(devnet)
    specs = [build.indexer(), _as_replica(build.indexer()), build.notifier(), build.portal()]
    specs += map(build.gateway, devnet.sites)
    for keys in devnet.operators:
        specs += _build_operator_specs(build, keys)
    return [_with_settings(spec, KAFKA_INSTANCE_ID=spec.name) if _uses_kafka(spec) else spec for spec in specs]


def _build_operator_specs(build: SpecBuilder, keys: OperatorKeys) -> Sequence[ProcessSpec]:
    evaluator = build.service(f"evaluator-{keys.number}", "services.evaluator")
    services = [build.performer(keys), build.validator(keys)]
    if keys.number in AGGREGATORS:
        services.append(_with_settings(build.aggregator(keys), TAKEOVER_BLOCKS="6"))
    if keys.number == REPLICATED:
        sockets = [f"unix:{keys.directory / name}" for name in ("signer", f"signer{REPLICA}")]
        services = [
            _with_remote_signers(spec, sockets) if spec.name.startswith("validator") else spec for spec in services
        ]
        services += [
            _as_replica(build.performer(keys)),
            _as_replica(_with_remote_signers(build.validator(keys), sockets)),
            build.signer(keys, sockets[0]),
            _as_replica(build.signer(keys, sockets[1]), VOTE_LOG_FILE=str(keys.directory / "replica.sqlite")),
            _as_replica(build.aggregator(keys), TAKEOVER_BLOCKS="6", DATA_DIR=str(keys.directory / "replica")),
        ]
    address = f"tcp:{evaluator.environment[PREFIX + 'HTTP_LISTEN']}"
    return [
        evaluator,
        *(_with_settings(spec, EVALUATOR_URL=address) if _uses_evaluator(spec) else spec for spec in services),
    ]


def _as_replica(spec: ProcessSpec, **settings: str) -> ProcessSpec:
    return _with_settings(replace(spec, name=spec.name + REPLICA), **settings)


def _with_remote_signers(validator: ProcessSpec, signers: Sequence[str]) -> ProcessSpec:
    """Make a validator use remote signers instead of a local voting key. An empty setting counts as unset."""
    return _with_settings(
        validator, SIGNER_URLS=",".join(signers), BLS_KEY_FILE="", BLS_KEY_PASSWORD_FILE="", VOTE_LOG_FILE=""
    )


def _with_settings(spec: ProcessSpec, **settings: str) -> ProcessSpec:
    return replace(spec, environment={**spec.environment, **{PREFIX + name: text for name, text in settings.items()}})


def _uses_evaluator(spec: ProcessSpec) -> bool:
    return spec.name.startswith(("performer", "validator"))


def _uses_kafka(spec: ProcessSpec) -> bool:
    return not spec.name.startswith(("evaluator", "gateway"))  # a gateway is in no consumer group
