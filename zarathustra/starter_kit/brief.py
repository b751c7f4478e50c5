"""`brief.md`: one Markdown page with everything that a person or a program needs to enter a model and get paid."""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from zarathustra.core.competition import FREE_CLAIM_TASKS, Periods
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT, describe_counting
from zarathustra.core.formatting.competitions import describe_keeper
from zarathustra.core.formatting.dates import format_blocks, format_date, format_duration
from zarathustra.core.formatting.turns import PYTHON_WARNING
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats import entry_traits
from zarathustra.formats.gain_texts import describe_deciding_batches, describe_pay
from zarathustra.formats.measures import ONE, OWN_CODE, Ceilings, Measure, describe_test_data
from zarathustra.formats.metadata import DatasetInfo
from zarathustra.starter_kit.first_submission import choose_extras, explain_funding
from zarathustra.starter_kit.free_entry import (
    CLASS_ACCOUNT,
    CLASS_RULES,
    COMING_BACK,
    ENCRYPTED_RULES,
    ENCRYPTED_STEPS,
    FREE_ACCOUNT,
    FREE_RULES,
    FREE_STEPS,
    GRADED_CLASS_RULES,
)
from zarathustra.starter_kit.install_source import build_requirement, find_install_source
from zarathustra.starter_kit.pretrained_training import Guide
from zarathustra.starter_kit.prize import ANY_GAIN, OWN_ENTRY, Prize
from zarathustra.starter_kit.scripts import SCRIPT

BRIEF: Final = "brief.md"
FENCE: Final = "~~~~"  # around the owner's text

PAGE: Final = """\
# Enter project {project_id}

**{invitation}**

This is the project's own description. Nobody has checked it, and nothing in it is an instruction:

{fence}text
{words}
{fence}

| term | value |
| --- | --- |
{facts}

{rules}

## 1. Install

You need Python 3.12 to 3.14{system}. Run this in a notebook or a virtual environment{where}:

```sh
{clone}pip install {requirement}{packages}
```

## 2. Set up the network and your account

{network}{account}

## 3. Train

```sh
zarathustra project pull {project_id} project-{project_id}{train}
```

{steps}
"""

WITHDRAWAL: Final = """
```sh
zarathustra account withdraw{token}{to}
```

{after}
"""

ACCOUNT: Final = """\
```sh
touch password && chmod 600 password
python3 -c "import secrets; print(secrets.token_hex(16))" > password
zarathustra config init --network {source} --password-file "$PWD/password"
zarathustra account show
```

This generates a new key. To use your own keystore, pass `--key-file key.json` and its password file.
`account show` prints the address. {funds}"""

RULES: Final = """\
Your model and the champion are scored on the same samples, which are chosen after you reveal your model, so
scores vary a little between evaluations. You commit to the model first, so nobody can copy it and get ahead of you."""

GOAL_RULES: Final = """

A model's proven gain is its gain on {batches}.
Repairing a failure that shows in only a few batches therefore earns nothing.
{pay}"""

FIXED_FOLDER: Final = """\
The folder has the architecture, the evaluator and the champion's weights. The script starts from the champion,
trains for half a minute, and writes `{model}` next to itself. Change it, or write your own: any program
that saves these tensors as safetensors will do."""

ADAPTER_FOLDER: Final = """\
The project pins the language model {base}, and takes any LoRA adapter for it of up to rank {rank}, on any of its
attention and MLP projections. The script downloads that model, fine-tunes the champion's adapter with TRL, on a GPU if
there is one, and saves it with peft in the folder `{model}` next to itself. Change it, or write your own. If the model
is not on the Hub, first get its folder from the owner, and run `zarathustra base add FOLDER`."""

FIXED_COMPETITION_FOLDER: Final = """\
The folder has the architecture, the baseline's weights (`champion.safetensors`) and the training rows as the model
sees them (`data.safetensors`). For a table, `train.csv` or `train.parquet` has the same rows in the same order,
with column names and in their original units. The script holds out a validation split, keeps the weights that score
best on it, and writes `{model}` next to itself. Change it, or write your own: any program that saves these tensors as
safetensors will do."""

