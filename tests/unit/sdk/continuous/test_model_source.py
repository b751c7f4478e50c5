"""Tests which part of an owner's script is published as `model.py`."""

from torch import nn

from zarathustra.sdk.continuous.model_source import find_source, read_own_file

SCRIPT = """
from torch import nn

width = "a password"
DEPTH = 2

def block(width):
    return nn.Linear(width, width)

class Net(nn.Sequential):
    def __init__(self, width=3):
        super().__init__(*(block(width) for _ in range(DEPTH)))

module = Net()
print("publishing")
"""


def test_source_builds_the_class_and_leaves_out_the_rest_of_the_script(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    module = read_own_file(tmp_path / "script.py").execute()["module"]

    (tmp_path / "model.py").write_text(source := find_source(module))

    assert repr(read_own_file(tmp_path / "model.py").execute()["Net"]()) == repr(module)
    assert "password" not in source
    assert "publishing" not in source


def test_module_made_of_library_classes_is_listed():
    assert "#   (0): Linear(in_features=2" in find_source(nn.Sequential(nn.Linear(2, 1)))
