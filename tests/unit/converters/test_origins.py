"""Tests that a conversion error quotes the user's own line of code."""

from zarathustra.converters.onnx import origins


def test_frames_of_the_converter_are_not_quoted():
    frames = [("net.py", "x.sum()"), (origins.__file__, "rewritten()")]
    traceback = "".join(f'  File "{path}", line 7, in forward\n    {code}\n' for path, code in frames)
    assert origins.quote_source(traceback) == " in `x.sum()` (net.py, line 7)"
