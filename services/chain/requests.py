"""The filter for JSON-RPC requests: clients can read the chain and send signed transactions, and nothing else."""

import json
from typing import Any, Final, NoReturn

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_CALLS: Final = 100  # in one batch
BLOB_TRANSACTION: Final = "0x03"  # its data is almost free, and our blocks do not carry it
SEND: Final = "eth_sendRawTransaction"
METHODS: Final = frozenset(
    {
        *("eth_blockNumber", "eth_chainId", "eth_syncing", "net_listening", "net_version", "web3_clientVersion"),
        *("eth_call", "eth_estimateGas", "eth_feeHistory", "eth_gasPrice", "eth_maxPriorityFeePerGas"),
        *("eth_getBalance", "eth_getCode", "eth_getStorageAt", "eth_getTransactionCount"),
        *("eth_getBlockByHash", "eth_getBlockByNumber", "eth_getBlockReceipts", "eth_getLogs"),
        *("eth_getTransactionByBlockNumberAndIndex", "eth_getTransactionByHash", "eth_getTransactionReceipt", SEND),
    }
)
UNKNOWN_METHOD: Final = "unavailable_method"
Request = dict[str, Any]


def filter_request(body: bytes) -> Request | list[Request]:
    """Return the request or batch to pass on to geth. Raises Invalid(BAD_ARGUMENT) if it is malformed.

    Each call is built again from its checked fields, because geth would also read a key such as "METHOD". A forbidden
    call becomes one of an unknown method, so that geth reports it under its id, and the rest of its batch still works.
    """
    try:
        parsed = json.loads(body, parse_constant=_refuse_constant)
    except (ValueError, RecursionError) as error:
        raise Invalid(Reason.BAD_ARGUMENT, "the request is not JSON") from error
    if not isinstance(parsed, list):
        return _filter_call(parsed)
    if not 1 <= len(parsed) <= MAX_CALLS:
        raise Invalid(Reason.BAD_ARGUMENT, f"a batch must have 1 to {MAX_CALLS} calls")
    return [_filter_call(call) for call in parsed]


def _filter_call(call: object) -> Request:
    match call:
        case {"id": int() | str() as number, "method": str(method), **rest}:
            params = rest.get("params") or []
        case _:
            raise Invalid(Reason.BAD_ARGUMENT, "each call needs an id and a method")
    if not isinstance(params, list):
        raise Invalid(Reason.BAD_ARGUMENT, "a call's params must be a list")
    is_blob = method == SEND and any(str(one).lower().startswith(BLOB_TRANSACTION) for one in params)
    allowed = method if method in METHODS and not is_blob else UNKNOWN_METHOD
    return {"jsonrpc": "2.0", "id": number, "method": allowed, "params": params}


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(name)