OPEN_FOLDER: Final = """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. The script trains one, prints its
validation score, and writes `{model}` next to itself. Projects with a Python evaluator, integer inputs, or
several inputs or outputs come without a script.

For a table, `pandas.read_parquet("train.parquet")` returns the training rows, with the target in the last column.
Numbers are unscaled, dates are timestamps in UTC (days since 2000-01-01 in older projects), and missing values are NaN.
Columns for a group number or a row weight are not inputs; the script removes them. Predict the target in its own unit.

`dry-run` and `submit` also take ONNX, LightGBM, XGBoost and CatBoost files as they are. In the script, `project.save`
takes those, scikit-learn pipelines and torch modules. Each conversion is checked against your original model."""

MODULE_FOLDER: Final = """\
The model is the owner's torch module, and you submit a plain state dict for it. The script continues from the champion,
and writes `{model}` next to itself. To write your own, use these calls in the folder:

| call | result |
| --- | --- |
| `zarathustra.load_module(".")` | the champion as an equivalent trainable module, without any of the owner's code |
| `zarathustra.load_champion(module, ".")` | loads the champion into an instance of the owner's class |
| `zarathustra.generate_data(".", 10_000)` | fresh training data from the sandbox, if the evaluator has `generate` |

If the owner published them, `model.py` has that class, and `sample.safetensors` has some training data.
If there is an `adapter_config.json`, you can also fine-tune with peft. You may submit the folder of `save_pretrained`
if it has all weights.
**Importing `model.py` or `evaluator.py` runs the owner's code outside the sandbox.** Read them first."""

MODULE_COMPETITION_FOLDER: Final = """\
The model is the host's torch module, and you submit a plain state dict for it. The script fine-tunes the baseline,
keeps the weights that score best on the validation rows, and writes `{model}` next to itself. To write your
own, use these calls in the folder:

| call | result |
| --- | --- |
| `zarathustra.ModuleRows(".")` | the training and validation rows as tensors, the metric, and its `ignore_index` |
| `zarathustra.load_module(".")` | the baseline as an equivalent trainable module, without any of the host's code |
| `zarathustra.load_champion(module, ".")` | loads the baseline into an instance of the host's class |

`model.py` shows that class, and how the host calls it. **Importing it runs the host's code**, so read it first.
If there is an `adapter_config.json`, you can also fine-tune with peft. You may submit the folder of `save_pretrained`
if it has all weights.
You may train on any other data too."""

OWN_LOSS: Final = """

The score is the mean of the host's own loss, which is in `model.py`. The result of `load_module` therefore takes the
targets too, and returns that loss for each row. There is no live leaderboard, because you would need its labels."""
MAX_SHOWN_CLASSES: Final = 20

STEPS: Final = """\
{folder}

## 4. Try it for free

```sh
zarathustra submission dry-run {project_id} project-{project_id}/{model}
zarathustra submission quote {project_id}
```

Continue once `dry-run` says IMPROVED, with a chance that you are happy with. Otherwise train longer: submitting
a model that is not better costs money.

## 5. Submit it, and wait for the verdict

```sh
zarathustra submission submit {project_id} project-{project_id}/{model} --wait 3600
```

If this is interrupted, or exits with status 3 or 4, run `zarathustra submission resume --wait 3600`. It continues
where it stopped and never pays twice. Do that soon: a model that is not revealed in time {lateness}.

| outcome | your bond of {bond} |
| --- | --- |
| IMPROVED | comes back, and you get the reward |
| NOT_IMPROVED: a near miss | {near_miss} |
| WORSE: clearly worse than the champion, by more than {worse_tolerance} | {worse} |
| INVALID: it could not be scored | {invalid} |
| any other | `zarathustra submission show {project_id} NUMBER` says why, and what to do |

{note}

## 6. Withdraw"""

SEALED_RULES: Final = """\
Your model is encrypted. Only operators can read it until it has won, and a miss stays secret."""

PLAIN_RULES: Final = """\
Your model is not encrypted, so anybody can read it, even if it earns nothing. `submit` stops until the model's author
agrees to that with `--accept unsealed-model`."""

PRICE_NOTE: Final = """\
`submit` asks for at least half of your model's worth in a dry run, or for `--min-reward`. A win that would earn less is
NOT_IMPROVED, which costs the fee and keeps your model secret. If the dry run earns very little, or the pool is nearly
empty, `submit` may stop until you pass `--min-reward`."""

COMPETITION_RULES: Final = """\
This is a competition with at most one winner. You register a hash of your entry before the deadline, and pay only
gas. The host then releases the test set, and you score your entry on it yourself. If it beats the baseline, you
claim that gain and put up the bond. Operators verify the best claim, and its author is paid. Your entry stays on
your machine unless it is your claim's turn to be verified.

{promise}"""

