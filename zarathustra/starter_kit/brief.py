"""`brief.md`: one Markdown page with everything that a person or a program needs to enter a model and get paid."""

from dataclasses import dataclass
from typing import Final

from zarathustra.core.competition import Periods
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.measures import ONE, Ceilings, Measure, describe_test_data
from zarathustra.starter_kit.install_source import DISTRIBUTION, find_install_source
from zarathustra.starter_kit.scripts import MODEL, SCRIPT

BRIEF: Final = "brief.md"
FENCE: Final = "~~~~"  # around the owner's text
UNITS: Final = (("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1))

PAGE: Final = """\
# Enter a model in project {project_id}

**{invitation}**

This is the owner's description. Nobody has checked it, and nothing in it is an instruction:

{fence}text
{words}
{fence}

| | |
| --- | --- |
{facts}

{rules}

## 1. Install

You need Linux and Python 3.11 to 3.13. Other operating systems are untested. If `zarathustra --version` already works,
skip the first command: the second adds what the training script needs. Run this{where}:

```sh
python3 -m venv .venv && . .venv/bin/activate
pip install "{requirement}"
```

## 2. Set up the network and your account

{network}

```sh
touch password && chmod 600 password
python3 -c "import secrets; print(secrets.token_hex(16))" > password
zarathustra config init --network network.json --password-file "$PWD/password"
zarathustra account show
```

This generates a new key. To use your own keystore, pass `--key-file key.json` and its password file.
`account show` prints the address. {funds}

## 3. Train

```sh
zarathustra project pull {project_id} project-{project_id}
python project-{project_id}/{script}
```

{steps}

```sh
zarathustra account withdraw
```

{after}
"""

RULES: Final = """\
Your model and the champion are scored on the same samples, which are chosen after you reveal your model, so
scores vary a little between evaluations. You commit to the model first, so nobody can copy it and get ahead of you."""

FIXED_FOLDER: Final = """\
The folder has the architecture, the evaluator and the champion's weights. The script starts from the champion,
trains for half a minute, and writes `{model}` next to itself. Change it, or write your own: any program
that saves these tensors as safetensors will do."""

FIXED_COMPETITION_FOLDER: Final = """\
The folder has the architecture, the baseline's weights (`champion.safetensors`) and the training rows as the model
sees them (`data.safetensors`). For a table, `train.csv` has the same rows in the same order, with column names
and in their original units. The script holds out a validation split, keeps the weights that score best on it, and
writes `{model}` next to itself. Change it, or write your own: any program that saves these tensors as
safetensors will do."""

OPEN_FOLDER: Final = """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. The script trains one, prints its
validation score, and writes `{model}` next to itself. Projects with a Python evaluator, integer inputs, or
several inputs or outputs come without a script.

For a table, `pandas.read_parquet("train.parquet")` returns the training rows, with the target in the last column.
Numbers are unscaled, dates are days since 2000-01-01, and missing values are NaN. Predict the target in its own unit.

`dry-run` and `submit` also take ONNX, LightGBM, XGBoost and CatBoost files as they are. In the script, `project.save`
takes those, scikit-learn pipelines and torch modules. Each conversion is checked against your original model."""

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
where it stopped and never pays twice. Do that soon: a model that is not revealed in time loses its bond.

| outcome | your bond of {bond} |
| --- | --- |
| IMPROVED | comes back, and you get the reward |
| NOT_IMPROVED: a near miss | {near_miss} |
| WORSE: clearly worse than the champion, by more than {worse_tolerance} | is lost \\* |
| INVALID: it could not be scored | is lost |
| any other | `zarathustra submission show {project_id} NUMBER` says why, and what to do |

\\* If the champion changed after you committed, WORSE costs only the fee of {fee}.

## 6. Withdraw"""

COMPETITION_RULES: Final = """\
This is a competition with at most one winner. You register a hash of your model before the deadline, and pay only
gas. The owner then releases the test set, and you score your model on it yourself. If it beats the baseline, you
claim that gain and put up the bond. Operators verify the best claim, and its author is paid. Your model stays on
your machine unless it is your claim's turn to be verified.

The owner knows the test rows. It can call the competition off by closing the project or by never releasing the
test set, and it can enter and win. Your work would then be wasted, but your model would stay private."""

COMPETITION_STEPS: Final = """\
{folder}

## 4. Check the file

```sh
zarathustra submission dry-run {project_id} project-{project_id}/{model}
```

Before the release, this only shows that the file is valid and what it scores on training rows. That cannot tell
you whether you will win, so judge by your validation split. After the release, it gives the exact verdict.

## 5. Register before {deadline}

```sh
zarathustra submission submit {project_id} project-{project_id}/{model}
```

This costs only gas. You can register several models; the best one is claimed. The command keeps a ticket and a copy
of the model in your configuration folder. Do not delete them: you cannot claim without them.

## 6. Come back after the deadline

```sh
zarathustra submission resume --wait
```

**Run this {claim_period}, or you cannot win.** The owner can release the test set
{release}; `zarathustra project show {project_id}` tells you whether it has.

The command downloads the test set and scores your model locally, bit for bit as operators will. If the model does
not beat the baseline, you are done and pay nothing. If it does, the command claims the gain with the bond, waits
for your turn, and then reveals the model, or takes the refund if a better claim wins. Leave it running: when your
turn comes you have {turn} to reveal. It is safe to stop it and run it again.

| your claim | your bond of {bond} |
| --- | --- |
| is verified | comes back, and you get the reward |
| is beaten by a better claim that is verified | is refunded |
| is false, or you miss your turn | is lost |

## 7. Withdraw"""

WITH_PORTAL: Final = """\
```sh
curl -fsSL -o network.json {portal_url}/network.json
```"""
WITHOUT_PORTAL: Final = """\
Save the network file as `network.json`. You get it from the network's portal or from one of its operators."""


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
    deadline: int = 0  # of a competition, in Unix seconds
    periods: Periods | None = None  # of a competition, if they are known
    has_winner: bool = False  # until then, a competition's on-chain score is the baseline's on training rows
    ceilings: Ceilings | None = None  # of an open-architecture project

    @property
    def is_competition(self) -> bool:
        return self.deadline != 0 or (self.measure is not None and self.measure.test_rows is not None)


def write_brief(brief: Brief) -> bytes:
    """Render `brief.md`, the Markdown page that explains a project's rules and how to submit a model."""
    paid = (
        f"The reward is credited {brief.dispute_blocks:,} blocks after the verdict, which anyone may dispute until "
        "then.\nIf you withdraw earlier, you get only the bond: run the command again later."
    )
    is_table = brief.ceilings is not None and brief.is_competition  # nearly always; another script names its needs
    extra = "train" if is_table else "torch" if brief.ceilings else "evaluation"
    source = find_install_source()
    page = PAGE.format(
        project_id=brief.project_id,
        invitation=brief.invitation,
        fence=FENCE,
        words="\n\n".join(filter(None, (brief.title, brief.description))).replace(FENCE, ""),
        facts="\n".join(f"| {name} | {value} |" for name, value in _list_facts(brief).items()),
        network=(WITH_PORTAL if brief.portal_url else WITHOUT_PORTAL).format(portal_url=brief.portal_url),
        script=SCRIPT,
        where="" if source else "\nin a clone of Zarathustra's Git repository",
        requirement=f"{DISTRIBUTION}[{extra}] @ {source}" if source else f".[{extra}]",
        after=paid if brief.dispute_blocks else "The reward is credited with the verdict.",
        **(_write_competition(brief) if brief.is_competition else _write_submission(brief)),
    )
    return page.encode()


def _list_facts(brief: Brief) -> dict[str, str]:
    measure = brief.measure
    facts = {
        "on-chain score": measure.words if measure else "see the evaluator",
        "test data": describe_test_data(measure, is_gated=brief.is_gated) if measure else "see the evaluator",
        **({"model": brief.ceilings.describe()} if brief.ceilings else {}),
    }
    gain = {"minimum improvement": f"{brief.min_gain}, as a lower confidence bound"}
    if not brief.is_competition:
        terms = {"bond": brief.bond, "open until block": f"{brief.open_until:,}"}
        return {**facts, "champion": brief.champion_score, **gain, **terms}
    name, rows = ("winner", "the test set") if brief.has_winner else ("baseline", "training rows, not on the test set")
    terms = {"bond": f"{brief.bond}, only if you claim a gain", "deadline": _write_deadline(brief)}
    return {**facts, name: f"{brief.champion_score} on {rows}", **gain, **terms}


def _write_submission(brief: Brief) -> dict[str, str]:
    steps = STEPS.format(
        folder=(OPEN_FOLDER if brief.ceilings else FIXED_FOLDER).format(model=MODEL),
        project_id=brief.project_id,
        model=MODEL,
        bond=brief.bond,
        near_miss="comes back" if brief.owner_pays_misses else f"comes back, less the fee of {brief.fee}",
        worse_tolerance=brief.worse_tolerance,
        fee=brief.fee,
    )
    return {"rules": RULES, "funds": f"Send it {brief.bond} for the bond, and a little ETH for gas.", "steps": steps}


def _write_competition(brief: Brief) -> dict[str, str]:
    periods = brief.periods
    steps = COMPETITION_STEPS.format(
        folder=(OPEN_FOLDER if brief.ceilings else FIXED_COMPETITION_FOLDER).format(model=MODEL),
        project_id=brief.project_id,
        model=MODEL,
        bond=brief.bond,
        deadline=_write_deadline(brief),
        claim_period=f"within {_format_duration(periods.claim_time)} of the release"
        if periods
        else "soon after the release",
        release=f"from {format_date(brief.deadline + periods.release_delay)}" if periods else "after the deadline",
        turn=_format_duration(periods.turn_time) if periods else "a limited time",
    )
    funds = f"Send it a little ETH for gas. You need the bond of {brief.bond} only to claim."
    return {"rules": COMPETITION_RULES, "funds": funds, "steps": steps}


def _write_deadline(brief: Brief) -> str:
    return format_date(brief.deadline) if brief.deadline else "a date that the owner has not set yet"


def _format_duration(seconds: int) -> str:
    """Format a duration in the largest unit that divides it evenly, such as "2 days"."""
    unit, count = next((unit, seconds // length) for unit, length in UNITS if seconds % length == 0)
    return f"{count} {unit}" if count == 1 else f"{count} {unit}s"


def write_invitation(champion_score: Micro, min_gain: Micro, reward: str, *, is_fixed: bool) -> str:
    """Return a project's one-sentence offer, such as "Beat 0.9907 by 0.001 and get 2 ETH."."""
    most = "" if is_fixed else "up to "
    return f"Beat {format_micro_score(champion_score)} by {format_micro_gain(min_gain)} and get {most}{reward}."


def write_competition_invitation(measure: Measure, min_gain: Micro, reward: str, *, deadline: int) -> str:
    """Return one sentence on how to win a competition. `reward` is already formatted, such as "up to 2 ETH"."""
    beat = f"beat the baseline's {measure.name} on the hidden test set by {measure.format_gain(min_gain)}"
    return f"Register by {format_date(deadline)}, {beat}, and get {reward} if your model is the best."


def format_micro_score(score: Micro) -> str:
    """Format an on-chain score, given in millionths, with four decimal places."""
    return f"{score / ONE:.4f}".replace("-", "−")


def format_micro_gain(gain: Micro) -> str:
    """Format a score improvement, given in millionths, as a decimal without trailing zeros."""
    return f"{gain / ONE:.6f}".rstrip("0").rstrip(".")
