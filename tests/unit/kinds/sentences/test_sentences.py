"""Tests for competitions on labelled sentences: reading, tokens, the baseline, entering a model, and using it."""

import csv
import json
import os
from dataclasses import replace
from io import BytesIO
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import onnxruntime
import pandas as pd
import pytest
import torch
from click.testing import CliRunner
from onnx import TensorProto, helper, numpy_helper
from safetensors.numpy import load
from tokenizers import Tokenizer, models, pre_tokenizers
from torch import Tensor, nn

from tests.kit.guides import run_export_example
from tests.kit.media import FILLER, MOODS, build_reviews
from zarathustra import Invalid, OpenFolder, load_predictor
from zarathustra.authoring.competitions.creation import Draft, Options, build_competition, write_draft
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.authoring.templates.ceilings import describe_pretrained_architecture
from zarathustra.cli.owner.predict import export
from zarathustra.converters.encoders import find_labels, validate_encoder
from zarathustra.drafting.options import Secrets
from zarathustra.drafting.parts import count_scorable_rows, describe_scoring
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output
from zarathustra.formats.preprocessing import Target, encode_preprocessing, parse_preprocessing
from zarathustra.kinds.loading import load_table
from zarathustra.kinds.sentences.fitting import fit_sentences
from zarathustra.kinds.sentences.recognition import select_sentences
from zarathustra.sdk.publishing.folders import load_project

OPTIONS = Options(deadline=4_000_000_000, target="label", prize="2 ETH", secrets=Secrets())
REVIEWS, NEW = build_reviews(3_000), build_reviews(60, seed=1)
WORDS = (*FILLER, *MOODS["bad"], *MOODS["good"])


@pytest.fixture(scope="module")
def draft() -> Draft:
    return build_competition(REVIEWS.assign(id=[f"R-{row}" for row in range(len(REVIEWS))]), OPTIONS)


@pytest.fixture(scope="module")
def folder(draft: Draft, tmp_path_factory: pytest.TempPathFactory) -> Path:
    write_draft(folder := tmp_path_factory.mktemp("sentences") / "reviews", draft, OPTIONS)
    return folder


def write_tokenizer(path: Path, words: tuple[str, ...] = WORDS) -> Path:
    vocabulary = {token: number for number, token in enumerate(("<unk>", "<pad>", *words))}
    tokenizer = Tokenizer(models.WordLevel(vocabulary, "<unk>"))
    tokenizer.pre_tokenizer = pre_tokenizers.Whitespace()
    path.mkdir(exist_ok=True)
    tokenizer.save(str(path / "tokenizer.json"))
    return path


def read_sentences(draft: Draft) -> pd.DataFrame:
    return pd.read_parquet(BytesIO(draft.artefacts.attachments["train.parquet"]))


def test_code_in_the_guide_predicts_untidy_text_as_predict_does(folder: Path, tmp_path: Path) -> None:
    model = load_predictor(folder)
    sentences = ["", " \n", "NA", *("\t" + text.replace(" ", "\r\n\u200b ", 4) + "\n" for text in NEW.review)]

    _, found = run_export_example("Sentences", model, tmp_path, sentences=sentences)["outputs"]

    np.testing.assert_allclose(found.T, list(model.predict(sentences).probabilities.values()), atol=1e-5)


def test_baseline_reads_new_sentences_in_any_form(folder: Path, tmp_path: Path) -> None:
    load_project(folder)
    (tmp_path / "lines.txt").write_bytes("\r\n".join([*NEW.review, "", ""]).encode("utf-16"))
    NEW.to_csv(tmp_path / "table.txt", sep="\t", index=False)
    (tmp_path / "files").mkdir()
    for row, text in enumerate(NEW.review):
        (tmp_path / "files" / f"{row:02}.txt").write_text(text + "\n")
    model = load_predictor(folder)

    for source in (NEW, NEW.review, list(NEW.review), *(tmp_path / one for one in ("lines.txt", "table.txt", "files"))):
        assert list(model.predict(source).values) == list(NEW.label)
    assert list(model.predict("What a LOVELY tea.").values) == ["good"]
    assert model.predict(["", None, "茶 " * 500]).warnings == ["review: 2 of 3 rows have no text"]
    with pytest.raises(Invalid, match="not a file"):
        model.predict("missing.csv")