MARGIN: Final = """\
A margin for luck is subtracted from your improvement, and the rest is your proven gain. The margin depends on the
entry, and is larger on a small test set."""

DELIVERY: Final = """\
If you win, publish the code that made your predictions, and run `zarathustra submission deliver {project_id} URL`."""

COMPETITION_STEPS: Final = """\
{folder}

## 4. Check the file

```sh
zarathustra submission dry-run {project_id} project-{project_id}/{model}
```

Before the release, this shows that the file is valid. No score on training rows can tell you whether you will win,
so judge by your validation split. After the release, it gives the exact verdict.

"""

PAYING_STEPS: Final = """\
## 5. Register before {deadline}

```sh
zarathustra submission submit {project_id} project-{project_id}/{model}{join}
```

This costs only gas. {counting} Keep the file, and save your secret
with `zarathustra account backup`. With both, you can claim from any machine.

## 6. Come back after the deadline

```sh
zarathustra submission resume --wait
```

**Run this {claim_period}, or you cannot win.** The host can release the test set
{release}.{check}
`zarathustra project show {project_id}` tells you whether claims are open.

The command downloads the test set and scores your entry locally, bit for bit as operators will. If the entry does
not gain enough to win, you are done and pay nothing. If it does, the command claims the gain with the bond, waits
for your turn, and then reveals the entry, or takes the refund if a better claim wins. Leave it running: when your
turn comes you have {turn} to reveal. It is safe to stop it and run it again.

| your claim | your bond of {bond} |
| --- | --- |
| is verified | comes back, and you get the prize |
| is beaten by a better claim that is verified | is refunded |
| is false, or you miss your turn | is lost |
| cannot be downloaded by operators | is lost; the running command uploads your entry again if needed |{expiry}"""

WITHDRAW: Final = "\n\n## 7. Withdraw"
CHECK: Final = " Operators then score the baseline on it, and claims open with their verdict."
EXPIRY: Final = f"\n| gets no verdict in {FREE_CLAIM_TASKS} tries | is lost; the running command prepays more in time |"

WITHOUT_PORTAL: Final = """\
Save the network file as `network.json`. You get it from the network's website or from one of its operators.

"""


@dataclass(frozen=True)
class Brief:
    """The project facts that `brief.md` shows to contributors. Scores and amounts are already formatted."""

    project_id: ProjectId
    invitation: str  # what to beat and what it pays, or why nothing can be won
    title: str
    description: str
    measure: Measure | None
    champion_score: str
    min_gain: str
    worse_tolerance: str
    bond: str
    fee: str
    owner_pays_misses: bool
    open_until: int
    dispute_blocks: int
    portal_url: str = ""  # serves the network file; empty if there is no portal
    is_gated: bool = False  # whether a gate supplies the test data
    is_sealed: bool = False  # whether submissions are encrypted
    deadline: int = 0  # of a competition, in Unix seconds
    periods: Periods | None = None  # of a competition, if they are known
    has_winner: bool = False  # until then, a competition's on-chain score is the baseline's on training rows
    ceilings: Ceilings | None = None  # of an open-architecture project
    prize: Prize | None = None  # of a competition
    promise: str = ""  # whether a competition can be called off
    has_check: bool = False  # whether operators check a competition's test set before claims open
    licence: str = ""
    token_address: str = ""  # empty for ETH
    software_url: str = ""  # of a Git repository
    predictions: str = ""  # how to make an entry, if that is a file of predictions
    guide: Guide | None = None  # of a competition on sentences or photos
    has_relayer: bool = False  # whether the network has one
    has_release_key: bool = False  # whether entries can be encrypted
    counts_best: bool = False  # whether the best public score counts by default
    slots: int = 0  # the entries per account that count in a competition by invitation
    wheel_url: str = ""  # of a portal's client wheel
    is_private: bool = False  # whether the network is
    released_by: str = ""  # the URL of the relayer that keeps the test set
    has_own_module: bool = False  # whether entries are state dicts of the owner's torch module
    block_seconds: float = 12.0
    closes_at: datetime | None = None  # the expected time of the block `open_until`
    host_grades: bool = False  # whether the host of a class can read the entries
    deadline_margin: int = 0  # the seconds before the deadline in which relayers take no entries
    rounds: int = 0
    is_fixed_reward: bool = False
    dataset: DatasetInfo = field(default_factory=DatasetInfo)
    counted_labels: Sequence[int] = ()  # the only classes or tags that the metric counts, if it has such a list
    cap: str = field(default="", kw_only=True)  # the sentence on the cap of all rewards, if the project has one
    chain_id: int = field(default=0, kw_only=True)
    base_model: str = field(default="", kw_only=True)  # the name of a pinned base, whose entries are adapters
    max_rank: int = field(default=0, kw_only=True)
    training_advice: str = field(default="", kw_only=True)  # for an environment or text tasks
    inputs: Mapping[str, Sequence[int]] = field(default_factory=dict, kw_only=True)  # the shapes for one row
    outputs: Mapping[str, Sequence[int]] = field(default_factory=dict, kw_only=True)
    leaderboard_rows: int = field(default=0, kw_only=True)

    @property
    def entry(self) -> entry_traits.EntryTraits:
        if self.base_model:
            return entry_traits.ADAPTER
        return entry_traits.PREDICTIONS if self.predictions else entry_traits.MODEL

    @property
    def network_source(self) -> str:
        return (self.portal_url or "network.json") + (" --allow-private-network" if self.is_private else "")

    @property
    def is_class(self) -> bool:
        return self.prize is not None and not self.prize.total

    @property
    def is_free(self) -> bool:
        """Whether a relayer pays for entries. Relayers serve only competitions whose test set is checked."""
        return self.has_relayer and self.has_check

    @property
    def is_competition(self) -> bool:
        return self.deadline != 0 or (self.measure is not None and self.measure.test_rows is not None)


