"""Rows from DataLoaders and collate functions: which ones are read, how they are padded, and what is refused."""

from dataclasses import replace
from itertools import cycle
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from PIL import Image
from safetensors.numpy import load
from torch import nn
from torch.nn.utils.rnn import pack_sequence, pad_sequence
from torch.utils.data import (
    DataLoader,
    RandomSampler,
    SubsetRandomSampler,
    TensorDataset,
    WeightedRandomSampler,
    default_collate,
)

from tests.kit.module_competitions import Classifier, build_rows, create
from zarathustra.authoring.module_competitions.mistakes import check_first_batch
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.padding import check_padding
from zarathustra.authoring.module_competitions.pipeline import build_pipeline
from zarathustra.authoring.module_competitions.sources import open_sources
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import decide
from zarathustra.datasets.arrays import read_array_set
from zarathustra.drafting.options import Options
from zarathustra.formats.metrics.positions import Positions

PAD, LONGEST = 0, 60


def build_texts(rows, seed):
    """Return texts of 8 to 14 tokens from 1 to 9. The label says whether their mean is above 5."""
    random = np.random.default_rng(seed)
    texts = [random.integers(1, 10, random.integers(8, 15)).tolist() for _ in range(rows)]
    return [(tokens, int(np.mean(tokens) > 5)) for tokens in texts]


TRAIN, TEST = build_texts(140, 0), [*build_texts(519, 1), ([9] * LONGEST, 1)]


def pad(texts):
    return pad_sequence([torch.tensor(tokens) for tokens in texts], batch_first=True, padding_value=PAD)


def pad_to_longest(rows):
    return [tokens + [PAD] * (LONGEST - len(tokens)) for tokens, _ in rows]


def to_tuple(rows):
    return pad([tokens for tokens, _ in rows]), torch.tensor([label for _, label in rows])


def to_dict(rows):
    return dict(zip(("x", "target"), to_tuple(rows), strict=True)) | {"note": ["a text"] * len(rows), "none": None}


def sort_longest_first(rows):
    return to_tuple(sorted(rows, key=lambda row: -len(row[0])))


def sort_shortest_first(rows):
    return to_tuple(sorted(rows, key=lambda row: len(row[0])))


def pad_in_place(rows):
    length = max(len(tokens) for tokens, _ in rows)
    for tokens, _ in rows:
        tokens.extend([PAD] * (length - len(tokens)))
    return to_tuple(rows)


class MeanToken(nn.Module):
    """Predicts the label from the mean token. Without its mask, padding draws that towards 0."""

    def __init__(self, *, is_masked=True):
        super().__init__()
        self.is_masked, self.scale = is_masked, nn.Parameter(torch.tensor([-1.0, 1.0]))

    def forward(self, input_ids, attention_mask=None):
        count = (input_ids != PAD).sum(1) if self.is_masked else input_ids.shape[1]
        return (input_ids.sum(1) / count - 5)[:, None] * self.scale


def read(train, test=TEST, collate=None, module=None, **settings):
    """Return the training and test rows as creation reads them, and its options."""
    options = Options(deadline=1, has_module=True, **settings)
    train, own = open_sources(train, ModuleOptions(module=module or MeanToken(), test=test, collate=collate), options)
    arguments = {"dropped": options.dropped, "group": options.group}
    return *(read_array_set(rows, "given", **arguments) for rows in (train, own.test)), own, options


def test_competition_from_loaders_scores_as_the_owners_own_loop_does(tmp_path):
    train, test = (DataLoader(rows, 32, shuffle=True, collate_fn=to_tuple) for rows in (TRAIN, TEST))
    draft = create(tmp_path / "p", data=train, test=test, module=MeanToken())
    losses = [nn.functional.cross_entropy(MeanToken()(x), label, reduction="none") for x, label in test]
    assert draft.measure.to_value(draft.estimates[0].score) == pytest.approx(torch.cat(losses).mean().item(), abs=2e-6)
    assert sorted(load(draft.test_set)["x"].tolist()) == sorted(pad_to_longest(TEST))
    assert draft.warnings == []


@pytest.mark.parametrize("collate", [to_tuple, to_dict, sort_longest_first, sort_shortest_first, pad_in_place])
def test_rows_keep_their_order_and_are_padded_to_the_longest_of_all_parts(collate):
    train, test, *_ = read(TRAIN, TEST[-3:], collate)
    for found, rows in ((train, TRAIN), (test, TEST[-3:])):
        np.testing.assert_equal(found.arrays, {"x": pad_to_longest(rows), "target": [label for _, label in rows]})
    assert build_texts(140, 0) == TRAIN


@pytest.mark.parametrize(
    "describe",
    [
        lambda rows: "text",  # as sentence-transformers names a batch's modality or data set
        lambda rows: np.array([f"{len(rows)} rows"] * len(rows)),
        lambda rows: [Path("a.wav")] * len(rows),
        lambda rows: default_collate([["a", "b"]] * len(rows)),
        lambda rows: default_collate([{"name": "a"}] * len(rows)),
        lambda rows: [{"name": "a", "speaker": None}] * len(rows),
    ],
)
def test_text_beside_the_tensors_is_left_out(describe):
    train, *_ = read(TRAIN, TEST[-3:], lambda rows: to_dict(rows) | {"about": describe(rows)})
    np.testing.assert_equal(train.arrays, {"x": pad_to_longest(TRAIN), "target": [label for _, label in TRAIN]})
    assert "about" in train.skipped


