"""A README badge with a project's champion score and prize."""

from typing import Final
from xml.sax.saxutils import escape

from services.portal.pages.formatting import PHASES, format_max_reward
from services.portal.pages.metric import find_metric
from services.portal.schemas import Project

MAX_TITLE: Final = 32
LETTER: Final = 6.6  # average letter width at a font size of 11 pixels; `textLength` corrects the error
GAP: Final = 10.0
COLOURS: Final = ("#24292f", "#2b3fae", "#146c43", "#585f6c")  # each has enough contrast with white text

PICTURE: Final = """\
<svg xmlns="http://www.w3.org/2000/svg" width="{width:g}" height="22" role="img" aria-label="{label}">
<title>{label}</title>
<clipPath id="r"><rect width="{width:g}" height="22" rx="4"/></clipPath>
<g clip-path="url(#r)" fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11">
{parts}
</g>
</svg>
"""


def draw_badge(project: Project) -> bytes:
    """Return the badge as SVG."""
    title = project.about.title if project.about else f"Project {project.project_id}"
    short = title if len(title) <= MAX_TITLE else f"{title[: MAX_TITLE - 1]}…"
    prize = "no prize now" if project.obstacle else f"prize {format_max_reward(project)}"
    colours = (*COLOURS[:2], COLOURS[3] if project.obstacle else COLOURS[2])
    champion = find_metric(project).score(project.champion_score)
    state = PHASES[project.competition.phase] if project.competition else champion
    texts = (short, state, prize)
    parts, left = [], 0.0
    for text, colour in zip(texts, colours, strict=True):
        length = round(LETTER * len(text), 1)
        place = f'x="{left + GAP:g}" y="15" textLength="{length:g}" lengthAdjust="spacingAndGlyphs"'
        parts.append(f'<rect x="{left:g}" width="{length + 2 * GAP:g}" height="22" fill="{colour}"/>')
        parts.append(f"<text {place}>{escape(text)}</text>")
        left += length + 2 * GAP
    label = escape(f"{short}: {texts[1]}, {prize}", {'"': "&quot;"})
    return PICTURE.format(width=left, label=label, parts="\n".join(parts)).encode()
