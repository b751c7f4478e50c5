"""The request with which an operator's services ask their own gateway for a file.

`POST /v1/pulls/{cid}?max_bytes={n}` on the gateway's private port returns `{"state": …}` within a few seconds.
"""

from enum import StrEnum
from typing import Final

PULLS_PATH: Final = "/v1/pulls"


class PullState(StrEnum):
    """The state of a gateway's attempt to get a file into the operator's store."""

    STORED = "stored"
    INVALID = "invalid"  # too large or malformed; the blocks that prove it are in the store
    PENDING = "pending"  # the transfer goes on while somebody keeps asking
    ABSENT = "absent"  # the network does not deliver the file, which justifies the verdict UNAVAILABLE
    UNAVAILABLE = "unavailable"  # the transfer failed, but that may be our own fault or an outage