def test_contributors_get_the_raw_text_of_exactly_the_public_rows(draft: Draft, folder: Path) -> None:
    rows, data = read_sentences(draft), load(draft.artefacts.data)
    tokenizer = Tokenizer.from_file(str(folder / "tokenizer.json"))

    assert [one.ids for one in tokenizer.encode_batch(list(rows.review))] == data["x"].tolist()
    assert rows.label.cat.codes.tolist() == data["target"].tolist()
    assert set(rows.review) < set(REVIEWS.review)
    assert load(draft.artefacts.leaderboard)["x"].shape[1:] == data["x"].shape[1:] == (16,)
    compile((folder / "train.py").read_text(), "train.py", "exec")


def test_same_data_gives_the_same_files(draft: Draft) -> None:
    again = build_competition(REVIEWS, OPTIONS)

    assert (again.artefacts.preprocessing, again.test_set) == (draft.artefacts.preprocessing, draft.test_set)
    assert encode_preprocessing(parse_preprocessing(again.artefacts.preprocessing)) == again.artefacts.preprocessing


@pytest.mark.parametrize("change", [{"padding": 10**6}, {"length": 10**6}, {"tokenizer": {}}, {"rows": "../x"}])
def test_malformed_preprocessing_is_rejected(draft: Draft, change: dict[str, object]) -> None:
    with pytest.raises(Invalid):
        parse_preprocessing(json.dumps(json.loads(draft.artefacts.preprocessing) | change).encode())


def test_exported_model_and_tokenizer_predict_alike(folder: Path, tmp_path: Path) -> None:
    result = CliRunner().invoke(export, [str(folder), str(tmp_path / "model.onnx")], catch_exceptions=False)

    assert "takes token ids" in result.output
    encodings = Tokenizer.from_file(str(tmp_path / "model.tokenizer.json")).encode_batch(list(NEW.review))
    session = onnxruntime.InferenceSession(tmp_path / "model.onnx")
    labels, probabilities = session.run(None, {"input_ids": [one.ids for one in encodings]})
    assert list(labels) == list(NEW.label)
    np.testing.assert_allclose(
        probabilities[:, 1], load_predictor(folder).predict(NEW).probabilities["good"], atol=1e-5
    )


@pytest.mark.parametrize("metric", ["rmse", "rmsle"])
def test_regression_predicts_in_the_targets_unit(metric: str, tmp_path: Path) -> None:
    options = replace(OPTIONS, metric=metric, tokenizer=write_tokenizer(tmp_path / "words"), prize=None)
    rows = REVIEWS[:1_200].assign(label=np.where(REVIEWS.label[:1_200] == "good", 900, 100) + np.arange(1_200) % 7)
    write_draft(tmp_path / "rated", draft := build_competition(rows, options), options)

    found = load_predictor(tmp_path / "rated").predict(NEW).values

    assert np.median(np.abs(found - np.where(NEW.label == "good", 903, 103))) < 80
    assert parse_preprocessing(draft.artefacts.preprocessing).padding == 1
    assert 'fee = "0.05 ETH"' in draft.terms.decode()


@pytest.mark.parametrize("quoting", [csv.QUOTE_NONE, csv.QUOTE_MINIMAL])
def test_tab_separated_sentences_keep_their_quotes(quoting: int, tmp_path: Path) -> None:
    texts = ['"I loved it, he said', "fine", 'and so did I."', '"Jaws" is better', '"']
    rows = pd.DataFrame({"review": texts, "label": list("ababa")})
    rows.to_csv(
        tmp_path / "rows.tsv",
        sep="\t",
        index=False,
        quoting=quoting,
        quotechar='"' if quoting != csv.QUOTE_NONE else "|",
    )

    assert list(load_table(tmp_path / "rows.tsv", "label").columns["review"]) == texts


def test_folder_of_text_files_is_read_in_any_unicode_encoding(tmp_path: Path) -> None:
    files = {
        "bad/1.txt": "stale\r\ncafé".encode("utf-8-sig"),
        "good/2.TXT": "très bon".encode("utf-16"),
        "bad/3.txt": b" ",
    }
    for name, content in {**files, "good/notes.md": b"x", "README.txt": b"about"}.items():
        (path := tmp_path / "train" / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)

    table = load_table(tmp_path, None)

    assert (list(table.columns["text"]), list(table.columns["class"])) == (["stale café", "très bon"], ["bad", "good"])
    assert {"empty", "not .txt", "without class"} <= table.notes.keys()

    (tmp_path / "train/bad/4.txt").write_bytes("stale\ncafé".encode("cp1252"))
    with pytest.raises(Invalid, match=r"line 2 is not valid UTF-8.*4\.txt"):
        load_table(tmp_path, None)


