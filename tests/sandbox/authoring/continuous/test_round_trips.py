"""The model that is trained is the one that is scored, loaded and exported. The cases with libraries run nightly."""

import json
import os
import subprocess
import sys
from importlib import import_module
from tempfile import gettempdir

import numpy as np
import pytest
import safetensors.torch
import torch

import zarathustra
from tests.kit import module_competitions
from tests.kit.continuous import create, run_submission
from tests.kit.round_trips import visitor
from tests.kit.round_trips.models import FROM_LIBRARIES, KINDS, PEFT_METHODS, WITHOUT_LIBRARIES, build_transformer
from tools.models import PACKAGES
from zarathustra.converters.modules.loading import list_differences
from zarathustra.files.weights import encode_weights
from zarathustra.formats.module_state import ADAPTERS_NOTE, CONFIGS_NOTE, LAYOUT_NOTE, PROBES_NOTE
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.sdk.hub_export.card import describe_use
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import name_files
from zarathustra.sdk.projects.folder import load_artefacts, write_folder
from zarathustra.sdk.training.starter_kit import describe_saving
from zarathustra.telemetry.user_warnings import print_warnings

pytestmark = pytest.mark.filterwarnings("error:the module has")

EVALUATOR = """
CALLS = 1

def evaluate(model, rng):
    n = 16
    x = {inputs}
    return ({output} - 1) ** 2
"""
INCOMPLETE_FOLDERS = {"own saving without buffers", "lora over batch norm", "P_TUNING", "CARTRIDGE"}
REFUSALS = {"CPT": "projection_mask.*such as LoRA"}


@pytest.fixture(scope="module")
def follow_card():
    def request(name, folder, x, rows):
        print(json.dumps([name, str(folder), x.tolist(), rows.tolist()]), file=child.stdin, flush=True)
        response = json.loads(child.stdout.readline())
        assert "error" not in response, response["error"]
        return response

    PACKAGES.mkdir(parents=True, exist_ok=True)  # Python would remember that it is missing
    environment = os.environ | {"PYTHONPATH": str(PACKAGES), "HF_HUB_OFFLINE": "1"}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, visitor.__file__], env=environment, **pipes) as child:  # noqa: S603
        yield request


def generate(kind, n, seed=0):
    x = torch.tensor(eval(kind.inputs, {"rng": np.random.default_rng(seed), "n": n}))  # noqa: S307
    return x.float() if x.is_floating_point() else x


def create_continuous(root, kind):
    source = EVALUATOR.format(inputs=kind.inputs, output="model(x)" if kind.needs_call else kind.output)
    return create(root, kind.build(), source, call=kind.run if kind.needs_call else None)


def create_competition(root, kind):
    data, test = ({"x": generate(kind, n, seed=n), "label": torch.arange(n) % 2} for n in (300, 1000))
    return module_competitions.create(root / "project", module=kind.build(), data=data, test=test, call=kind.run)


def train(kind, model, x):
    optimizer = torch.optim.Adam([weight for weight in model.train().parameters() if weight.requires_grad], 0.02)
    for _ in range(3):
        optimizer.zero_grad()
        (kind.run(model, x) - 1).square().mean().backward()
        optimizer.step()
    return kind.run(model.eval(), x).detach()


def as_published_by_0_8(base):
    newer = (ADAPTERS_NOTE, CONFIGS_NOTE, LAYOUT_NOTE, PROBES_NOTE)
    notes = {name: text for name, text in read_metadata(base).items() if name not in newer}
    return safetensors.torch.save(safetensors.torch.load(base), notes or None)


def check_round_trip(name, create_project, root, follow_card):
    def assert_same(found, step):
        assert (torch.as_tensor(found).reshape(after.shape) - after).abs().max() < 0.005 * change, step

    torch.manual_seed(0)
    kind, x = KINDS[name], generate(KINDS[name], 16)
    draft = create_project(root, kind)
    files = load_artefacts(root / "project")
    architecture = files.spec.fixed_architecture
    assert f"{gettempdir()}/" not in str([read_metadata(files.base), files.attachments]), "a local path is published"

    write_folder(root / "entry", name_files(files))
    model = zarathustra.load_champion(kind.build(), root / "entry")
    before, after = kind.run(model, x).detach(), train(kind, model, x)
    change = (after - before).abs().max()

    (entry := root / "saved").mkdir()
    kind.save(model, entry)
    for text in (" ".join(draft.warnings), describe_saving(files.spec, files.base)):
        assert ("the module itself" in text) == (name in INCOMPLETE_FOLDERS), text
    if name in INCOMPLETE_FOLDERS:
        with pytest.raises(zarathustra.Invalid, match="Submit the module itself"):
            encode_weights(entry, architecture, files.base)
        entry = model
    rows = x.reshape(-1, *architecture.takes[0].shape)  # Lily mixes its batch, so a whole call is one row
    assert_same(run_submission(root, entry, rows.numpy()).copy(), "scored")

    weights = encode_weights(entry, architecture, files.base)
    assert list_differences(model, architecture, weights, files.base) == []
    for release, base in {"new": files.base, "0.8.0": as_published_by_0_8(files.base)}.items():
        champion = Artefacts.from_spec(files.spec, weights, base=base, attachments=files.attachments)
        pulled, hub = root / f"pulled-{release}", root / f"hub-{release}"
        write_folder(pulled, name_files(champion))
        assert_same(kind.run(zarathustra.load_champion(kind.build(), pulled), x), f"loaded from {release}")

        exported = convert_champion(champion)
        write_folder(hub, {**exported.files, "README.md": "\n\n".join(describe_use(exported)).encode()})
        outputs = follow_card(name, hub, x, rows)
        for way in ("torch", "onnx"):
            assert_same(outputs[way], f"exported for {way} from {release}")


