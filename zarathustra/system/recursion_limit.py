"""Guard for imports that raise Python's recursion limit."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def preserve_recursion_limit() -> Iterator[None]:
    """Restore the recursion limit on exit. Wrap every import of web3, eth_account, eth_keyfile and py_ecc in it.

    All of them import py_ecc, which raises the limit to 100,000. With that limit, deeply nested JSON from an untrusted
    peer overflows the C stack and kills the process, instead of raising RecursionError.
    """
    limit = sys.getrecursionlimit()
    try:
        yield
    finally:
        sys.setrecursionlimit(limit)
