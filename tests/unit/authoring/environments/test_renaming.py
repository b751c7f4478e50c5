"""Renaming changes global variables, and nothing else of an owner's source."""

import pytest

from zarathustra.authoring.environments.renaming import list_global_variables, rename_globals


@pytest.mark.parametrize(
    "marked",  # a $ marks each name that must be renamed
    [
        "x = 'é N é' + $N  # N stays\ny = lab.N + f(N = $N, M=$N==1)",
        "def $N():\n    '''Uses N.'''\n    return $N",
        "@wrap($N)\nclass $N(Base[$N]):\n    pass",
        "def f(N=$N, *, m: $N = 1):\n    return N, lambda: N",
        "def f():\n    N = 1\n    def g():\n        global a, $N\n        $N += 1\n    return N",
        "def f():\n    from lab import N\n    return N",
        "def f():\n    try:\n        pass\n    except E as N:\n        return N",
        "class A:\n    N = $N\n    M = N + 1\n    def f(self):\n        return $N + self.N",
        "class A:\n    N: int\n    M = $N",
        "class A:\n    def N(self):\n        return $N",
        "x = [N for N in $N if N], [$N for n in y], {N: 1 for y in z for N in y}",
        "x = f'N is {$N}'",
    ],
)
def test_only_global_variables_are_renamed(marked):
    assert rename_globals(marked.replace("$", ""), {"N": "MY_N"}) == marked.replace("$", "MY_")


@pytest.mark.parametrize("source", ["x = f'{N=}'", "x = f'''N\n  {N}'''", "def  N(): pass\nx = N()"])
def test_unusual_layout_keeps_its_meaning(source):
    original, renamed = {"N": 3}, {"MY_N": 3}
    exec(source, original)  # noqa: S102
    exec(rename_globals(source, {"N": "MY_N"}), renamed)  # noqa: S102
    assert renamed["x"] == original["x"]
    assert "N" not in renamed


def test_global_that_is_only_incremented_is_listed():
    assert list_global_variables("def f(a):\n    global n\n    n += a + b") == {"n", "b"}
