"""Gives each operator its own evaluator service (the process that scores models), as on a real network.

A shared evaluator would hide results that differ from one process to another.
"""

from collections.abc import Callable
from dataclasses import replace

from devnet.network import Devnet, SpecBuilder
from devnet.running.processes import ProcessSpec
from zarathustra.runtime.settings import PREFIX


def separate_evaluators(build_specs: Callable[[Devnet], list[ProcessSpec]], devnet: Devnet) -> list[ProcessSpec]:
    """Return the specifications of the network's services, changed so that each operator has its own evaluator.

    The first operator uses the default evaluator service, and a new one is added for every other operator.
    """
    specs = {spec.name: spec for spec in build_specs(devnet)}
    for keys in devnet.operators[1:]:
        evaluator = SpecBuilder(devnet).service(f"evaluator-{keys.number}", "services.evaluator", LARGE="true")
        own = {PREFIX + "EVALUATOR_URL": "tcp:" + evaluator.environment[PREFIX + "HTTP_LISTEN"]}
        specs[evaluator.name] = evaluator
        for name in (f"performer-{keys.number}", f"validator-{keys.number}"):
            specs[name] = replace(specs[name], environment={**specs[name].environment, **own})
    return list(specs.values())