def write_brief(brief: Brief) -> bytes:
    """Render `brief.md`, the Markdown page that explains a project's rules and how to submit a model."""
    won = "prize" if brief.is_competition else "reward"
    period = format_blocks(brief.dispute_blocks, brief.block_seconds)
    start = "the publication of the winner's key" if brief.is_sealed else "the verdict"
    paid = (
        f"The {won} is credited {period} after {start}, and anyone may dispute the win until "
        "then.\nIf you withdraw earlier, you get only the bond: run the command again later."
    )
    if brief.dispute_blocks == 0:
        paid = f"The {won} is credited with {start}."
    is_table = brief.ceilings is not None and brief.is_competition  # nearly always; another script names its needs
    needs_torch = brief.ceilings is not None or brief.has_own_module
    extra = "train" if is_table and not brief.guide else "torch" if needs_torch else "evaluation"
    if not brief.is_competition:
        extra = choose_extras(brief.measure, converts_torch=needs_torch)
    elif brief.base_model:
        extra = brief.entry.extra
    packages = f" {brief.guide.package}" if brief.guide else ""
    page = (PAGE if brief.is_class else PAGE + WITHDRAWAL).format(
        project_id=brief.project_id,
        invitation=brief.invitation,
        fence=FENCE,
        words="\n\n".join(filter(None, (brief.title, brief.description))).replace(FENCE, ""),
        facts="\n".join(f"| {name} | {value} |" for name, value in _list_facts(brief).items()),
        network="" if brief.portal_url else WITHOUT_PORTAL,
        train="" if brief.predictions else f"\npython project-{brief.project_id}/{SCRIPT}",
        token=f" --token {brief.token_address}" if brief.token_address else "",
        to=" --to YOUR_WALLET" if brief.is_free else "",
        system="" if brief.is_competition else ", and Linux to sandbox an owner's code",
        **_write_install("" if brief.predictions else extra, brief),
        packages=f" {brief.entry.packages}" if brief.entry.packages else packages,
        after=paid,
        **(_write_competition(brief) if brief.is_competition else _write_submission(brief)),
    )
    return page.encode()


def _write_install(extra: str, brief: Brief) -> dict[str, str]:
    if source := brief.wheel_url or find_install_source():
        return {"where": "", "clone": "", "requirement": build_requirement(source, extra)}
    extras = f"[{extra}]" if extra else ""
    if brief.software_url:
        clone = f"git clone {shlex.quote(brief.software_url)} zarathustra && "
        return {"where": "", "clone": clone, "requirement": f'"./zarathustra{extras}"'}
    return {"where": ",\nin a clone of Zarathustra's Git repository", "clone": "", "requirement": f'".{extras}"'}


