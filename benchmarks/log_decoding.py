"""CPU time to decode the logs that the indexer reads: `python -m benchmarks.log_decoding`.

It compares the indexer's own decoder with eth_abi and with web3.py's `process_log`. Ours is worth keeping only
while it is several times as fast, so the benchmark fails if it is not.
"""

import json
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from importlib import resources
from typing import Any, Final

from eth_abi.abi import decode
from web3 import Web3

from zarathustra.chain import abi
from zarathustra.chain.codec import encode
from zarathustra.chain.events.facts import build_fact_decoder

# The events of a submission that is evaluated once.
EVENTS: Final = {
    abi.MODEL_SUBMISSION: ("SubmissionCommitted", "SubmissionRevealed", "SubmissionSettled"),
    abi.ATTESTATION_CENTER: ("TaskOpened", "TaskSubmitted"),
}
VALUES: Final = {
    "address": b"\xab" * 20,
    "bool": True,
    "bytes32": b"\xcd" * 32,
    "bytes": b"\xef" * 64,
    "string": "b" * 59,
}
LOG_POSITION: Final = ("address", "blockHash", "blockNumber", "logIndex", "transactionHash", "transactionIndex")
REPEATS: Final = 200
MIN_SPEEDUP: Final = 3


def main() -> None:
    """Print the time for each decoder."""
    logs = [build_decoders(contract, event) for contract, events in EVENTS.items() for event in events]
    seconds = {name: measure([log[name] for log in logs]) for name in logs[0]}
    for name, each in seconds.items():
        print(f"{name:<10}{each * 1e6:>8.1f} µs per log{each / seconds['indexer']:>8.1f} ×")
    if min(seconds["eth_abi"], seconds["web3.py"]) < MIN_SPEEDUP * seconds["indexer"]:
        sys.exit("a library is nearly as fast as the indexer's decoder: delete zarathustra/chain/events/facts.py")


def build_decoders(contract: str, event: str) -> dict[str, Callable[[], object]]:
    """Build a log of the event, and return for each decoder a function that decodes it."""
    entry = abi.load_abi(contract).get_event(event)
    indexed = [one.type for one in entry.inputs if one.is_indexed]
    plain = [one.type for one in entry.inputs if not one.is_indexed]
    topics = [entry.hash, *(encode([name], [VALUES.get(name, 1)]) for name in indexed)]
    data = encode(plain, [VALUES.get(name, 1) for name in plain])
    document = json.loads(resources.files("zarathustra.chain").joinpath("abi", f"{contract}.json").read_bytes())
    log: Any = {"topics": topics, "data": data, **dict.fromkeys(LOG_POSITION)}
    return {
        "indexer": partial(build_fact_decoder(entry), topics, data),
        "eth_abi": lambda: (decode(indexed, b"".join(topics[1:])), decode(plain, data)),
        "web3.py": partial(Web3().eth.contract(abi=document["abi"]).events[event].process_log, log),
    }


def measure(decoders: Sequence[Callable[[], object]]) -> float:
    """Return the CPU seconds for one log: the least of five runs, because other load only adds to it."""
    runs = []
    for _ in range(5):
        started = time.process_time()
        for decoder in list(decoders) * REPEATS:
            decoder()
        runs.append(time.process_time() - started)
    return min(runs) / REPEATS / len(decoders)


if __name__ == "__main__":
    main()
