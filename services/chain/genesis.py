"""The genesis block of a private chain, which follows the rules of Ethereum's Osaka fork."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from zarathustra.chain.nodes.quantities import format_quantity
from zarathustra.core.types import Address, Wei

FORKS: Final = frozenset({"shanghaiTime", "cancunTime", "pragueTime", "osakaTime"})
SUPPLY: Final = Wei(10**27)  # of each funded account
GAS_LIMIT: Final = 60_000_000


def build_genesis(
    template: Mapping[str, Any], *, chain_id: int, funded: Iterable[Address], supply: Wei = SUPPLY
) -> dict[str, Any]:
    """Build a genesis block from geth's development genesis, without its drafts of later forks.

    Only the template's system contracts and precompiles are kept, so no account with a known key has money.
    """
    config = {name: value for name, value in template["config"].items() if not name.endswith("Time") or name in FORKS}
    blobs = config["blobSchedule"]
    system = {address: one for address, one in template["alloc"].items() if int(one.get("balance", "0"), 16) <= 1}
    return {
        **template,
        "config": {**config, "chainId": chain_id, "blobSchedule": {"osaka": blobs["prague"], **blobs}},
        "gasLimit": format_quantity(GAS_LIMIT),
        "alloc": system | {account.hex(): {"balance": format_quantity(supply)} for account in funded},
    }