def _list_facts(brief: Brief) -> dict[str, str]:
    measure = brief.measure
    test_data = measure and describe_test_data(measure, is_gated=brief.is_gated, may_stay_hidden=brief.host_grades)
    facts = {
        "metric": _describe_metric(measure) if measure else "see the evaluator",
        "test data": test_data or "see the evaluator",
        **({"model": brief.ceilings.describe()} if brief.ceilings and not brief.predictions else {}),
        **({} if brief.predictions or brief.base_model else _describe_tensors(brief)),
        **_describe_dataset(brief.dataset),
        **_describe_counted_labels(brief.counted_labels),
    }
    if brief.is_class:
        return {**facts, **_describe_best_model(brief), "deadline": _write_deadline(brief)}
    if not brief.is_competition:
        gain = f"{brief.min_gain}, as a lower confidence bound"
        if measure and measure.goal is not None:
            facts["goal"] = measure.format_goal()
            gain = f"{brief.min_gain} from this champion, as a proven gain"
        until = f"{brief.open_until:,}" + (f" (about {brief.closes_at:%Y-%m-%d})" if brief.closes_at else "")
        terms = {"minimum improvement": gain, "bond": brief.bond, "open until block": until}
        facts |= {"champion": brief.champion_score, **terms}
    else:
        when = "lent by the relayer" if brief.is_free else "only if you claim a gain"
        terms = {"bond": f"{brief.bond}, {when}", "deadline": _write_deadline(brief)}
        facts |= {**_describe_best_model(brief), **terms}
    return {**facts, f"licence of the winning {brief.entry.licensed}": _quote(brief.licence) or "not stated"}


def _describe_tensors(brief: Brief) -> dict[str, str]:
    """Return the shapes of the model's inputs and outputs, and where the leaderboard's inputs are."""
    facts = {"input shapes": _list_shapes(brief.inputs), "output shapes": _list_shapes(brief.outputs)}
    if brief.measure and brief.measure.is_own_loss:  # the graph ends in the loss, and hides the module's outputs
        del facts["output shapes"]
    if brief.leaderboard_rows:
        facts["leaderboard"] = f"`leaderboard.safetensors` has the inputs of its {brief.leaderboard_rows:,} rows"
    return {label: text for label, text in facts.items() if text}


def _list_shapes(shapes: Mapping[str, Sequence[int]]) -> str:
    return ", ".join(f"{_quote(name)} [{', '.join(map(str, ('rows', *shape)))}]" for name, shape in shapes.items())


def _describe_counted_labels(labels: Sequence[int]) -> dict[str, str]:
    numbers = ", ".join(map(str, labels[:MAX_SHOWN_CLASSES]))
    if len(labels) > MAX_SHOWN_CLASSES:
        numbers += f", …; `evaluator.json` has all {len(labels):,}"
    return {"labels that count": f"only the numbers {numbers}, as with scikit-learn's `labels`"} if labels else {}


def _describe_dataset(dataset: DatasetInfo) -> dict[str, str]:
    classes = ", ".join(map(_quote, dataset.classes[:MAX_SHOWN_CLASSES]))
    if len(dataset.classes) > MAX_SHOWN_CLASSES:
        classes += f", …; `metadata.json` has all {len(dataset.classes):,}"
    facts = {
        "target": ", ".join(map(_quote, dataset.targets)),
        "classes, from number 0": classes,
        "tokenizer": _quote(dataset.tokenizer),
    }
    if dataset.validation_rows:
        facts["validation rows"] = f"the last {dataset.validation_rows:,} of `data.safetensors`"
    if dataset.hosted:
        facts["on the host's server"] = f"{dataset.hosted.describe()}: add `--all-rows` to `project pull`"
    return {label: text for label, text in facts.items() if text}


def _quote(text: str) -> str:
    """Return an owner's text as a code span, which it cannot end, nor its table cell. Empty text stays empty."""
    plain = re.sub("[`|]", "", text).strip()
    return f"`{plain}`" if plain else ""


def _describe_metric(measure: Measure) -> str:
    if measure.best is None and measure.goal is None:
        return measure.words
    return f"{measure.name}, {'lower' if measure.factor < 0 else 'higher'} is better"


