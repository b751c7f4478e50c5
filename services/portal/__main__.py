"""Entry point of the portal: `python -m services.portal`."""

from services.portal.settings import Settings
from services.portal.wiring import start
from zarathustra.runtime.lifecycle import run_service

if __name__ == "__main__":
    run_service("portal", Settings, start)
