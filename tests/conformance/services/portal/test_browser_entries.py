"""The browser and the command line must make the same bytes of an entry, and report the same errors."""

import bz2
import gzip
import json
import re
import subprocess
import sys
import warnings
from collections.abc import Iterator
from dataclasses import replace
from io import BytesIO
from itertools import product
from pathlib import Path
from typing import Any
from zipfile import ZIP_DEFLATED, ZIP_STORED, ZipFile

import msgspec
import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import save

from services.portal.entry_template import build_template
from tests.kit.paths import ROOT
from tests.kit.portal.packages import find_package
from tests.kit.prediction_files import build, get_template, make_solution
from zarathustra.chain.contracts import MAX_COUNTED_PENDING
from zarathustra.chain.sending.transactions import GAS_MARGIN_PERCENT
from zarathustra.core.competition.counting import Candidate, select_counting
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import COMMIT, OFFER, OPENING, PENDING_COMMIT_GAS, GasUse
from zarathustra.formats.measures import format_number
from zarathustra.formats.release_key import encrypt_entry, generate_key_pair
from zarathustra.kinds.predictions.description import FAR_OFF, HARD_LABELS, TOO_SMALL
from zarathustra.kinds.predictions.entries import Template, convert_predictions
from zarathustra.sdk.competitions.leaderboard_rows import predict_rows
from zarathustra.signing.account_secret import derive_salt, format_secret
from zarathustra.signing.join_codes import JoinCode
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

ROWS, SHORT = 600, 30  # of a competition, and of the many variants of its file
PUBLIC_INPUTS = save({"x": np.arange(64)[::-1, None] * 7})
DEFERRED = "use the command line"
FLAG_ADVICE = re.compile(r", or leave (a column|both) out.*")  # the page has no flags

RANDOM = np.random.default_rng(0)
NUMBERS, CHANCES = RANDOM.normal(size=ROWS) * 1e3, RANDOM.random(ROWS)
BITS, WORDS = RANDOM.integers(0, 2, ROWS), RANDOM.choice(["cat", "Dog", "émeu, wild"], ROWS)
ANSWERS = np.where(BITS, "Yes", "No")
PAIR = {"0": 1 - CHANCES, "1": CHANCES}
FIVE_CLASSES = np.random.default_rng(5).integers(0, 5, ROWS)


def draw_probabilities(classes: Any) -> dict[str, Any]:
    return dict(zip(map(str, classes), RANDOM.dirichlet([0.1 / len(classes)] * len(classes), ROWS).T, strict=True))


KINDS = {  # the metric, the labels and the predictions
    "number": ("rmse", {"y": NUMBERS}, {"y": NUMBERS / 3}),
    "positive number": ("rmsle", {"y": abs(NUMBERS)}, {"y": 9 * CHANCES - 0.5}),
    "two numbers": ("mae", {"y": NUMBERS, "z": CHANCES}, {"z": NUMBERS, "y": CHANCES}),
    "rank": ("spearman", {"y": NUMBERS}, {"y": NUMBERS / 3}),
    "close ranks": ("spearman", {"y": NUMBERS}, {"y": 1 + CHANCES / 1e9}),
    "score": ("auc", {"y": BITS}, {"y": CHANCES.round(2)}),
    "score by class": ("auc", {"y": BITS}, PAIR),
    "probability": ("log-loss", {"y": BITS}, {"y": CHANCES}),
    "score of a word": ("auc", {"y": ANSWERS}, {"y": CHANCES}),
    "probability of a 2": ("log-loss", {"y": BITS + 1}, {"y": CHANCES}),
    "probability by class": ("log-loss", {"y": BITS}, PAIR),
    "two classes": ("accuracy", {"y": BITS}, {"y": CHANCES > 0.5}),
    "class": ("accuracy", {"y": WORDS}, {"y": WORDS[::-1]}),
    "top class": ("accuracy", {"y": WORDS}, draw_probabilities(np.unique(WORDS))),
    "probabilities": ("log-loss", {"y": np.arange(ROWS) % 19}, draw_probabilities(range(19))),
    "ranking": ("map@3", {"y": FIVE_CLASSES}, {"y": np.resize(["1", "4 0.0", "2 3 1 2"], ROWS)}),
    "ranking by class": ("map@3", {"y": FIVE_CLASSES}, draw_probabilities(range(5))),
}
CELLS = [
    "",
    "NaN",
    "-inf",
    "1e400",
    "1e30",
    "-0.0",
    "1.0005",
    "-7",
    "TRUE",
    " DOG.",
    "it's",
    "0x1",
    "about 5",
    "０.５",
    "0,5",
    "1,234",
    *("$77,618.76", "77 618,76", "(5)", "−5", "5 €", "5.6%", "$5 €", "1,23,456"),
]
IDS = ["", "7", "99700", "099703.0", "9.9703e4", "99700.0", "__proto__"]


