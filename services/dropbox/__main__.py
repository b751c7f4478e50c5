"""Entry point of the upload service: `python -m services.dropbox`."""

from services.dropbox.settings import Settings
from services.dropbox.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("dropbox", Settings, start)