@pytest.mark.parametrize("name", WITHOUT_LIBRARIES)
def test_own_module_makes_the_round_trip(name, tmp_path, follow_card):
    check_round_trip(name, create_continuous, tmp_path, follow_card)


def test_own_module_makes_the_round_trip_in_a_competition(tmp_path, follow_card):
    check_round_trip("own saving", create_competition, tmp_path, follow_card)


@pytest.mark.usefixtures("model_packages")
class TestLibraries:
    @pytest.mark.parametrize("name", [name for name in FROM_LIBRARIES | PEFT_METHODS if name not in REFUSALS])
    def test_model_makes_the_round_trip(self, name, tmp_path, follow_card):
        check_round_trip(name, create_continuous, tmp_path, follow_card)

    @pytest.mark.parametrize("name", ["vit", "lora classifier", "sentences with lora", "lora over batch norm"])
    def test_model_makes_the_round_trip_in_a_competition(self, name, tmp_path, follow_card):
        check_round_trip(name, create_competition, tmp_path, follow_card)

    @pytest.mark.parametrize("name", REFUSALS)
    def test_creation_names_the_cause_if_operators_cannot_run_a_method(self, name, tmp_path):
        torch.manual_seed(0)
        with pytest.raises(zarathustra.Invalid, match=REFUSALS[name]):
            create_continuous(tmp_path, KINDS[name])

    def test_number_of_heads_is_published_and_checked_behind_the_owners_loss(self, tmp_path):
        torch.manual_seed(0)
        owners = build_transformer("GPT2LMHeadModel", name_or_path="/home/private", api_key="private")
        data, test = ({"input_ids": torch.randint(20, (n, 8)), "label": torch.arange(n) % 2} for n in (300, 1000))

        def loss(logits, label):
            return module_competitions.cross_entropy(logits[:, -1], label)

        module_competitions.create(tmp_path, module=owners, data=data, test=test, loss=loss)

        source = (tmp_path / "model.py").read_text()
        assert "'n_head': 2" in source
        assert "private" not in source
        assert "model.onnx" not in convert_champion(load_artefacts(tmp_path)).files
        zarathustra.load_champion(build_transformer("GPT2LMHeadModel", attn_implementation="eager"), tmp_path)
        with pytest.raises(zarathustra.Invalid, match=r"returns other outputs.*n_head=4"):
            zarathustra.load_champion(build_transformer("GPT2LMHeadModel", num_attention_heads=4), tmp_path)

    def test_card_of_an_adapter_refuses_a_base_with_more_layers(self, tmp_path):
        kind = KINDS["lora classifier"]
        create_continuous(tmp_path, kind)
        exported = convert_champion(load_artefacts(tmp_path / "project"))
        write_folder(tmp_path / "hub", exported.files)
        base = kind.build_base()
        base.config.num_hidden_layers += 1

        assert b"num_hidden_layers" in exported.files["model.py"]
        with pytest.raises(AssertionError, match="more layers"):
            visitor.run(exported.code, folder=tmp_path / "hub", base_model=type(base)(base.config))

    def test_folder_with_another_activation_gets_a_warning(self, tmp_path):
        create_continuous(tmp_path, KINDS["vit"])
        files, model, warnings = load_artefacts(tmp_path / "project"), KINDS["vit"].build(), []
        for changes in ({}, {"hidden_dropout_prob": 0.3, "problem_type": "regression"}, {"hidden_act": "relu"}):
            model.config.update(changes)
            model.save_pretrained(tmp_path / "saved")
            with print_warnings(warnings.append):
                encode_weights(tmp_path / "saved", files.spec.fixed_architecture, files.base)

        [warning] = warnings
        assert "has hidden_act='relu' instead of 'gelu'." in warning

    def test_every_method_of_peft_has_a_case(self):
        assert {method.value for method in import_module("peft").PEFT_TYPE_TO_CONFIG_MAPPING} == set(PEFT_METHODS)