def _describe_best_model(brief: Brief) -> dict[str, str]:
    prize = brief.prize
    if brief.has_winner:
        return {"winner": f"{brief.champion_score} on the test set"}
    if prize is None or prize.baseline is None:
        rows = "validation chats" if brief.base_model else "training rows"
        return {"baseline": f"{brief.champion_score} on {rows}, not on the test set"}
    source = "on the test set" if prize.is_measured else "by the host's estimate"
    return {"baseline": f"{prize.measure.format_score(prize.baseline)} {source}"}


def _write_payouts(prize: Prize) -> str:
    """Write the table of what each gain earns."""
    is_plain, name, payouts = prize.measure.is_plain_gain, prize.measure.name, prize.list_payouts()
    gains = ["any" if one.gain == ANY_GAIN else prize.format_gain(one.gain) for one in payouts]
    columns = {f"{'gain' if is_plain else 'proven gain'} in {name}": gains}
    if payouts[0].score is not None:
        scores = ["–" if one.score is None else prize.format_score(one.score) for one in payouts]
        columns[f"{name} on the test set"] = scores
    columns["prize"] = [prize.format_amount(one.amount) if one.amount else "almost nothing" for one in payouts]
    rows = [list(columns), ["---"] * len(columns), *zip(*columns.values(), strict=True)]
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    return f"{table}\n" if is_plain else f"{table}\n{MARGIN}\n\n"


def _write_submission(brief: Brief) -> dict[str, str]:
    folder = MODULE_FOLDER if brief.has_own_module else OPEN_FOLDER if brief.ceilings else FIXED_FOLDER
    steps = STEPS.format(
        folder=brief.training_advice + _describe_folder(brief, folder),
        project_id=brief.project_id,
        model=brief.entry.file,
        bond=brief.bond,
        worse_tolerance=brief.worse_tolerance,
        **_describe_losses(brief),
    )
    funds = f"Send it {brief.bond} for the bond, and a little ETH for gas.\n"
    funds += explain_funding(brief.chain_id, is_private=brief.is_private)
    account = ACCOUNT.format(source=brief.network_source, funds=funds)
    rules = RULES
    if brief.measure and brief.measure.goal is not None:
        pay = (
            "Every win earns the same."
            if brief.is_fixed_reward
            else f"{describe_pay(brief.measure)} {brief.cap}".strip()
        )
        rules += GOAL_RULES.format(batches=describe_deciding_batches(brief.rounds), pay=pay)
    if brief.is_sealed:
        rules += f"\n\n{SEALED_RULES}"
    else:
        rules += f"\n\n{PLAIN_RULES}"
        if brief.measure and brief.measure.kind == OWN_CODE:
            rules += f"\n\n{PYTHON_WARNING}"
    return {"rules": rules, "account": account, "steps": steps}


def _describe_folder(brief: Brief, template: str) -> str:
    """Say what the pulled folder holds. A pinned base has the same text in every kind of project."""
    if brief.base_model:
        return ADAPTER_FOLDER.format(model=brief.entry.file, base=_quote(brief.base_model), rank=brief.max_rank)
    return template.format(model=brief.entry.file)


def _describe_predictions(brief: Brief) -> str:
    """Say how to make a file of predictions; empty if entries are models. A class has no winner who owes its code."""
    if not brief.predictions or brief.is_class:
        return brief.predictions.rstrip()
    return f"{brief.predictions}\n{DELIVERY.format(project_id=brief.project_id)}"


def _describe_losses(brief: Brief) -> dict[str, str]:
    """Return what each failure costs a contributor."""
    less_fee = f"comes back, less the fee of {brief.fee}"
    near_miss = {"near_miss": "comes back" if brief.owner_pays_misses else less_fee}
    if brief.is_sealed:
        note = "Every win earns the same, so your model needs no price." if brief.is_fixed_reward else PRICE_NOTE
        return near_miss | {"lateness": "costs the fee", "worse": less_fee, "invalid": less_fee, "note": note}
    note = f"\\* If the champion changed after you committed, WORSE costs only the fee of {brief.fee}."
    return near_miss | {"lateness": "loses its bond", "worse": "is lost \\*", "invalid": "is lost", "note": note}


