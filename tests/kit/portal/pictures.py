"""Takes the screenshots in `docs/pictures` from a running portal: home, leaderboard and submission.

python -m tests.kit.portal.pictures http://127.0.0.1:9107/projects/2 http://127.0.0.1:9107/projects/1/submissions/1
"""

import asyncio
import sys
from typing import Final

from tests.kit.portal.browser import open_tab
from tools.paths import ROOT

FOLDER: Final = ROOT / "docs" / "pictures"
SCREEN: Final = {"width": 1_200, "height": 900}


async def main(project: str, submission: str) -> None:
    FOLDER.mkdir(exist_ok=True)
    async with open_tab(viewport=SCREEN) as tab:
        start = project.partition("/projects/")[0]
        pages = {"start": start, "leaderboard": f"{project}/leaderboard/public", "submission": submission}
        for name, page in pages.items():
            await tab.goto(page)
            await tab.screenshot(path=FOLDER / f"{name}.png")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