def run_script(*calls: Any) -> list[Any]:
    find_package("@noble/hashes")
    command = [Path(sys.executable).with_name("node"), ROOT / "tests/kit/portal/convert.mjs"]
    return json.loads(
        subprocess.run(command, input=msgspec.json.encode(calls), stdout=subprocess.PIPE, check=True).stdout  # noqa: S603
    )


def convert(file: bytes, template: Template, folder: Path) -> dict[str, Any]:
    (path := folder / "predictions.csv").write_bytes(file)
    with warnings.catch_warnings(record=True, action="always", category=UserWarning) as caught:
        try:
            model = convert_predictions(path, template)
        except Invalid as error:
            return {"error": error.message}
    return {"model": model.hex(), "warnings": [str(one.message) for one in caught if one.category is UserWarning]}


def summarize(result: dict[str, Any]) -> Any:
    return FLAG_ADVICE.sub("", result["error"]) if "error" in result else (result["model"], result["warnings"])


def edit_cell(table: pd.DataFrame, column: int, text: str) -> bytes:
    edited = table.astype(str)
    edited.iloc[3, column] = text
    return edited.to_csv(index=False).encode()


def vary_values(table: pd.DataFrame) -> Iterator[bytes]:
    last = table.columns[-1]
    yield from (edit_cell(table, -1, text) for text in CELLS)
    renamed = [table.rename(columns={last: name}) for name in ("guess", "False", "0", "id")]
    for one in (*renamed, table[::-1], table[["id"]], table.assign(**{last: 1}, new=table[last]), table.round(3)):
        yield one.to_csv(index=False).encode()
    yield table.assign(y=BITS[:SHORT], chance=CHANCES[:SHORT]).to_csv(index=False).encode()
    yield table.to_csv(sep=";", decimal=",").encode()


def vary_layout(table: pd.DataFrame) -> Iterator[bytes]:
    text = table.to_csv(index=False)
    header, *rows = text.splitlines(keepends=True)
    yield from (edit_cell(table, 0, one) for one in IDS)
    yield from (text.encode(encoding) for encoding in ("utf-8-sig", "utf-16", "utf-16-be"))
    yield edit_cell(table, 0, "café").decode().encode("cp1252")
    for options in (
        {"sep": "\t"},
        {"sep": "|"},
        {"quoting": 1},
        {"header": False},
        {"sep": ";", "float_format": "%.3f"},
    ):
        yield table.to_csv(index=False, **options).encode()
    yield edit_cell(table.assign(remark='two\n"lines"'), 0, "7")
    texts = [text.replace("\n", end) for end in ("\r\n", "\r", "\n\n", ",,\n", " \n")]
    texts += [above + text for above in ("sep=,\n", "My entry\n\n", header)]
    texts += [text + below for below in ("Total,3\n", "\x1a", "\n\n7,1", '7,"1\n', "7,1,2,3\n", rows[0], 2 * text)]
    texts += ["", header, header + "".join(rows[5:]), text.upper(), text.replace("id", "key"), text.replace(",", ", ")]
    yield from map(str.encode, texts)


class Comparison:
    """A competition of one kind, with its template for each reader."""

    def __init__(self, kind: str, folder: Path) -> None:
        metric, labels, predictions = KINDS[kind]
        draft = build(folder, make_solution(ROWS, **labels), metric=metric)
        self.spec = draft.artefacts.spec
        self.table, self.template = make_solution(ROWS, **predictions), get_template(draft)
        self.served = build_template(self.spec, PUBLIC_INPUTS)
        self.sample = draft.artefacts.attachments["sample_submission.csv"].decode()
        self.short = replace(self.template, ids=self.template.ids[:SHORT], rows=SHORT - 2)

    def build_short_call(self, file: bytes) -> list[Any]:
        served = msgspec.structs.replace(self.served, rows=self.short.rows, public_rows=[0])
        return ["convert", served, "\n".join(self.sample.split("\n")[: 1 + SHORT]), file.hex()]


