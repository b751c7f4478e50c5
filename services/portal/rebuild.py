"""Empties the portal's database, so that the next start rebuilds it from the first record on the bus.

Stop the portal, then run `python -m services.portal.rebuild` with the portal's settings.
"""

from services.portal.projection.database import empty_database
from services.portal.settings import Settings
from services.portal.wiring import get_database_url
from zarathustra.runtime.lifecycle import Runtime, run_service


async def rebuild(settings: Settings, runtime: Runtime) -> None:
    """Drop the portal's tables."""
    await empty_database(get_database_url(settings))
    runtime.log.info("The next start of the portal fills its database again")


if __name__ == "__main__":
    run_service("portal", Settings, rebuild)
