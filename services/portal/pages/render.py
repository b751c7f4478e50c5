"""Templates → HTML. Every value is escaped: names, CIDs and texts come from strangers."""

import hashlib
from functools import cache
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from services.portal.pages import words
from services.portal.projection.questions.story import explain_submission
from zarathustra.core.texts.competitions import OWNER_CAVEAT
from zarathustra.kit.brief import write_gain

HERE: Final = Path(__file__).parent
STATIC: Final = {
    "portal.css": "text/css",
    "portal.js": "text/javascript",
    "wallet.js": "text/javascript",
    "icon.svg": "image/svg+xml",
}


class Renderer:
    """Fills templates."""

    def __init__(self) -> None:
        self._templates = Environment(
            loader=FileSystemLoader(HERE / "templates"),
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters.update(
            score=words.show_score,
            gain=words.show_gain,
            amount=words.show_amount,
            time=words.show_time,
            duration=words.show_seconds,
            short=words.shorten,
            status=words.show_status,
            price=words.show_price,
            invite=words.invite,
            prose=words.show_prose,
            plain_gain=write_gain,
            meaning=explain_submission,
            usual=words.show_usual,
            metric=words.describe_metric,
            bound=words.show_bound,
            test_data=words.describe_test_data,
            claim_state=words.describe_claim,
        )
        self._templates.globals.update(
            static=address_static,
            seconds_left=words.estimate_seconds_left,
            phases=words.PHASES,
            data_sources=words.TEST_DATA,
            owner_caveat=OWNER_CAVEAT,
        )

    def render(self, template: str, **values: Any) -> bytes:
        """Return the page."""
        return self._templates.get_template(template).render(values).encode()


@cache
def read_static(name: str) -> bytes:
    """Return a file that pages link to."""
    return (HERE / "static" / name).read_bytes()


@cache
def address_static(name: str) -> str:
    """Return the address of a file. It changes with the content, so that browsers may keep the file for good."""
    return f"/static/{hashlib.sha256(read_static(name)).hexdigest()[:12]}/{name}"