@pytest.mark.parametrize("kind", KINDS)
def test_browser_makes_the_same_files_and_errors(kind: str, tmp_path: Path) -> None:
    both = Comparison(kind, tmp_path)
    file, short = both.table.to_csv(index=False).encode(), both.table[:SHORT]
    variants = [*vary_values(short), *(vary_layout(short) if kind in ("number", "class") else ())]
    variants += [edit_cell(short, -1, "1 2 1.0")] if kind == "ranking" else []
    whole, *results = run_script(
        ["convert", both.served, both.sample, file.hex()], *map(both.build_short_call, variants)
    )
    model = bytes.fromhex(convert(file, both.template, tmp_path)["model"])
    assert bytes.fromhex(whole["model"]) == model
    assert bytes.fromhex(whole["public"]) == predict_rows(both.spec, model, PUBLIC_INPUTS, rows=64)
    for variant, result in zip(variants, results, strict=True):
        assert summarize(result) == summarize(convert(variant, both.short, tmp_path)), variant


@pytest.mark.parametrize(
    ("kind", "columns", "warning"),
    [
        ("score", {"y": BITS}, HARD_LABELS),
        ("score", {"y": 2 * BITS - 1}, HARD_LABELS),
        ("probability", {"y": BITS}, HARD_LABELS),
        ("probability", {"0": 1 - BITS, "1": BITS}, HARD_LABELS),
        ("probabilities", {str(code): 1 * (code == BITS) for code in range(19)}, HARD_LABELS),
        ("score of a word", {"y": ANSWERS}, HARD_LABELS),
        ("probability of a 2", {"y": BITS + 1}, HARD_LABELS),
        ("number", {"y": NUMBERS * 500}, FAR_OFF),
        ("number", {"y": NUMBERS / 1_000}, TOO_SMALL),
    ],
    ids=["auc", "signs", "log loss", "by class", "one-hot", "words", "1 and 2", "wrong unit", "too small"],
)
def test_both_readers_warn_of_a_likely_mistake(kind: str, columns: Any, warning: str, tmp_path: Path) -> None:
    both, file = Comparison(kind, tmp_path), make_solution(ROWS, **columns).to_csv(index=False).encode()
    [result] = run_script(["convert", both.served, both.sample, file.hex()])
    assert result["warnings"] == [warning]
    assert summarize(result) == summarize(convert(file, both.template, tmp_path))


def test_both_readers_ask_what_a_comma_before_three_digits_means(tmp_path: Path) -> None:
    both = Comparison("number", tmp_path)
    table = make_solution(ROWS, y=["47,135"] * ROWS)
    files = [table.to_csv(index=False, sep=delimiter).encode() for delimiter in ",;"]
    files += [edit_cell(table, -1, "47,1"), edit_cell(table, -1, "1,047,135")]
    results = run_script(*(["convert", both.served, both.sample, file.hex()] for file in files))
    assert [*map(summarize, results)] == [summarize(convert(file, both.template, tmp_path)) for file in files]
    question = "line 2: '47,135' has two meanings: write more decimals, or no separator"
    assert [result.get("error") for result in results] == [question, question, None, None]


def test_form_rounds_public_scores_as_the_tables_do() -> None:
    values = (0.0, 1.125, 1.375, 1.005, -0.001, 0.2925, 0.099996, 24_250.0, 24_350.0, 1_234_567.0)
    cases = list(product(values, (0.0, 0.0005, -0.0125, 1.0, 243.1)))
    shown = run_script(*(["formatPublicScore", *case] for case in cases))
    assert shown == [format_number(*case) for case in cases]


def test_class_names_are_scored_as_certain_predictions(tmp_path: Path) -> None:
    template = Comparison("score of a word", tmp_path).template
    words, bits = (make_solution(ROWS, y=y).to_csv(index=False).encode() for y in (ANSWERS, BITS))
    assert convert(words, template, tmp_path)["model"] == convert(bits, template, tmp_path)["model"]


