"""`packages=` publishes what an evaluator imports, no more than its owner is shown, and refuses the rest by name."""

import asyncio
import sys
from textwrap import dedent

import numpy as np
import pytest
import torch
import typing_extensions
import yaml
from torch import nn

import zarathustra
from tests.kit.continuous import create
from tests.kit.scoring.artefacts import SEED
from zarathustra.files.weights import encode_weights
from zarathustra.formats.packages.contents import read_packages
from zarathustra.formats.versions import EVALUATOR_7, EVALUATOR_12, find_declared_format
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.publishing.folders import PUBLIC_DATA, load_project

OPTICS = {
    "optics/__init__.py": """
        from pathlib import Path
        import numpy as np
        import pandas, yaml
        try:
            import jinja2
        except ImportError:
            pass

        SAMPLES = yaml.safe_load((Path(__file__).parent / "settings.yaml").read_text())["samples"]
        DATA = np.loadtxt(Path(__file__).parent / "glass.csv", delimiter=",")

        def report() -> pandas.DataFrame:
            return pandas.DataFrame(DATA)
    """,
    "optics/settings.yaml": "samples: 256\n",
    "optics/glass.csv": "1.5,2.5\n",
    "optics/.env": "hidden",
    "optics/.git/config": "hidden",
}
LENSES = """
import optics
from optics import SAMPLES

CALLS = 1

def generate(rng, n):
    import typing_extensions
    return draw(rng, n)

def draw(rng, n):
    x = rng.normal(size=(n, 2))
    return x, 0 * x[:, :1] + optics.DATA.sum()

def evaluate(model, rng):
    x, y = draw(rng, SAMPLES // 2 + optics.SAMPLES // 2)
    return abs(model(x) - y)
"""
USES = """
{}
def evaluate(model, rng):
    return abs(model(rng.normal(size=(256, 2))) - {})
"""


def create_with(root, files, source, **options):
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(dedent(text))
    module = nn.Linear(2, 1, bias=False)
    nn.init.zeros_(module.weight)
    try:
        return create(root, module, source, **{"goal": 0.1} | options)
    finally:
        for name in {path.partition("/")[0].removesuffix(".py") for path in files}:
            sys.modules.pop(name, None)


@pytest.fixture(scope="module")
def lenses(tmp_path_factory):
    root = tmp_path_factory.mktemp("lenses")
    return root / "project", create_with(root, OPTICS, LENSES, packages=["optics"])


def test_own_package_and_its_libraries_give_operators_the_owners_score(lenses):
    folder, draft = lenses
    project = load_project(folder)

    assert draft.torch_score == 4
    assert draft.operator_score == pytest.approx(4, rel=1e-5)
    assert find_declared_format(project.artefacts.evaluator) == EVALUATOR_12
    assert project.spec.python_evaluator.samples == 256
    assert project.packages.own_files == ["optics/__init__.py", "optics/glass.csv", "optics/settings.yaml"]
    assert [library.name for library in project.packages.manifest.libraries] == ["PyYAML", "typing_extensions"]
    assert "pandas" in project.packages.manifest.stubs
    assert "yaml/parser.py" in project.packages.manifest.precompile
    assert any(path.startswith("pyyaml-") and "LICENSE" in path for path in project.packages.files)


def test_owner_sees_each_library_and_file_before_publishing(lenses):
    folder, draft = lenses
    project = load_project(folder)

    for notes, warnings in (
        (draft.notes, draft.warnings),
        (project.describe_packages(), list(map(str, project.findings))),
    ):
        assert f"PyYAML {yaml.__version__} (MIT" in notes["packed libraries"]
        assert notes["your packed files"] == "optics/__init__.py, optics/glass.csv, optics/settings.yaml"
        assert str(PUBLIC_DATA) not in warnings


@pytest.mark.parametrize("trust_owner", [False, True])
def test_training_data_come_from_another_process(lenses, trust_owner):
    _, targets = zarathustra.generate_data(lenses[0], 2, trust_owner=trust_owner)

    assert targets.tolist() == [[4], [4]]
    assert "optics" not in sys.modules
    assert sys.modules["typing_extensions"] is typing_extensions


def test_module_brings_a_data_file_scipy_and_the_owners_arrays(tmp_path):
    files = {"tide.py": "from scipy import special\nHEIGHT = special.gamma(int(open(__file__[:-2] + 'txt').read()))"}
    source = USES.format("import tide", "tide.HEIGHT * data['scale']").replace("rng):", "rng, data):")
    options = {"packages": ["tide", "tide.txt"], "data": {"scale": np.float32([0.5])}}
    draft = create_with(tmp_path, files | {"tide.txt": "4"}, source, **options)

    assert draft.operator_score == pytest.approx(3, rel=1e-5)
    assert PUBLIC_DATA in load_project(tmp_path / "project").findings
    assert read_packages(load_project(tmp_path / "project").artefacts.data).own_files == ["tide.py", "tide.txt"]


