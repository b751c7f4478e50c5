"""Entry point of the gateway: `python -m services.gateway`."""

from services.gateway.settings import Settings
from services.gateway.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("gateway", Settings, start)
