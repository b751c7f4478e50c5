"""Fuzzing of RPC responses: a fake node that replaces one value in a response with arbitrary JSON."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from hypothesis import strategies as st

from tests.kit.chain.fake_rpc import FakeRpc
from zarathustra.chain.nodes.answers import Call, read_results
from zarathustra.chain.nodes.rpc import Rpc

WORD: Final = 64  # hex digits

WORDS = st.one_of(st.integers(0, 300), st.sampled_from([2**64, 2**255, 2**256 - 1])).map(lambda word: f"{word:064x}")
LEAVES = st.one_of(
    st.none(), st.booleans(), st.integers(-2, 2**70), st.floats(), st.text(max_size=3), WORDS.map("0x".__add__)
)
JSON = st.recursive(
    LEAVES, lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=2), inner, max_size=2)
)


class DistortedRpc(Rpc):
    """An `Rpc` backed by a fake node. `distort` modifies each response body before it is parsed."""

    def __init__(self, node: FakeRpc, distort: Callable[[Any], Any]) -> None:
        self._node = node
        self._distort = distort

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        answers = [
            {"jsonrpc": "2.0", "id": number, "result": await self._node.call(call.method, *call.params)}
            for number, call in enumerate(calls)
        ]
        return read_results(calls, self._distort(answers[0] if len(calls) == 1 else answers))


@st.composite
def distorted(draw: st.DrawFn, body: Any) -> Any:
    """Hypothesis strategy for a copy of `body` in which one value is replaced."""
    if isinstance(body, dict | list) and body and draw(st.integers(0, 4)):
        places = list(body) if isinstance(body, dict) else range(len(body))
        place = draw(st.sampled_from(places))
        changed = body.copy()
        changed[place] = draw(distorted(body[place]))
        return changed
    if isinstance(body, str) and len(body) > WORD and draw(st.booleans()):
        start = 2 + WORD * draw(st.integers(0, (len(body) - 2) // WORD - 1))
        return body[:start] + draw(WORDS) + body[start + WORD :]
    return draw(JSON)