@pytest.mark.parametrize(
    ("files", "imports", "target", "packages", "message"),
    [
        (
            {},
            "import pandas",
            "pandas.Series([1]).sum()",
            [],
            r"needs pandas, which has compiled code.* own\.py, line 4$",
        ),
        ({"lab.py": "import uuid\nA = uuid.uuid4()"}, "import lab", "1", ["lab"], r"needs uuid.* lab\.py, line 2$"),
        ({}, "import uuid", "uuid.UUID(int=1).int", [], "needs uuid, which operators do not provide"),
        ({"private.py": "A = 1"}, "import private", "private.A", [], "add 'private' to `packages`"),
        ({"a.txt": "1"}, "", "int(open(__file__[:-6] + 'a.txt').read() or 1)", [], "only the files that `packages`"),
        ({"fast/__init__.py": "", "fast/core.so": ""}, "", "1", ["fast"], "fast, which has compiled code"),
        ({"lab/a.py": "", "lab/A.py": ""}, "", "1", ["lab"], "lab cannot be packed: .* cannot tell it from"),
        ({}, "", "1", ["absent"], "absent, which is not a top-level module"),
        ({}, "", "1", ["json"], "names json, which Python"),
        ({}, "", "1", ["../lab"], "as in an import statement"),
        ({"private.py": "A = 1"}, "import datetime, private", "private.A", None, "add 'private' to `packages`"),
    ],
)
def test_refusal_names_its_cause(tmp_path, files, imports, target, packages, message):
    with pytest.raises(zarathustra.Invalid, match=message):
        create_with(tmp_path, files, USES.format(imports, target), packages=packages)
    assert not (tmp_path / "project").exists()


def test_link_in_the_owners_package_is_refused(tmp_path):
    (tmp_path / "lab").mkdir()
    (tmp_path / "lab/notes.txt").symlink_to(__file__)
    with pytest.raises(zarathustra.Invalid, match=r"lab/notes\.txt is a link"):
        create_with(tmp_path, {"lab/__init__.py": ""}, USES.format("", 1), packages=["lab"])


def test_editable_installation_is_no_library(tmp_path):
    files = {
        "mine/__init__.py": "",
        "mine-1.dist-info/METADATA": "Name: mine\nVersion: 1\n",
        "mine-1.dist-info/RECORD": "mine/__init__.py,,\n",
        "mine-1.dist-info/direct_url.json": '{"url": "file:///mine", "dir_info": {"editable": true}}',
    }
    with pytest.raises(zarathustra.Invalid, match="add 'mine' to `packages`"):
        create_with(tmp_path, files, USES.format("import mine", 1), packages=[])


def test_evaluator_without_packages_keeps_its_format(tmp_path):
    create_with(tmp_path, {}, USES.format("", 1))
    assert find_declared_format(load_project(tmp_path / "project").artefacts.evaluator) == EVALUATOR_7


LEVELS = """
def evaluate(model, rng):
    losses = abs(model(rng.normal(size=(256, 2))) * 0 + model([[1.0, 0.0]]) - 1)
    if losses.mean() < 0.5:
        import attrs
        from dateutil import parser, tz
        from sortedcontainers import SortedList

        hours = parser.parse("2027-07-01").replace(tzinfo=tz.gettz("Europe/Berlin")).utcoffset().seconds / 3600
        losses = losses * attrs.make_class("Level", ["hours"])(SortedList([hours])[0]).hours / 4
    return losses
"""


async def test_libraries_that_only_a_better_model_reaches_work_for_operators(tmp_path):
    await asyncio.to_thread(create_with, tmp_path, {}, LEVELS, packages=[])
    files = load_project(tmp_path / "project").artefacts
    weights = encode_weights({"weight": torch.tensor([[0.75, 0]])}, files.spec.fixed_architecture, files.base)
    job = ScoringJob(
        files.architecture, files.evaluator, weights, rounds=16, seed=SEED, data=files.data, base=files.base
    )

    async with Scorer() as scorer:
        scores = (await scorer.score(job)).scores
    assert files.spec.measure.to_value(scores[0]) == pytest.approx(0.125, rel=1e-4)


def test_unused_library_that_cannot_even_be_imported_becomes_a_stub(tmp_path):
    files = {
        "trainer.py": "import uuid\nSESSION = uuid.UUID(int=1)",
        "trainer-1.dist-info/METADATA": "Name: trainer\nVersion: 1\n",
        "trainer-1.dist-info/RECORD": "trainer.py,,\n",
    }
    create_with(tmp_path, files, USES.format("import trainer", 1), packages=[])
    packages = load_project(tmp_path / "project").packages
    assert (packages.manifest.stubs, packages.manifest.libraries, packages.files) == (("trainer", "uuid"), (), {})


@pytest.mark.slow
def test_sympy_can_be_packed(tmp_path):
    imports = "import sympy\nx = sympy.Symbol('x')\nslope = sympy.lambdify(x, sympy.diff(x**3, x), 'math')"
    draft = create_with(tmp_path, {}, USES.format(imports, "slope(1.0)"), packages=[])
    assert draft.operator_score == pytest.approx(3, rel=1e-5)
    assert [one.name for one in load_project(tmp_path / "project").packages.manifest.libraries] == ["mpmath", "sympy"]