def test_class_folders_whose_names_are_not_utf8_stay_apart(tmp_path: Path) -> None:
    for name in ("工業", "食業"):
        (folder := tmp_path / os.fsdecode(name.encode("shift_jis"))).mkdir()
        (folder / "1.txt").write_text("a review")

    assert len(set(load_table(tmp_path, None).columns["class"])) == 2


@pytest.mark.parametrize(
    ("columns", "text"),
    [
        ({"review": REVIEWS.review, "row": range(3_000), "source": "shop"}, "review"),
        ({"review": [REVIEWS.review[row % 100] for row in range(3_000)]}, "review"),
        (
            {
                "review": [f"这个茶很好喝{chr(0x4E00 + row)}" for row in range(3_000)],
                "user": REVIEWS.review.str.replace(" ", ""),
            },
            "review",
        ),
        ({"name": REVIEWS.review.str.replace(" ", "")}, "name"),
        ({"id": [f"C-{row}" for row in range(3_000)]}, None),
        ({"review": REVIEWS.review, "stars": np.arange(3_000) % 5}, None),
        ({"city": [f"New Town {row % 50}" for row in range(3_000)]}, None),
    ],
    ids=["with a row number", "repeated", "Chinese", "single words", "only ids", "with a number", "categories"],
)
def test_table_is_one_of_sentences_if_text_is_its_only_input(columns: dict[str, object], text: str | None) -> None:
    assert select_sentences(load_table(pd.DataFrame({**columns, "label": REVIEWS.label}), "label")).text == text


def test_text_beside_other_columns_is_left_out_with_advice() -> None:
    draft = build_competition(REVIEWS[:1_100].assign(stars=np.arange(1_100) % 5), replace(OPTIONS, baseline="linear"))

    (warning,) = (one for one in draft.warnings if "'review' is left out" in one)
    assert "--predictions" in warning


@pytest.mark.parametrize(
    ("columns", "options", "why"),
    [
        ({"title": REVIEWS.review.str.upper()}, {}, "'review' and 'title': join them"),
        ({}, {"is_fixed": True}, "leave out `fixed_architecture=True`"),
        ({"stars": np.arange(3_000) % 5}, {"tokenizer": Path("tokenizer.json")}, "leave the others out with `drop`"),
        ({}, {"tokenizer": Path("missing.json")}, "not a file"),
        ({}, {"image_size": 64}, "`image_size` .* is for a folder"),
    ],
)
def test_options_that_do_not_fit_are_explained(columns: dict[str, object], options: dict, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        build_competition(REVIEWS.assign(**columns), replace(OPTIONS, **options))


def test_tokenizer_of_another_language_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match="as unknown"):
        build_competition(REVIEWS, replace(OPTIONS, tokenizer=write_tokenizer(tmp_path, ("der", "Tee"))))


def test_long_texts_are_cut_with_advice() -> None:
    notes: dict[str, str] = {}

    sentences = fit_sentences("review", (NEW.review + " at home" * 70).to_numpy(object), Target("label"), b"", notes)

    assert sentences.length == 128
    assert notes["long texts"].startswith("100.0% are cut after 128 tokens. If their ends matter")


@pytest.mark.parametrize(("length", "rows"), [(16, 17_664), (32, 8_192), (48, 5_120), (64, 3_584), (128, 1_536)])
def test_default_ceiling_leaves_room_for_the_documented_test_set(length: int, rows: int) -> None:
    architecture = describe_pretrained_architecture(Input("x", (length,), True, 30_522), [Output("y", (2,))])
    evaluator = describe_scoring("x", {"labels": {"target": 1}}, {"target": "target", "metric": "accuracy"})

    assert count_scorable_rows(architecture, evaluator, rows=50_000, row_bytes=8 * length + 8) == rows


class Mean(nn.Module):
    """Averages each token's logits. Padding has large ones, so it must be masked."""

    def __init__(self, table: np.ndarray) -> None:
        super().__init__()
        self.tokens = nn.Embedding.from_pretrained(torch.tensor(table))

    def forward(self, input_ids: Tensor, attention_mask: Tensor | None = None) -> Tensor:
        mask = torch.ones_like(input_ids) if attention_mask is None else attention_mask
        return (self.tokens(input_ids) * mask[..., None]).sum(1) / mask.sum(1, keepdim=True)


