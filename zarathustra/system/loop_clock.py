"""The event loop's monotonic clock, which tests can simulate."""

import asyncio


def get_time() -> float:
    return asyncio.get_running_loop().time()
