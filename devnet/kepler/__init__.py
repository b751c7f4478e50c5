"""The demo's continuous project: a small network that solves Kepler's equation.

`project/` is the output of `create_continuous`, so that the demo needs no torch. To write it again, delete it and run
`python -m devnet.kepler.create`.
"""

from pathlib import Path
from typing import Final

PROJECT_FOLDER: Final = Path(__file__).with_name("project")
