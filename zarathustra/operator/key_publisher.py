"""Publishes an operator's key for sealed models, so that an upgraded site needs no manual step.

The keeper does it, and the aggregator a little later, because either may be missing or have no ETH.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from zarathustra.chain.operator_keys import OperatorKeysReader, get_key_domain
from zarathustra.chain.operator_sender import ChainTaskSender
from zarathustra.chain.port import Receipt
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.sealing import SignedKey
from zarathustra.core.types import OperatorId
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Job, Runtime
from zarathustra.runtime.stopping import cancel_on_stop
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.operator_key import sign_operator_key

RETRIES: Final = Backoff(5.0, longest=300.0)  # seconds; only the leader among replicas can send
KEEPER_SECONDS: Final = 60.0  # how long the aggregator leaves it to the keeper
RECHECK_SECONDS: Final = 3_600.0  # a reorg can remove the key


def build_key_jobs(
    chain: OperatorChain, runtime: Runtime, signing_key: EcdsaSecretKey, sender: ChainTaskSender, *, wait_s: float = 0
) -> dict[str, Job]:
    """Build the job that publishes our key, or none if the deployment has no contract for it."""
    if chain.deployment.operator_keys is None:
        return {}
    public = derive_operator_key(signing_key.reveal()).public
    signed = sign_operator_key(signing_key, get_key_domain(chain.deployment), public)
    fetch_key = OperatorKeysReader(chain.rpc, chain.deployment).fetch_key
    publish = partial(keep_published, signed, fetch_key, sender.publish_operator_key, runtime, wait_s=wait_s)
    return {"operator-key": partial(cancel_on_stop, publish, runtime.stop)}


async def keep_published(
    signed: SignedKey,
    fetch_key: Callable[[OperatorId], Awaitable[bytes | None]],
    publish: Callable[[SignedKey], Awaitable[Receipt | None]],
    runtime: Runtime,
    *,
    wait_s: float,
) -> None:
    """Send `signed` whenever the chain has lacked it for `wait_s`, until cancelled."""
    gauge = runtime.metrics.gauge(
        "operator_key_published", "1 if the chain has this operator's key for sealed models", ["signer"]
    )

    async def check_and_publish() -> bool:
        key = await fetch_key(signed.signer)
        gauge.labels(signer=signed.signer.hex()).set(key == signed.key)
        if key is None:
            await asyncio.sleep(wait_s)
            if await publish(signed) is not None:
                runtime.log.info("Operator key published", key=signed.key)
        return key is not None

    failures = 0
    while True:
        try:
            failures = 0 if await check_and_publish() else failures + 1
        except (Retry, Invalid) as error:
            failures += 1
            runtime.log.warning("Operator key not published", reason=error.reason.code, error=str(error))
        await asyncio.sleep(RETRIES.compute_delay(failures) if failures else RECHECK_SECONDS)