def build_onnx_mean(table: np.ndarray) -> object:
    """Return `Mean` with the three inputs of an exported BERT."""
    nodes = [
        helper.make_node("Add", ["input_ids", "token_type_ids"], ["ids"]),
        helper.make_node("Gather", ["table", "ids"], ["tokens"]),
        helper.make_node("Cast", ["attention_mask"], ["mask"], to=TensorProto.FLOAT),
        helper.make_node("Einsum", ["tokens", "mask"], ["sums"], equation="btc,bt->bc"),
        helper.make_node("ReduceSum", ["mask", "axes"], ["counts"]),
        helper.make_node("Div", ["sums", "counts"], ["logits"]),
    ]
    names = ("attention_mask", "input_ids", "token_type_ids")
    inputs = [helper.make_tensor_value_info(name, TensorProto.INT64, ["batch", "tokens"]) for name in names]
    stored = [numpy_helper.from_array(table, "table"), numpy_helper.from_array(np.array([1]), "axes")]
    graph = helper.make_graph(nodes, "mean", inputs, [helper.make_empty_tensor_value_info("logits")], stored)
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=10)


@pytest.mark.parametrize("build", [Mean, build_onnx_mean])
def test_entered_model_predicts_as_it_does_without_padding(build, folder: Path, tmp_path: Path) -> None:
    tokenizer = Tokenizer.from_file(str(folder / "tokenizer.json"))
    tokenizer.no_padding()
    table = np.random.default_rng(0).normal(size=(tokenizer.get_vocab_size(), 2)).astype(np.float32)
    table[0] = 50, -50
    for name in ("architecture.json", "preprocessing.json"):
        (tmp_path / name).write_bytes((folder / name).read_bytes())

    OpenFolder(folder).save(build(table), str(tmp_path / "initial.safetensors"), force=True)

    own = [Mean(table)(torch.tensor([one.ids])).softmax(1)[0, 1] for one in tokenizer.encode_batch(list(NEW.review))]
    np.testing.assert_allclose(load_predictor(tmp_path).predict(NEW).probabilities["good"], own, atol=1e-5)


def build_encoder(rows: int, origin: object = "", labels: tuple[str, ...] = ()) -> SimpleNamespace:
    """Return the attributes of a `transformers` model that the checks read. The nightly tests use real ones."""
    embeddings, config = SimpleNamespace(weight=np.zeros(rows)), SimpleNamespace(id2label=dict(enumerate(labels)))
    return SimpleNamespace(get_input_embeddings=lambda: embeddings, name_or_path=str(origin), config=config)


def test_encoder_must_have_the_projects_tokenizer(draft: Draft, tmp_path: Path) -> None:
    same, size = write_tokenizer(tmp_path / "same"), len(WORDS) + 2
    target, texts = parse_preprocessing(draft.artefacts.preprocessing).target, NEW.review.to_numpy(object)
    sentences = fit_sentences("review", texts, target, (same / "tokenizer.json").read_bytes(), {})
    resized = build_encoder(size, write_tokenizer(tmp_path / "larger", tuple(map(str, range(99)))))

    for model in (build_encoder(size, same), build_encoder(size + 8, tmp_path), resized):
        validate_encoder(model, sentences)
    with pytest.raises(Invalid, match="token 21 is 'the', and 'fresh' in the project"):
        validate_encoder(build_encoder(size, write_tokenizer(tmp_path / "other", WORDS[::-1])), sentences)
    with pytest.raises(Invalid, match="embeddings for 30,522 tokens, but the project's tokenizer has 22"):
        validate_encoder(build_encoder(30_522), sentences)
    assert find_labels(build_encoder(size, labels=("GOOD", "BAD")), sentences) == ("GOOD", "BAD")
    assert find_labels(build_encoder(size, labels=("LABEL_0", "LABEL_1")), sentences) == ()


def test_next_round_publishes_the_old_test_set_as_text(draft: Draft, tmp_path: Path) -> None:
    build_reviews(800, seed=2).to_csv(tmp_path / "new.csv")
    last = FinishedRound(draft.artefacts, draft.test_set, has_winner=False)

    second = init_next_round(
        tmp_path / "next", last, tmp_path / "new.csv", Options(deadline=OPTIONS.deadline, holdout=0.75)
    )

    rows = read_sentences(second)
    assert len(rows) == len(load(second.artefacts.data)["x"]) == len(read_sentences(draft)) + 900 + 200
    assert (rows.review.str.contains("great|lovely|fresh") == (rows.label == "good")).all()
    load_project(tmp_path / "next")
