"""Runs the gateway under its former name, which its logs and metrics then have: `python -m services.dropbox`."""

from services.gateway.settings import Settings
from services.gateway.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("dropbox", Settings, start)
