"""The owner's options that only a competition on a module has."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Accepted, Rule, parse_accept
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.sdk.projects.terms_templates import MAX_REWARD

# A host and a path, to which a file's name can be appended. The URL becomes public, so it cannot have a password.
FOLDER_URL: Final = re.compile(r"https?://[A-Za-z0-9\[][\w.:\[\]-]{0,260}(/[\w.~%!$&()*+,;=:@/-]{0,1500})?", re.ASCII)
BAD_FOLDER_URL: Final = (
    "`hosted_at` must be the public URL of a folder, such as https://huggingface.co/datasets/NAME/photos/resolve/main, "
    "without a password, a query or spaces. Sharing links, as at Dropbox or Google Drive, cannot work"
)
NO_TEST_ROWS: Final = (
    "pass `test`: rows that were never public, and on which your module was neither trained nor selected. If your data "
    "were split now, the module would know the hidden rows, and no honest entry could beat it"
)


@dataclass(frozen=True, kw_only=True)
class ModuleOptions:
    """Arguments of `create_module_competition`. `name` is that of the loss, and `source` is `model.py`.

    `inherits_metric` is set for a next round that takes its metric from the last one.
    """

    module: Any = None
    test: Any = None
    validation: Any = None
    loss: Callable[..., Any] | None = None
    call: Callable[..., Any] | str | None = None
    collate: Callable[..., Any] | None = None
    name: str | None = None
    higher_is_better: bool | None = None
    best: float | None = None
    classes: Sequence[str] | None = None
    labels: Sequence[int | str] | None = None
    ignore_index: int | None = None
    description: str | None = None
    proven: bool | None = None
    ordered: bool | None = None
    after: int | None = None
    source: str | None = None
    inherits_metric: bool = False
    hosted_at: str | None = None
    rank: int | None = None


def list_class_names(classes: Sequence[object]) -> list[str]:
    """Return the owner's class names. Raises Invalid unless they have an order."""
    if isinstance(classes, str | Mapping | Set | int):
        raise Invalid(Reason.BAD_SETTING, "`classes` must be a list of names, in the order of their numbers")
    return [str(name) for name in classes] if isinstance(classes, Iterable) else []


def list_labels(labels: object) -> tuple[int | str, ...] | None:
    """Return the numbers or names of the classes that count. They may come from a list, a range or an array."""
    if labels is None:
        return None
    items = labels.tolist() if hasattr(labels, "tolist") else labels
    if isinstance(items, Iterable) and not isinstance(items, str | bytes | Mapping):
        chosen = tuple(label.item() if hasattr(label, "item") else label for label in items)
        if chosen and all(type(label) in (int, str) for label in chosen):
            return chosen
    raise Invalid(Reason.BAD_SETTING, "`labels` must be a list of class numbers or names, such as [1] or ['tumour']")


def parse_module_accept(accept: str | Iterable[str] | None, *, force: bool, after: int | None) -> Accepted:
    """Return the rules that creation waives. Its `force` covers only those about an earlier round."""
    if force and after is None:
        raise Invalid(Reason.BAD_SETTING, "`force` (--force) is only for a next round")
    return parse_accept(accept) | ({Rule.CHANGED_MODULE, Rule.UNCOMPARED_ROUND} if force else set())


def settle_options(options: Options, module_options: ModuleOptions) -> Options:
    """Refuse options that contradict each other, and fill in the prize and its rule."""
    loss, collate, ignored = module_options.loss, module_options.collate, module_options.ignore_index
    ordered, url = module_options.ordered, module_options.hosted_at
    has_loss = loss is not None
    describes_loss = (module_options.higher_is_better, module_options.best) != (None, None)
    is_bad_index = ignored is not None and (type(ignored) is not int or abs(ignored) > MAX_BOUND)
    problems = {
        NO_TEST_ROWS: module_options.test is None,
        "`loss` must be a function of the outputs and targets": has_loss and not callable(loss),
        "`collate` must be a function of a list of rows": collate is not None and not callable(collate),
        "`higher_is_better` and `best` describe your own `loss`": describes_loss and not has_loss,
        "`positive_class` is for a built-in metric": has_loss and options.positive_class,
        "`labels` is for a built-in metric": has_loss and module_options.labels is not None,
        "`ignore_index` is for a built-in metric": has_loss and ignored is not None,
        "`ignore_index` must be an int within ±1,000,000": is_bad_index,
        "`ordered` is True or False": not isinstance(ordered, bool | None),
        "`ordered` and `group` cannot be combined, because whole groups are shuffled": ordered and options.group,
        BAD_FOLDER_URL: url is not None and not FOLDER_URL.fullmatch(str(url)),
        "`proven` needs a prize, because a class is only ranked": options.is_class and module_options.proven,
    }
    if found := [problem for problem, applies in problems.items() if applies]:
        raise Invalid(Reason.BAD_SETTING, "; ".join(found))
    if options.is_class:
        return options
    prize = format_ether(MAX_REWARD) if options.prize is None else options.prize
    return replace(options, prize=prize, is_proven=module_options.proven is not False)
