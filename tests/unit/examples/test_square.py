"""Tests that the files of the `square` example are consistent with each other."""

from devnet.example import FOLDER, INITIAL_SEED, load_artefacts
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.parameters import parse_parameters
from zarathustra.formats.python_evaluator import prepare_python
from zarathustra.formats.work import validate_work


def test_square_example_files_are_consistent() -> None:
    artefacts = load_artefacts()
    architecture = parse_architecture(artefacts.architecture)
    parse_parameters(artefacts.parameters, architecture.tensors)
    validate_work(architecture, parse_evaluator(artefacts.evaluator), rounds=128)


def test_python_evaluator_is_compatible_with_the_square_example() -> None:
    architecture = parse_architecture(load_artefacts().architecture)
    source = (FOLDER / "python" / "evaluator.py").read_bytes()
    prepare_python(architecture, source, b"", rounds=128)


def test_initial_weights_of_the_square_example_are_untrained() -> None:
    artefacts = load_artefacts()
    assert artefacts.parameters == build_random_parameters(artefacts.architecture, seed=INITIAL_SEED)