def test_longest_row_is_found_even_if_only_the_function_can_measure_it():
    def tokenize(rows):
        return pad([[len(word) for word in text.split()] for _, text in rows]), torch.tensor([0] * len(rows))

    rows = [(0, "extraordinarily long")] * 200 + [(0, "a b c")] + [(0, "so")]
    train, test, *_ = read(rows, rows[:1], tokenize)
    assert (train.arrays["x"][-2:].tolist(), test.arrays["x"].tolist()) == ([[1, 1, 1], [2, 0, 0]], [[15, 4, 0]])


@pytest.mark.parametrize(
    ("settings", "numbers"),
    [
        ({"batch_size": 32, "shuffle": True, "drop_last": True}, range(140)),
        ({"batch_size": 2, "sampler": SubsetRandomSampler(torch.tensor([9, 3, 70]))}, [3, 9, 70]),
        ({"sampler": range(5, 50)}, range(5, 50)),
        ({"batch_sampler": [[8, 2], [4]]}, [2, 4, 8]),
    ],
)
def test_loader_gives_only_the_rows_of_its_sampler(settings, numbers):
    state = torch.get_rng_state()
    train, *_ = read(DataLoader(TRAIN, collate_fn=to_tuple, **settings), TEST[-1:])
    assert train.arrays["x"].tolist() == pad_to_longest([TRAIN[number] for number in numbers])
    plain, *_ = read(DataLoader(TensorDataset(torch.arange(140), torch.zeros(140)), **settings), [(0, 0)])
    assert plain.arrays["x"].tolist() == list(numbers)
    assert torch.equal(torch.get_rng_state(), state)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"sampler": WeightedRandomSampler([1.0] * 140, 140)}, "repeats rows"),
        ({"sampler": RandomSampler(TRAIN, num_samples=70)}, "other rows in each epoch"),
        ({"sampler": cycle(range(140))}, "repeats rows"),
        ({"sampler": ["a"]}, "numbers of rows"),
        ({"batch_size": None}, "no batch size"),
        ({"sampler": []}, "no rows"),
    ],
)
def test_loader_without_a_fixed_set_of_rows_is_refused(settings, message):
    with pytest.raises(Invalid, match=message):
        read(DataLoader(TRAIN, collate_fn=to_tuple, **settings))


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda x, label: (x.T, label), "batch_first=True"),
        (lambda x, label: (x[1:], label[1:]), "each row once"),
        (lambda x, label: (x + torch.rand(x.shape), label), "is random"),
        (lambda x, label: (x - x.float().mean(), label), "depend on the rest of its batch"),
        (lambda x, label: (x + x.roll(1, 0), label), "depend on the rest of its batch"),
        (lambda x, label: (pack_sequence(list(x)), label), "one padded tensor"),
        (lambda x, label: ({"name": "a", "ids": x}, x, label), "one padded tensor|each row once"),
        (lambda x, label: x, "returns a Tensor"),
        (lambda x, label: x.missing, "collate function fails.*missing"),
    ],
)
def test_function_that_does_more_than_pad_rows_is_refused(change, message):
    with pytest.raises(Invalid, match=message):
        read(TRAIN, collate=lambda rows: change(*to_tuple(rows)))


def test_large_data_set_is_refused_without_being_collated():
    class Sounds:
        def __len__(self):
            return 1_000_000

        def __getitem__(self, row):
            assert row < 200
            return [1] * 100, 0

    with pytest.raises(Invalid, match="1,000,000 rows of 101 bytes"):
        read(Sounds(), TEST[:2], to_tuple)


class TrainersCollator:
    """Pads every column, and renames `label`, as the collators of transformers do."""

    __module__ = "transformers.data.data_collator"

    def __call__(self, rows):
        columns = {"labels" if name == "label" else name: [row[name] for row in rows] for name in rows[0]}
        return {name: pad(one) if isinstance(one[0], list) else torch.tensor(one) for name, one in columns.items()}


def as_records(rows, **others):
    return [{"text": "a", "index": 7, "input_ids": tokens, "label": label, **others} for tokens, label in rows]


def test_trainers_collator_gets_only_the_modules_columns_and_groups_bypass_it():
    rows = as_records(TRAIN, attention_mask=[1], author="me", size=2.0)
    train, *_ = read(rows, rows, TrainersCollator(), group="author", weight="size")
    assert list(train.arrays) == ["input_ids", "label", "attention_mask", "size"]
    assert (train.skipped, train.texts, set(train.groups)) == (["text", "index"], [], {"me"})
    loader = DataLoader(rows, collate_fn=TrainersCollator())
    assert "index" in read(loader, loader)[0].arrays  # the owner's own loop gets that column too