@pytest.mark.parametrize("ids", [["row id"], ["row id", "week"]])
def test_both_readers_take_the_files_of_numpy_and_r(ids: list[str], tmp_path: Path) -> None:
    keys = pd.DataFrame({"row id": [*(f"r{row}" for row in range(99)), "total"], "week": np.arange(100) % 7})[ids]
    classes = ["1st", "High Cost", "low"]
    draft = build(tmp_path, keys.assign(y=np.resize(classes, 100)), id_column=ids, metric="log-loss", is_invited=True)
    table = keys.join(pd.DataFrame(np.random.default_rng(0).dirichlet([1] * 3, 100), columns=classes))
    in_r = table.rename(columns={"row id": "row.id", "1st": "X1st", "High Cost": "High.Cost"})
    plain, reordered = (one.to_csv(index=False) for one in (table, table.iloc[::-1, ::-1]))
    good = [plain, reordered, plain.upper().replace("TOTAL", "total"), f"# {plain}", f"# {reordered}", in_r.to_csv()]
    good += [in_r.to_csv(sep=one, index_label=False, quoting=quoting) for one in " ,\t" for quoting in (0, 2)]
    good += ["# " + in_r.to_csv(sep=" ", index=False), in_r.to_csv(sep=" ", index=False).replace(" ", "  ")]
    bad = {
        table.assign(**dict.fromkeys(classes)).to_csv(index=False): "line 2: '1st' is empty",
        edit_cell(table, len(ids) - 1, "").decode(): f"line 5: the column {ids[-1]!r} is empty",
        edit_cell(table, len(ids) - 1, "9").decode(): "9' is not a row",
        table[1:].to_csv(): "no prediction for 1 of",
    }
    files, sample = [one.encode() for one in (*good, *bad)], draft.artefacts.attachments["sample_submission.csv"]
    served = build_template(draft.artefacts.spec, save({"x": np.array([[0]])}))
    found = list(map(summarize, run_script(*(["convert", served, sample.decode(), one.hex()] for one in files))))
    assert found == [summarize(convert(one, get_template(draft), tmp_path)) for one in files]
    assert found[: len(good)] == [(convert_predictions(table, get_template(draft)).hex(), [])] * len(good)
    assert all(why in error for why, error in zip(bad.values(), found[len(good) :], strict=True))


def test_both_readers_tell_ids_and_classes_apart_by_an_apostrophe(tmp_path: Path) -> None:
    ids = ["-ab", "-aB", "'-ab", "Zoë  Lee", *(f"@{row}" for row in range(96))]
    table = pd.DataFrame({"id": ids, "y": np.resize(["=a", "'=a", "café"], 100)})
    draft = build(tmp_path, table, metric="accuracy", is_invited=True)
    served = build_template(draft.artefacts.spec, save({"x": np.array([[0]])}))
    sample = draft.artefacts.attachments["sample_submission.csv"].decode("utf-8-sig")
    exact = table.to_csv(index=False).encode()
    files = [exact, exact.replace(b"-aB", b"'-aB")]
    found = run_script(*(["convert", served, sample, one.hex()] for one in files))
    assert list(map(summarize, found)) == [(convert_predictions(table, get_template(draft)).hex(), [])] * 2


def test_browser_names_the_command_line_for_formats_that_only_it_reads(tmp_path: Path) -> None:
    both = Comparison("number", tmp_path)
    table = both.table[:SHORT]
    files = [bz2.compress(table.to_csv().encode()), table.to_parquet()]
    for file, result in zip(files, run_script(*map(both.build_short_call, files)), strict=True):
        assert "model" in convert(file, both.short, tmp_path)
        assert DEFERRED in result["error"]


def test_both_readers_take_a_percentage_as_a_probability(tmp_path: Path) -> None:
    both = Comparison("probability", tmp_path)
    shares, percentages = (make_solution(ROWS, y=np.resize(y, ROWS)) for y in ([0.005, 0.25], ["0.5%", "25 %"]))
    file = percentages.to_csv(index=False).encode()
    [result] = run_script(["convert", both.served, both.sample, file.hex()])
    assert result["model"] == convert(file, both.template, tmp_path)["model"]
    assert result["model"] == convert_predictions(shares, both.template).hex()


@pytest.mark.parametrize("kind", ["number", "class", "two classes"])
def test_both_readers_find_the_predictions_in_a_workbook(kind: str, tmp_path: Path) -> None:
    both, path = Comparison(kind, tmp_path), tmp_path / "predictions.xlsx"
    with pd.ExcelWriter(path) as workbook:
        pd.DataFrame({"notes": ["<R&D>"]}).to_excel(workbook, sheet_name="Notes")
        both.table.to_excel(workbook, sheet_name="Entry", index=False, startrow=2, startcol=1)
    [table] = run_script(["unpack", path.read_bytes().hex(), "id"])
    [result] = run_script(["convert", both.served, both.sample, table])
    assert result.get("model") == convert_predictions(path, both.template).hex(), result


def test_leaderboard_with_too_many_or_unknown_rows_is_rejected(tmp_path: Path) -> None:
    spec = Comparison("number", tmp_path).spec
    for rows in (np.zeros((ROWS + 1, 1), np.int64), np.array([[ROWS]]), np.array([[-1]])):
        with pytest.raises(Invalid, match="does not fit its test set"):
            build_template(spec, save({"x": rows}))


