"""`zarathustra project predict` and `export`: use a project's model on new rows, or take it elsewhere."""

from contextlib import AbstractContextManager, nullcontext
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import click

from zarathustra.cli.context import ID, NEW_FILE, PathType, champion_option, optional_network_option
from zarathustra.cli.extras import require_package
from zarathustra.cli.running import read
from zarathustra.core.errors import Invalid, escape
from zarathustra.core.formatting.spreadsheets import is_unsafe_cell
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import WriteFile, reserve_file, write_file
from zarathustra.formats.preprocessing import Supervised, list_targets
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.inference.loading import fetch_predictor, load_predictor
from zarathustra.sdk.inference.predictor import Predictor
from zarathustra.sdk.inference.streaming import write_predictions
from zarathustra.sdk.network.config import Network

BLOCK_BYTES: Final = 1 << 20

force_option: Final = click.option("--force", is_flag=True, help="Overwrite the output file if it exists.")


@click.command()
@click.argument("project")
@click.argument("data", type=click.Path(exists=True, path_type=Path))
@click.option("--output", type=NEW_FILE, help="The CSV file to write. By default, standard output.")
@click.option("--keep", multiple=True, metavar="COLUMN", help="Copy a column, such as an id. Can be repeated.")
@champion_option
@force_option
@optional_network_option
def predict(
    network: Network | None,
    project: str,
    data: Path,
    output: Path | None,
    keep: tuple[str, ...],
    force: bool,
    champion: int | None = None,
) -> None:
    """Predict the target for each row of DATA with a project's champion.

    PROJECT is a project's id or a local project folder. DATA is a table, an image, a .txt file with a sentence on each
    line, or a folder of images or .txt files. For a competition on the owner's module, it is a .npz or .safetensors
    file. The result is CSV, with one row for each input row, in the same order.
    """
    # The rows are collected on disk, so that an error in the last one leaves no partial output.
    with _reserve_output_file(output, force) if output else nullcontext() as write, TemporaryFile() as collected:
        predictor = _open_model(network, project, champion)
        rows, warnings = write_predictions(predictor, data, collected, keep=keep)
        for warning in (*warnings, *_check_formulas(predictor)):
            _print_to_stderr("warning", warning)
        collected.seek(0)
        blocks = iter(partial(collected.read, BLOCK_BYTES), b"")
        if write:
            write(blocks)
            _print_to_stderr("wrote", f"{output}, {rows} rows")
        else:
            for block in blocks:  # as bytes, in which click changes no line ending or control code
                click.echo(block, nl=False)


def _check_formulas(predictor: Predictor) -> list[str]:
    """Return a warning if a name that the project's owner chose would run in a spreadsheet."""
    if not isinstance(setup := predictor.preprocessing, Supervised):
        return []
    unsafe = [name for name in (*list_targets(setup), *setup.target.classes) if is_unsafe_cell(name)]
    return [f"a spreadsheet would run {name[:60]!r} as a formula: import the result as text" for name in unsafe[:1]]


@click.command()
@click.argument("project")
@click.argument("output", type=PathType(path_type=Path))
@click.option("--hugging-face", is_flag=True, help="Write a folder with the weights or the adapter, and a model card.")
@champion_option
@force_option
@optional_network_option
def export(
    network: Network | None, project: str, output: Path, hugging_face: bool, force: bool, champion: int | None = None
) -> None:
    """Write a project's champion to OUTPUT, as ONNX or as a folder for Hugging Face.

    PROJECT is a project's id or, for ONNX, a local project folder. The ONNX file includes the preprocessing. A model of
    sentences takes token ids, so its tokenizer is written beside it: model.tokenizer.json for model.onnx.
    """
    if hugging_face:
        _export_for_hub(network, project, output, force, champion)
    else:
        _export_onnx(network, project, output, force, champion)


def _export_for_hub(network: Network | None, project: str, folder: Path, force: bool, champion: int | None) -> None:
    if not project.isdigit():
        raise click.BadParameter(
            "the score and the credits are on chain, so pass the project's id", param_hint="PROJECT"
        )
    if folder.is_file():
        raise click.BadParameter(f"{str(folder)!r} is a file, but --hugging-face writes a folder", param_hint="OUTPUT")
    if not force and any(folder.glob("[!.]*")):  # a new clone of a repository has only hidden files
        raise Invalid(
            Reason.FILE_EXISTS, "the folder is not empty; add --force to overwrite its model and card", path=folder
        )
    project_id = ProjectId(ID.convert(project, None, None))
    files, description = read(_require_network(network), lambda reader: fetch_hub_files(reader, project_id, champion))
    _print_to_stderr("model", description)
    for name, content in files.items():
        write_file(folder / name, content)
        _print_to_stderr("wrote", str(folder / name))


def _export_onnx(network: Network | None, project: str, output: Path, force: bool, champion: int | None) -> None:
    if output.is_dir():
        raise click.BadParameter(
            f"{str(output)!r} is a directory: name a file, or add --hugging-face", param_hint="OUTPUT"
        )
    require_package("onnx")
    with _reserve_output_file(output, force) as write:
        predictor = _open_model(network, project, champion)
        content, beside = predictor.to_onnx(), output.with_suffix(".tokenizer.json")
        if tokenizer := predictor.tokenizer:
            with _reserve_output_file(beside, force) as write_tokenizer:
                write_tokenizer(tokenizer)
        write(content)
    if not isinstance(predictor.preprocessing, Supervised):
        _print_to_stderr("wrote", f"{output}, the model only, without preprocessing")
        return
    inputs, targets = "token ids" if tokenizer else "raw inputs", ", ".join(list_targets(predictor.preprocessing))
    _print_to_stderr("wrote", f"{output}, which takes {inputs} and predicts {targets}")
    if tokenizer:
        _print_to_stderr("wrote", f"{beside}, which turns sentences into those ids, padded and truncated")


def _reserve_output_file(path: Path, force: bool) -> AbstractContextManager[WriteFile]:
    if path.exists() and not force:
        raise Invalid(Reason.FILE_EXISTS, "the output file exists; add --force to overwrite it", path=path)
    return reserve_file(path, is_overwriting=force)


def _open_model(network: Network | None, project: str, champion: int | None) -> Predictor:
    """Load the model of a project, given by its id or its local folder, and print the model's description.

    An argument of only digits is always read as a project id. To pass a folder named 7, write ./7.
    """
    if not project.isdigit():
        if not Path(project).is_dir():
            raise click.BadParameter(f"{project!r} is neither a project id nor a folder", param_hint="PROJECT")
        if champion is not None:
            raise click.UsageError("a folder holds only one model, so --champion needs the project's id")
        predictor = load_predictor(Path(project))
    else:
        project_id = ProjectId(ID.convert(project, None, None))
        predictor = read(_require_network(network), lambda reader: fetch_predictor(reader, project_id, champion))
    _print_to_stderr("model", predictor.description)
    return predictor


def _require_network(network: Network | None) -> Network:
    if network is None:
        raise click.UsageError("a project id needs a network: pass --network, or run `zarathustra config init`")
    return network


def _print_to_stderr(label: str, text: str) -> None:
    """Print to standard error, so that standard output holds nothing but CSV."""
    click.echo(escape(f"{label:<8} {text}"), err=True)
