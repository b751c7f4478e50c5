"""Entry point of the chain service: `python -m services.chain`."""

from services.chain.settings import Settings
from services.chain.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("chain", Settings, start)
