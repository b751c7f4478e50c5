"""Entry point of the relayer: `python -m services.relayer`."""

from services.relayer.settings import Settings
from services.relayer.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("relayer", Settings, start)
