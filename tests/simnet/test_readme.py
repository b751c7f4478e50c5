"""Runs the example in tests/README.md as written."""

from collections.abc import Awaitable, Callable
from typing import Any

from tests.kit.paths import ROOT
from tests.kit.simnet.net import Simnet


async def test_readme_example_passes(net: Simnet) -> None:
    text = (ROOT / "tests" / "README.md").read_text(encoding="utf-8")
    (example,) = [part.partition("```")[0] for part in text.split("```python\n")[1:]]
    defined: dict[str, Any] = {}
    exec(compile(example, "tests/README.md", "exec"), defined)  # noqa: S102  (the repository's own text)
    (run,) = [value for name, value in defined.items() if name.startswith("test_")]
    call: Callable[[Simnet], Awaitable[None]] = run
    await call(net)
