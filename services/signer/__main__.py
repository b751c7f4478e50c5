"""Entry point of the signer service: `python -m services.signer`."""

from services.signer.settings import Settings
from services.signer.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("signer", Settings, start)