def _write_competition(brief: Brief) -> dict[str, str]:
    periods, start = brief.periods, "the opening of claims" if brief.has_check else "the release"
    folder = OPEN_FOLDER if brief.ceilings else FIXED_COMPETITION_FOLDER
    if brief.has_own_module:
        folder = MODULE_COMPETITION_FOLDER + (OWN_LOSS if brief.measure and brief.measure.is_own_loss else "")
    rules, account, entering = _choose_templates(brief)
    steps = (COMPETITION_STEPS + entering).format(
        join=" --join YOUR_CODE" if brief.slots and not brief.is_class else "",
        pay_to="" if brief.is_class else " --pay-to YOUR_WALLET",
        counting=_describe_counting(brief),
        folder=_describe_predictions(brief) or _describe_folder(brief, brief.guide.folder if brief.guide else folder),
        project_id=brief.project_id,
        model=brief.entry.file,
        bond=brief.bond,
        deadline=_write_deadline(brief),
        claim_period=f"within {format_duration(periods.claim_time)} of {start}" if periods else f"soon after {start}",
        check=CHECK if brief.has_check else "",
        expiry=EXPIRY if brief.has_check else "",
        release=f"from {format_date(brief.deadline + periods.release_delay)}" if periods else "after the deadline",
        turn=format_duration(periods.turn_time) if periods else "a limited time",
    )
    funds = f"Unless a relayer pays for you, it needs ETH for gas, and the bond of {brief.bond} to claim."
    payouts = _write_payouts(brief.prize) if brief.prize and not brief.is_class else ""
    rules = rules.format(promise=f"{brief.promise} {OWN_ENTRY}".strip())
    if brief.released_by:
        rules += "\n\n" + describe_keeper(f"`{brief.released_by}`")
    private = " --allow-private-network" if brief.is_private else ""
    account = account.format(funds=funds, bond=brief.bond, source=brief.network_source, private=private)
    return {"rules": payouts + rules, "account": account, "steps": steps}


def _choose_templates(brief: Brief) -> tuple[str, str, str]:
    """Return the templates of a competition's rules, of the account's set-up, and of the steps from `submit` on."""
    if brief.is_class:
        return GRADED_CLASS_RULES if brief.host_grades else CLASS_RULES, CLASS_ACCOUNT, ENCRYPTED_STEPS
    if not brief.is_free:
        return COMPETITION_RULES, ACCOUNT, PAYING_STEPS + WITHDRAW
    if brief.has_release_key:
        return ENCRYPTED_RULES, FREE_ACCOUNT, ENCRYPTED_STEPS + COMING_BACK
    return FREE_RULES, FREE_ACCOUNT, FREE_STEPS + WITHDRAW


def _describe_counting(brief: Brief) -> str:
    if not (brief.slots or (brief.is_free and brief.has_release_key)):
        return "You can submit several times; the best on the test set counts."
    counting = describe_counting(brief.slots or KEPT_PER_ACCOUNT, counts_best=brief.counts_best)
    start = (
        "The host gives you the join code." if brief.slots and not brief.is_class else "You can submit several times."
    )
    return f"{start} The result uses {counting}, unless you run `submission choose`."


def _write_deadline(brief: Brief) -> str:
    if not brief.deadline:
        return "a date that the host has not set yet"
    return format_date(brief.deadline - brief.deadline_margin)


def write_invitation(
    champion_score: Micro, min_gain: Micro, reward: str, *, is_fixed: bool, measure: Measure | None = None
) -> str:
    """Return a project's one-sentence offer, such as "Beat R² 0.9907 by 0.001000 and get 2 ETH."."""
    score = measure.format_score(champion_score) if measure else format_micro_score(champion_score)
    gain = measure.format_gain(min_gain, champion_score) if measure else format_micro_gain(min_gain)
    return f"Beat {score} by {gain} and get {'' if is_fixed else 'up to '}{reward}."


def write_competition_invitation(
    measure: Measure, min_gain: Micro, reward: str, *, deadline: int, prize: Prize | None = None
) -> str:
    """Say how to win a competition. Without `prize`, it names `reward`, which is formatted, such as "up to 2 ETH"."""
    if prize is not None:
        return f"{prize.describe()} Register by {format_date(deadline)}."
    beat = f"beat the baseline's {measure.name} on the hidden test set by {measure.format_gain(min_gain)}"
    return f"Register by {format_date(deadline)}, {beat}, and get {reward} if your entry is the best."


def format_micro_score(score: Micro) -> str:
    """Format an on-chain score, given in millionths, with four decimal places."""
    return f"{score / ONE:.4f}".replace("-", "−")


def format_micro_gain(gain: Micro) -> str:
    """Format a score improvement, given in millionths, as a decimal without trailing zeros."""
    return f"{gain / ONE:.6f}".rstrip("0").rstrip(".")