def test_browser_has_the_same_secrets_salts_codes_and_ciphertexts() -> None:
    key, market, cid = EcdsaSecretKey(bytes(range(1, 33))), b"\x11" * 20, compute_cid(b"model")
    secret = "zsecret1_0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20ae216c2e"
    salt = "bdd70ff589fb0683191233522c2d1a319d6f473257268daf66f82e19c767ecf3"
    relayer_salt = "ada6b8413247c64d133784272cc86645774710395ccde3b82054c078a3a61c74"
    assert (format_secret(key), derive_salt(key, 31337, market, 7, cid).hex()) == (secret, salt)
    public, model, digits = generate_key_pair().public, bytes(range(250)), "0x" + key.reveal().hex()
    code, ciphertext = JoinCode(7, key, b"\x22" * 65).encode(), encrypt_entry(public, model, bytes.fromhex(salt))
    expected = {
        ("formatSecret", digits): secret,
        ("parseSecret", f"# backup\r\n{secret.upper()}\r\n"): digits,
        ("parseSecret", secret[:-1] + "f"): {"error": "The account secret is incomplete or mistyped: copy it again."},
        ("deriveSalt", digits, 31337, "0x" + market.hex(), 7, cid): "0x" + salt,
        ("deriveRelayerSalt", "0x" + salt, "https://relayer.example"): "0x" + relayer_salt,
        ("parseJoinCode", f"{code[:70]}\n{code[70:]}"): {
            "projectId": 7,
            "key": digits,
            "hostSignature": "0x" + "22" * 65,
        },
        ("parseJoinCode", code.replace("-7-", "-8-")): {"error": "The join code has a typo; copy it again."},
        ("encryptEntry", "0x" + public.hex(), model.hex(), "0x" + salt): ciphertext.hex(),
    }
    assert run_script(*expected) == list(expected.values())


def test_browser_selects_the_same_entries_as_the_command_line() -> None:
    calls, expected = [], []
    for values, picks, slots, counts_best in product(
        product((None, -1, 0), repeat=4), ("", "a", "bd", "abx"), (1, 2, 3), (True, False)
    ):
        scores = {name: score for name, score in zip("abcd", values, strict=True) if score is not None}
        calls.append(("selectCounting", [*"abcd"], scores, [*picks], slots, counts_best))
        candidates = [Candidate(name, number, scores.get(name)) for number, name in enumerate("abcd")]
        expected.append([*select_counting(candidates, picks, limit=slots, counts_best=counts_best)])
    assert run_script(*calls) == expected


def test_browser_uses_the_gas_limits_of_the_command_line() -> None:
    [limits] = run_script(["getGasLimits"])
    floors = {name: GasUse(**floor) for name, floor in limits["GAS_FLOORS"].items()}
    assert floors == {"reveal": OPENING, "advance": OPENING, "commit": COMMIT, "offer": OFFER}
    assert (limits["PENDING_GAS"], limits["MAX_COUNTED_PENDING"]) == (PENDING_COMMIT_GAS, MAX_COUNTED_PENDING)
    assert limits["GAS_MARGIN_PERCENT"] == GAS_MARGIN_PERCENT


def test_browser_seals_the_golden_files() -> None:
    for vector in json.loads((ROOT / "tests/golden/sealed_model.json").read_text()):
        ticket = {name: f"0x{vector[name]}" for name in ("market", "contributor", "key")}
        ticket |= {"project_id": vector["project_id"], "operator_set": vector["set_id"]}
        ticket["recipients"] = [f"0x{key}" for key in vector["public_keys"]]
        assert run_script(["sealModel", vector["model"], ticket]) == [vector["file"]]


def test_browser_unpacks_a_single_compressed_file() -> None:
    def pack(method: int, *names: str) -> bytes:
        with ZipFile(file := BytesIO(), "w", method) as archive:
            for name in names:
                archive.writestr(name, table)
        return file.getvalue()

    table = b"id,y\n1,2\n"
    good = [table, gzip.compress(table), pack(ZIP_STORED, "a.csv"), pack(ZIP_DEFLATED, "__MACOSX/._a.csv", "a.csv")]
    bad = {"2 files": pack(ZIP_STORED, "a", "b"), "larger": gzip.compress(bytes(2 << 20))}
    bad |= {"damaged": good[1][:-9], "encrypted": good[3][:-30]}
    results = run_script(*(["unpack", file.hex()] for file in (*good, *bad.values())))
    assert results[:4] == [table.hex()] * 4
    assert all(text in result["error"] for text, result in zip(bad, results[4:], strict=True))
