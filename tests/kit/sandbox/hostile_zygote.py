"""The production zygote process, preloaded with the modules that corpus programs need but could not import."""

import sys

from tests.kit.sandbox import attacker
from zarathustra.scoring.owner_code import zygote

if __name__ == "__main__":
    assert attacker
    zygote.main(int(sys.argv[1]), int(sys.argv[2]))
