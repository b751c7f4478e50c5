"""The functions that create a competition's folder."""

import time
from collections.abc import Callable, Mapping, Sequence
from importlib.util import find_spec
from os import PathLike
from pathlib import Path
from typing import Any

from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.authoring.competitions.network_defaults import adapt_options
from zarathustra.authoring.module_competitions.options import (
    ModuleOptions,
    list_class_names,
    list_labels,
    parse_module_accept,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import parse_accept
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import DataLink
from zarathustra.sdk.api.account import Zarathustra
from zarathustra.sdk.api.connection import run_sync
from zarathustra.sdk.api.default_network import find_network
from zarathustra.sdk.api.python_callers import reporting
from zarathustra.sdk.competitions.deadlines import Deadline, parse_deadline
from zarathustra.starter_kit.install_source import build_install_hint
from zarathustra.starter_kit.prize import FULL_GAIN, GUARANTEED


@reporting("creating the competition")
def create_competition(  # noqa: PLR0913  (the options of `project init`)
    folder: str | PathLike[str],
    data: Any,
    *,
    deadline: Deadline,
    target: str | Sequence[str] | None = None,
    prize: str | None = None,
    guaranteed: float = GUARANTEED,
    full_gain: float = FULL_GAIN,
    licence: str | None = None,
    holdout: float = 0.3,
    metric: str | None = None,
    positive_class: str | int | None = None,
    weight: str | None = None,
    group: str | None = None,
    time_column: str | None = None,
    drop: Sequence[str] = (),
    classes: bool = False,
    baseline: str = "best",
    model: Any = None,
    fixed_architecture: bool = False,
    decimal: str | None = None,
    tokenizer: str | PathLike[str] | None = None,
    network: Zarathustra | None = None,
    solution: Any = None,
    id_column: str | Sequence[str] = "id",
    links: Mapping[str, str] | None = None,
    image_size: int | None = None,
    invited: bool = False,
    entries: int = 1,
    predictions: bool = False,
    keep: Sequence[str] = (),
    accept: Sequence[str] = (),
) -> Draft:
    """Split your data, train a baseline, and write a competition into a folder, as `project init --holdout` does.

    The hidden test set is written next to the folder. Keep it secret and back it up. So is the split table, in which
    you can correct errors without moving a row. You can edit the prize in the folder's `terms.toml` before you publish.
    Training the baseline needs the extra `data`.

    For better weights of your own torch module, use `create_module_competition`.

    Args:
        folder: A new or empty folder.
        data: A pandas, Polars or Arrow table, a mapping of columns, or a path. The path is a table in any supported
            format, a text file, or a folder with a subfolder of images or .txt files for each class.
        deadline: When entries close: a `datetime`, `date` or `timedelta`, or a string such as "2027-02-01" or "30d".
            A time without a time zone is in UTC.
        target: The column to predict, or a list of numeric columns, whose scores are averaged. A table needs it.
        prize: An amount with its unit, such as "2 ETH" or "5000 USDC". The best entry that beats the baseline wins,
            if it does so by a margin against luck. Without `prize` and `invited`, only a statistically proven gain is
            paid, with up to 2 ETH.
        guaranteed: The share of the prize that any winner gets. It is 0 if the margin is too large for the contracts.
        full_gain: The gain that wins the whole prize, as a share of the baseline's distance from a perfect score.
        licence: The licence of the winning model. By default Apache-2.0.
        holdout: The share of rows to hide.
        metric: For numbers, "rmse", "mse", "mae", "r2", "rmsle", "mape", "smape", "pearson" or "spearman". For classes,
            "accuracy", "balanced-accuracy", "log-loss", "auc", "average-precision", "f1" (macro F1), "micro-f1",
            "binary-f1", "matthews", "quadratic-kappa", or "map@2" to "map@25". By default it is RMSE for numbers,
            and log loss for classes. Without a `prize`, balanced classes get accuracy, and two unbalanced ones AUC.
            Tags also take "subset-accuracy" and "mean-accuracy".
        positive_class: The class that "binary-f1" and "average-precision" are about. By default 1, true or yes.
        weight: The column with each row's weight in the score. It is not an input.
        group: Hide whole groups by this column, such as all rows of a customer. With a `solution`, the leaderboard
            gets whole groups.
        time_column: Hide the latest rows by this column. With a `solution`, the leaderboard gets the earliest.
        drop: Columns to leave out.
        classes: Treat a numeric target as class labels.
        baseline: "best" for the best model that is tried, or "linear".
        model: Your own fitted model, or its file, as the baseline. It must not have seen the hidden rows, so with
            a prize, `data` needs the column `zarathustra_split`, as in the split table of an earlier call.
        fixed_architecture: Let entrants train only the weights of one small network.
        decimal: The decimal mark, "." or ",", if a CSV file is ambiguous.
        tokenizer: The path of a `tokenizer.json`, or a model's name on Hugging Face. By default, a tokenizer is trained
            for sentences, and each byte of a text file is a token.
        network: The network that the project must suit. By default that of the profile in use, if there is one.
        solution: A table of the test rows' ids and hidden labels, or its path. Entries are then files of predictions,
            `data` is a folder that is published as it is, and `model` is a table of your own predictions.
        id_column: The column of ids for prediction files, or several columns that identify a row together.
        links: With a `solution`, the SHA-256 hashes of large data files that you host elsewhere, by URL.
        image_size: The side in pixels to which a folder's images are resized. By default it is the largest from 64 to
            128 at which the test set fits.
        invited: Admit only entrants with a join code. Without a `prize`, this makes a class, which is only ranked.
        entries: How many entries count for each invited account: 1 or 2.
        predictions: Let entrants submit files of predictions instead of models. The table is published with all its
            columns, as a training file and a test file without the target.
        keep: Columns that stay although they give the target away, because they will be known when you predict.
        accept: The ids of the rules whose findings you accept, such as "weak-baseline". The folder remembers them.

    Returns:
        The validation scores, what the prize is likely to buy, and any warnings.

    Raises:
        Invalid: The folder is not empty, the data is unreadable or too small, a column gives the target away, or the
            options conflict.

    Example:
        rows = pandas.read_csv("diamonds.csv")
        print(zarathustra.create_competition("diamonds", rows, target="price", deadline="30d", prize="2 ETH"))
    """
    targets = _list_names(target)
    options = Options(
        deadline=parse_deadline(deadline, now=time.time()),
        prize=prize,
        guaranteed=guaranteed,
        full_gain=full_gain,
        licence=licence,
        holdout=holdout,
        target=targets[0] if targets else None,
        other_targets=targets[1:],
        weight=weight,
        group=group,
        time=time_column,
        metric=metric,
        positive_class=None if positive_class is None else str(positive_class),
        baseline=baseline,
        model=Path(model) if isinstance(model, str) else model,
        is_fixed=fixed_architecture,
        has_classes=bool(classes),
        dropped=_list_names(drop),
        kept=_list_names(keep),
        decimal=decimal,
        solution=Path(solution) if isinstance(solution, str | PathLike) else solution,
        id_column=id_column,
        links=_list_links(links),
        tokenizer=_locate_tokenizer(tokenizer),
        image_size=image_size,
        is_invited=invited,
        entries=entries,
        is_predictions=predictions,
        accepted=parse_accept(accept),
    )
    settings, connect = find_network(network)
    if find_spec("sklearn") is None:
        raise Invalid(Reason.BAD_SETTING, f"scikit-learn is not installed: {build_install_hint('data')}")
    from zarathustra.authoring.competitions.creation import init_competition  # needs the extra `data`

    source = Path(data) if isinstance(data, str | PathLike) else data
    return init_competition(Path(folder), source, run_sync(adapt_options(options, settings, connect)))


@reporting("creating the competition")
def create_module_competition(  # noqa: PLR0913  (the options of `project init --module --test`)
    folder: str | PathLike[str],
    data: Any,
    *,
    module: Any,
    test: Any,
    deadline: Deadline,
    validation: Any = None,
    metric: str | None = None,
    labels: Sequence[int | str] | None = None,
    positive_class: str | int | None = None,
    ignore_index: int | None = None,
    loss: Callable[..., Any] | None = None,
    higher_is_better: bool | None = None,
    best: float | None = None,
    call: Callable[..., Any] | str | None = None,
    collate: Callable[..., Any] | None = None,
    target: str | Sequence[str] | None = None,
    weight: str | None = None,
    group: str | None = None,
    drop: Sequence[str] = (),
    ordered: bool | None = None,
    prize: str | None = None,
    guaranteed: float = GUARANTEED,
    full_gain: float = FULL_GAIN,
    proven: bool | None = None,
    invited: bool = False,
    entries: int = 1,
    description: str | None = None,
    licence: str | None = None,
    classes: Sequence[str] = (),
    tokenizer: str | PathLike[str] | None = None,
    links: Mapping[str, str] | None = None,
    hosted_at: str | None = None,
    rank: int | None = None,
    after: int | None = None,
    accept: Sequence[str] = (),
    force: bool = False,
    network: Zarathustra | None = None,
) -> Draft:
    """Write a competition for better weights of your torch module, as `project init --module --test` does.

    Your module is the baseline, and nothing is trained. The hidden test set is written next to the folder. Keep it
    secret and back it up. You can edit the prize in the folder's `terms.toml` before you publish. This function needs
    the extra `torch`.

    For a competition on chats, `module` is a language model's name on Hugging Face, its folder, or a peft model. The
    rows are then TRL's, in a JSON Lines or Parquet file, a list or a `datasets.Dataset`. Entries are LoRA adapters, and
    the lowest loss on the assistant's turns wins. That also needs transformers and peft.

    Args:
        folder: A new or empty folder.
        data: The training rows: a DataLoader, a torch or Hugging Face Dataset, a DataFrame, a dict of arrays, or an
            .npz or .safetensors file.
        module: The trained `torch.nn.Module` to beat. It gets every numeric column except `target`, `weight`, `group`
            and `drop`, and needs a `metric` or a `loss`. The source of its class becomes public.
        test: The rows to hide, in the form of `data`. They must be unpublished, and new to the module. Their order
            matters, because the leaderboard takes the first ones.
        deadline: When entries close: a `datetime`, `date` or `timedelta`, or a string such as "2027-02-01" or "30d".
            A time without a time zone is in UTC.
        validation: Public rows that are new to the module, on which entrants compare their models with it.
        metric: One of the metrics of `create_competition`, such as "log-loss", "accuracy", "f1", "auc" or "rmse". A
            label for each token or pixel takes "accuracy", "log-loss", "f1", "binary-f1", "miou" and "entity-f1".
        labels: The classes or tags over which `metric` is averaged, by number or name, as in scikit-learn. By default,
            those for which the hidden rows define the metric.
        positive_class: The class that "binary-f1" and "average-precision" are about. By default 1.
        ignore_index: A token's, pixel's or tag's label that `metric` skips besides NaN and -100, such as 255.
        loss: A torch function `loss(outputs, *targets)` that returns one number for each row. Its mean decides, and
            `metric` is then only its name. Such a competition has no live leaderboard.
        higher_is_better: Whether `loss` returns scores instead of losses. A `loss` needs this, or `best`, which
            implies it.
        best: The value of `loss` for a perfect model. By default 0, for losses that are not negative.
        call: What to compute instead of `forward`: a method's name, or a torch function `call(module, *inputs)`.
        collate: A function that turns a list of rows into a padded batch, such as Trainer's `data_collator`. By default
            a DataLoader's `collate_fn`. Every row is padded to the longest of all.
        target: The column to predict. By default the one named "labels", "label", "target" or "y". A `loss` can take a
            list of columns.
        weight: The column with each row's weight in the score. It is not an input.
        group: The column that marks related test rows, such as one patient's images. Whole groups are shuffled, and the
            leaderboard gets whole groups.
        drop: Columns to leave out.
        ordered: True declares that the test rows are in time order, oldest first, and False shuffles them. By default
            they keep their order, unless they are sorted by their class. You must state it if they may be a time
            series that cannot keep its order.
        prize: An amount with its unit, such as "5000 USDC". By default 2 ETH, or with `invited` none.
        guaranteed: The share of the prize that any winner gets.
        full_gain: The gain that wins the whole prize, as a share of your module's distance from a perfect score.
        proven: Whether only a statistically proven gain wins, as it does by default. Otherwise, luck can win.
        invited: Admit only entrants with a join code. Without a `prize`, this makes a class, which is only ranked.
        entries: How many entries count for each invited account: 1 or 2.
        description: The text on the competition's page.
        licence: The licence of the winning model. By default Apache-2.0.
        classes: The names of the classes in their order. By default those of the data set or of `config.id2label`.
        tokenizer: The name of your tokenizer on Hugging Face, which entrants are told.
        links: The SHA-256 hashes of large data files that you host elsewhere, by URL.
        hosted_at: The URL of a folder at which you will host training rows beyond 64 MiB. Their files are written to
            `FOLDER.training`; upload them before you publish. Only a sample and their hashes are published.
        rank: With chats, the highest rank that an entry's LoRA adapter may have. By default 16.
        after: The number of a finished competition. Its winner is loaded into `module`, its settings are the
            defaults, and its rows are kept out of the test set.
        accept: The ids of the rules whose findings you accept, such as "weak-baseline". The folder remembers them.
        force: With `after`, accept "changed-module" and "uncompared-round".
        network: The network that the project must suit. By default that of the profile in use, if there is one.

    Returns:
        Your module's score, the smallest gain that can win, and any warnings.

    Raises:
        Invalid: The folder is not empty, the data is unreadable or too small, the options conflict, or operators could
            not reproduce your module's score.

    Example:
        zarathustra.create_module_competition("digits", train, module=cnn, test=test, metric="log-loss", deadline="30d")
    """
    from zarathustra.authoring.module_competitions.creation import write_module_competition  # needs torch

    module_options = ModuleOptions(
        module=module,
        test=test,
        validation=validation,
        loss=loss,
        call=call,
        collate=collate,
        name=None if loss is None else metric,
        higher_is_better=higher_is_better,
        best=best,
        classes=list_class_names(classes),
        proven=proven,
        description=description,
        after=after,
        ignore_index=ignore_index,
        ordered=ordered,
        hosted_at=hosted_at,
        rank=rank,
        labels=list_labels(labels),
    )
    targets = _list_names(target)
    options = Options(
        deadline=parse_deadline(deadline, now=time.time()),
        prize=prize,
        guaranteed=guaranteed,
        full_gain=full_gain,
        licence=licence,
        target=targets[0] if targets else None,
        other_targets=targets[1:],
        weight=weight,
        group=group,
        metric=metric if loss is None else None,
        has_module=True,
        accepted=parse_module_accept(accept, force=force, after=after),
        positive_class=None if positive_class is None else str(positive_class),
        dropped=_list_names(drop),
        links=_list_links(links),
        tokenizer=_locate_tokenizer(tokenizer),
        is_invited=invited,
        entries=entries,
    )
    return run_sync(write_module_competition(Path(folder), data, module_options, options, *find_network(network)))


def _list_names(names: str | Sequence[str] | None) -> tuple[str, ...]:
    if names is None:
        return ()
    return (names,) if isinstance(names, str) else tuple(names)


def _list_links(links: Mapping[str, str] | None) -> list[DataLink]:
    return [DataLink(url, digest.lower()) for url, digest in (links or {}).items()]


def _locate_tokenizer(tokenizer: Any) -> Path | None:
    """Return a tokenizer's path or name. One that transformers has loaded knows its own."""
    return None if tokenizer is None else Path(getattr(tokenizer, "name_or_path", tokenizer))
