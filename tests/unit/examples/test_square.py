"""Tests that the files of the `square` example are consistent with each other."""

from devnet.example import FOLDER, INITIAL_SEED, load_artefacts
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.parameters import parse_parameters
from zarathustra.formats.python_evaluator import prepare_python
from zarathustra.formats.work import validate_work
from zarathustra.sdk.projects.defaults import build_random_parameters


def test_square__files__fit_each_other() -> None:
    artefacts = load_artefacts()
    architecture = parse_architecture(artefacts.architecture)
    parse_parameters(artefacts.parameters, architecture.tensors)
    validate_work(architecture, parse_evaluator(artefacts.evaluator), rounds=128)


def test_square__evaluator_as_code__fits_too() -> None:
    architecture = parse_architecture(load_artefacts().architecture)
    source = (FOLDER / "python" / "evaluator.py").read_bytes()
    prepare_python(architecture, source, b"", rounds=128)


def test_square__initial_parameters__are_untrained() -> None:
    artefacts = load_artefacts()
    assert artefacts.parameters == build_random_parameters(artefacts.architecture, seed=INITIAL_SEED)
