"""Renders a winner's untrusted note as plain text in which only web addresses become links."""

import re
from typing import Final

from markupsafe import Markup

from services.portal.pages.markdown import find_host

# Punctuation at the end belongs to the sentence, and so does a bracket that the address did not open.
ADDRESS: Final = re.compile(r"""\bhttps?://(?:[^\s<>"'`()\[\]]|\([\w-]*\))+(?<![.,;:!?*])""")
# Browsers decode escapes, backslashes and other scripts in a host, so such a link might not lead where it seems to.
PLAIN_HOST: Final = re.compile(r"[A-Za-z0-9.-]+(:[0-9]+)?")
LINK: Final = Markup('<a href="{0}" dir="ltr" rel="nofollow noopener noreferrer ugc">{0}</a>')


def render_note(text: str, max_length: int | None = None) -> Markup:
    """Escape a note and link its http and https addresses. A link's text is always its whole address.

    A note longer than `max_length` is cut there, or before an address that the cut would split.
    """
    end = len(text) if max_length is None else max_length
    parts, position = [], 0
    for match in ADDRESS.finditer(text):
        if match.end() > end:
            end = min(end, match.start())
            break
        address = match[0]
        if address.isprintable() and PLAIN_HOST.fullmatch(find_host(address)):
            parts += [text[position : match.start()], LINK.format(address)]
            position = match.end()
    parts.append(text[position:end])
    if end < len(text):
        parts.append("…")
    return Markup("").join(parts)