def test_columns_are_collated_as_rows():
    columns = {"input_ids": [tokens for tokens, _ in TEST], "label": [label for _, label in TEST]}
    train, *_ = read(columns, columns, TrainersCollator(), target="labels")
    np.testing.assert_equal(train.arrays, {"input_ids": pad_to_longest(TEST), "labels": columns["label"]})


def test_labels_for_words_are_not_padded_to_the_length_of_the_tokens():
    rows = [{"tokens": ["a", "b"], "input_ids": [1, 2, 3, 4], "labels": [0, 1]}] * 4
    with pytest.raises(Invalid, match=r"each word of 'tokens'.*word_ids"):
        read(rows, rows, TrainersCollator())
    rows = [row | {"input_ids": [1, 2]} for row in rows]
    assert read(rows, rows, TrainersCollator())[0].arrays["labels"].shape == (4, 2)


def test_collated_rows_keep_their_class_names(tmp_path):
    class Named(list):
        features = None

    train, test = Named(as_records(TRAIN)), Named(as_records(TEST))
    train.features, test.features = ({"label": SimpleNamespace(names=list(names))} for names in ("ab", "ba"))
    with pytest.raises(Invalid, match="'b' is number 1, but 0 in the test rows"):
        create(tmp_path / "p", data=train, test=test, module=MeanToken(), collate=TrainersCollator())


@pytest.mark.parametrize(("metric", "subject"), [("accuracy", "error rate"), ("log-loss", "log loss")])
def test_padding_that_changes_the_score_is_refused(tmp_path, metric, subject):
    options = {"data": TRAIN, "test": TEST, "collate": sort_longest_first, "metric": metric}
    with pytest.raises(Invalid, match=f"changes your module's {subject} from .* batches of 8.*Mask it"):
        create(tmp_path / "p", **options, module=MeanToken(is_masked=False))


@pytest.mark.parametrize("is_class_axis_first", [False, True])
def test_padded_labels_must_not_count(is_class_axis_first):
    def collate(rows):
        x, _ = to_tuple(rows)
        return x, torch.where(x == PAD, 2, x % 2)

    tagger = nn.Embedding.from_pretrained(torch.eye(2, 3).repeat(5, 1))
    train, _, own, options = read(TRAIN, TEST[-100:], collate, tagger)
    own = replace(own, call=lambda model, x: model(x).movedim(2, 1 if is_class_axis_first else 2))
    pipeline, layout = build_pipeline(own, train, options), Positions(3, is_class_axis_first)
    assert "give padded labels the value -100" in check_padding(pipeline, own, "accuracy", layout)[0]
    assert check_padding(pipeline, replace(own, ignore_index=2), "log-loss", layout) == []


@pytest.mark.parametrize(("cost", "findings"), [(0.0001, 0), (0.0005, 1)])
def test_change_of_an_own_loss_counts_from_the_margin_on(cost, findings):
    train, _, own, options = read(TRAIN, TEST[-100:], to_tuple)
    own = ModuleOptions(
        module=own.module, test=own.test, call=lambda _, x: x, loss=lambda x, _: 1 + cost * (x == 0).sum(1)
    )
    assert len(check_padding(build_pipeline(own, train, options), own, None)) == findings


class Remembering(Classifier):
    def __init__(self, *, is_persistent=True):
        super().__init__()
        self.norm = nn.BatchNorm1d(6)
        self.register_buffer("last", torch.zeros(6), persistent=is_persistent)

    def forward(self, x):
        self.last = x[0].detach()
        return super().forward(self.norm(x))


class Seq2Seq(Classifier):
    def prepare_decoder_input_ids_from_labels(self, labels):
        return labels


def probe(module, rows=None):
    train, _, own, options = read(rows or build_rows(8, 0), build_rows(8, 1), module=module)
    return check_first_batch(build_pipeline(own, train, options), train, own)


def test_random_transform_gets_a_warning_and_a_remembering_buffer_is_refused(tmp_path):
    class Noisy(TensorDataset):
        def __getitem__(self, row):
            x, label = super().__getitem__(row)
            return x + torch.rand(6) / 100, label

    train, test = (Noisy(*map(torch.tensor, build_rows(rows, rows).values())) for rows in (40, 500))
    warnings = " ".join(create(tmp_path / "p", data=train, test=DataLoader(test)).warnings)
    assert "random transform: x changed" in warnings
    with pytest.raises(Invalid, match="changes `last` even in evaluation mode"):
        decide(probe(Remembering()))
    assert probe(Remembering(is_persistent=False)) == []


def test_failure_on_pil_images_or_without_decoder_inputs_names_that_cause():
    images = [(Image.new("RGB", (4, 4)), 0)] * 8
    with pytest.raises(Invalid, match=r"'x' has PIL images.*PILToTensor"):
        probe(nn.Conv2d(3, 2, 4), images)
    assert probe(nn.Embedding(256, 2), images) == []
    with pytest.raises(Invalid, match="no `decoder_input_ids`"):
        probe(Seq2Seq(), {"x": np.zeros((8, 2)), "label": np.zeros(8)})
    assert "no `decoder_input_ids`" in probe(Seq2Seq())[0].message
