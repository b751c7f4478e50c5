"""A signer subprocess that tests can kill: `python -m tests.kit.signing.signer_process MODE LOG`.

In mode `hold`, it opens the slashing-protection database LOG, prints "ready" and blocks. In mode `stuck`, it records an
approval of evaluation 1, prints "signing" and blocks just before it signs.
"""

import asyncio
import sys
from pathlib import Path

from tests.kit.signing.values import INPUT_HASH, make_signer, make_vote, open_log
from zarathustra.core.types import BlsSignature, Digest
from zarathustra.signing.bls_fast import FastBls
from zarathustra.signing.keys import BlsSecretKey


class StuckBls(FastBls):
    """A BLS backend that blocks after the vote is recorded and before it is signed."""

    def sign(self, secret: BlsSecretKey, digest: Digest) -> BlsSignature:
        announce_and_wait("signing")
        return super().sign(secret, digest)


def announce_and_wait(word: str) -> None:
    """Print `word`, then block until the parent kills this process or closes its stdin."""
    sys.stdout.write(word + "\n")
    sys.stdout.flush()
    sys.stdin.read()


def main(mode: str, path: Path) -> None:
    log = open_log(path)
    if mode == "hold":
        announce_and_wait("ready")
    if mode == "stuck":
        asyncio.run(make_signer(log, StuckBls()).sign_vote(make_vote(evaluation=1), INPUT_HASH))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
