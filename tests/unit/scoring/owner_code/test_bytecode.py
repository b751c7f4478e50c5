"""An evaluator that is compiled once behaves as one that each round compiles, which earlier releases do."""

import marshal

import pytest

from zarathustra.scoring.owner_code.bytecode import compile_source, dump_code, load_code

SET_IN_A_METHOD = b"class A:\n def list(self): return [x for x in {16, 8, 0}]\nresult = A().list()"


def run(code):
    names = {}
    exec(code, names)  # noqa: S102
    return names["result"]


def test_bytecode_runs_without_its_source():
    assert run(load_code(b"", dump_code(b"def double(x): return 2 * x\nresult = double(21)"))) == 42


@pytest.mark.parametrize("source", [b"result = list({16, 8, 0})", SET_IN_A_METHOD])
def test_constant_set_keeps_its_order(source):
    code = compile_source(source)
    assert run(marshal.loads(marshal.dumps(code))) != run(code)  # noqa: S302
    assert run(load_code(source, dump_code(source))) == run(code)


def test_functions_that_are_nested_too_deeply_for_marshal_still_run():
    source = b"nested = " + b"lambda: " * 1_100 + b"0\nresult = 1"
    assert run(load_code(source, dump_code(source))) == 1
