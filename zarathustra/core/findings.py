"""Findings of the checks that run before money moves, the table of their rules, and the policy that decides.

A check returns `Finding`s, and never sees what the user has accepted. A command collects the
findings of all its checks, and calls `decide` once:

    accepted = parse_accept(["weak-baseline"])
    for finding in decide([*check_files(project), *check_terms(project)], accepted):
        warn(finding.describe())

A guess may warn or object. Only a measurement or an exact rule may be an error. If an error leaves the next step
nothing to work with, such as a goal that gives no scale, `Refusal.of` ends the command, and `collect_findings` adds
what was found before. Malformed arguments and files break no rule, and raise a plain `Invalid`.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from difflib import get_close_matches
from enum import StrEnum
from typing import Self

from zarathustra.core.errors import Invalid, Retry, escape
from zarathustra.core.reasons import Reason


class Level(StrEnum):
    """What a finding does to the command that makes it."""

    ERROR = "error"  # stops it
    OBJECTION = "objection"  # stops it, unless the user accepts the rule
    WARNING = "warning"  # is printed, unless the user accepts the rule


class Waiver(StrEnum):
    """How a user can accept an objection."""

    NAME_OR_FORCE = "name or force"
    NAME_ONLY = "name only"  # for an objection by which the user would lose a model or pay twice


class Rule(StrEnum):
    """The rule that a finding breaks. Each member equals its id, such as "weak-baseline".

    Attributes:
        level: Whether a finding is an error, an objection or a warning.
        reason: The reason code of a refusal that begins with such a finding.
        description: One sentence that says what is wrong.
        waiver: Whether `force` accepts the objection too.
    """

    level: Level
    reason: Reason
    description: str
    waiver: Waiver

    def __new__(
        cls, name: str, level: Level, reason: Reason, description: str, waiver: Waiver = Waiver.NAME_OR_FORCE
    ) -> Self:
        rule = str.__new__(cls, name)
        rule._value_ = name
        rule.level, rule.reason, rule.description, rule.waiver = level, reason, description, waiver
        return rule

    @property
    def is_waived_by_force(self) -> bool:
        return self.level is Level.OBJECTION and self.waiver is Waiver.NAME_OR_FORCE

    # Folders, tickets and users' programs store these ids, so never rename one.

    # Creating a project
    CONSTANT_BEATS_BASELINE = (
        "constant-beats-baseline",
        Level.ERROR,
        Reason.BAD_DATA,
        "Your own baseline is no better than a constant.",
    )
    UNPREDICTABLE_TARGET = (
        "unpredictable-target",
        Level.ERROR,
        Reason.BAD_DATA,
        "A target has so large an offset that float32 leaves little of it.",
    )
    COPIED_TARGET = (
        "copied-target",
        Level.ERROR,
        Reason.BAD_DATA,
        "A module's input, or your baseline's file of predictions, is a copy of the target.",
    )
    NON_CAUSAL_MODEL = (
        "non-causal-model",
        Level.ERROR,
        Reason.BAD_GRAPH,
        "With some weights, a prediction can see the token that it is scored against.",
    )
    REVERSED_LOSS = (
        "reversed-loss",
        Level.ERROR,
        Reason.BAD_SETTING,
        "Your `loss` prefers the predictions for other rows, so its direction is wrong.",
    )
    DOMINANT_ROW = (
        "dominant-row",
        Level.ERROR,
        Reason.BAD_DATA,
        "A label is so rare that one hidden row decides much of the score.",
    )
    WEAK_BASELINE = (
        "weak-baseline",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The baseline is so weak that a trivial model would win the prize.",
    )
    PERFECT_BASELINE = (
        "perfect-baseline",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The baseline is almost perfect, which suggests that an input leaks the target.",
    )
    MISREAD_BASELINE = (
        "misread-baseline",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Your own baseline would score much better if it were read in another way.",
    )
    LOCAL_TIMES = (
        "local-times",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Your own baseline gets dates in UTC, but may have been fitted on local times.",
    )
    LEAKED_TARGET = (
        "leaked-target",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "A column, an id or the order of the rows gives the hidden target away.",
    )
    MEMORIZABLE_TEST = (
        "memorizable-test",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Public rows or passages repeat or overlap the hidden ones, so memorizing can win.",
    )
    UNSAFE_GROUPS = (
        "unsafe-groups",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The test rows share groups with the training rows, or have too few groups.",
    )
    DEPENDENT_ROWS = (
        "dependent-rows",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The test rows look like a time series, and shuffling them would let luck pass for a gain.",
    )
    ROUNDED_TARGET = (
        "rounded-target",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "A target has so large an offset that float32 blurs it.",
    )
    ABSENT_CLASS = (
        "absent-class",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "No hidden row has some class, so never predicting it raises macro F1.",
    )
    SCORED_PADDING = (
        "scored-padding",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Padding counts as a label, so an entry can gain on it.",
    )
    CONSTANT_WINS = (
        "constant-wins",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Under your `loss`, a constant output beats your module.",
    )
    PROBABILITY_OUTPUTS = (
        "probability-outputs",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The module ends in a softmax or a sigmoid, but the metric reads its outputs as logits.",
    )
    CHANGING_BUFFER = (
        "changing-buffer",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The module changes a published buffer in evaluation mode, which could reveal hidden rows.",
    )
    CHANGED_MODULE = (
        "changed-module",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The module of a next round computes other outputs than the last round's winner.",
    )
    UNCOMPARED_ROUND = (
        "uncompared-round",
        Level.OBJECTION,
        Reason.UNAVAILABLE,
        "An earlier round's rows are unavailable or have other columns, so test rows may be public.",
    )
    SAVED_OBJECTION = (
        "saved-objection",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Another release has saved this objection in the project's folder.",
    )
    SAVED_WARNING = (
        "saved-warning",
        Level.WARNING,
        Reason.BAD_DATA,
        "Another release has saved this warning in the project's folder.",
    )
    USELESS_BASELINE = (
        "useless-baseline",
        Level.WARNING,
        Reason.BAD_DATA,
        "The baseline is not clearly better than a constant.",
    )
    LITTLE_TO_WIN = (
        "little-to-win",
        Level.WARNING,
        Reason.BAD_DATA,
        "The baseline is almost perfect, or so good that a paid gain is unlikely.",
    )
    REVEALING_INPUT = (
        "revealing-input",
        Level.WARNING,
        Reason.BAD_DATA,
        "A module's input equals the target, or the target can be computed from it.",
    )
    DUPLICATE_ROWS = (
        "duplicate-rows",
        Level.WARNING,
        Reason.BAD_DATA,
        "Test or validation rows repeat other rows.",
    )
    SHUFFLED_WINDOWS = (
        "shuffled-windows",
        Level.WARNING,
        Reason.BAD_DATA,
        "The test rows overlap, but you have declared them unordered.",
    )
    RANDOM_TRANSFORM = (
        "random-transform",
        Level.WARNING,
        Reason.BAD_DATA,
        "The test rows change each time that they are read.",
    )
    RARE_LABELS = (
        "rare-labels",
        Level.WARNING,
        Reason.BAD_DATA,
        "Some classes or tags have too few hidden rows.",
    )
    UNUSED_INPUT = (
        "unused-input",
        Level.WARNING,
        Reason.BAD_DATA,
        "A column is left out, or the module ignores it.",
    )
    MISSING_INPUT = (
        "missing-input",
        Level.WARNING,
        Reason.BAD_DATA,
        "A sequence-to-sequence module gets no input for its decoder.",
    )
    UNTESTED_COPY = (
        "untested-copy",
        Level.WARNING,
        Reason.BAD_DATA,
        "Creation could not test that a copy of the module behaves like the module.",
    )
    METRIC_MEANING = (
        "metric-meaning",
        Level.WARNING,
        Reason.BAD_SETTING,
        "The metric differs from that of scikit-learn, or from that of the last round.",
    )
    INCOMPLETE_KIT = (
        "incomplete-kit",
        Level.WARNING,
        Reason.BAD_DATA,
        "Entrants lack a convenience, such as the module's source, a tokenizer or the class names.",
    )
    NO_LEADERBOARD = (
        "no-leaderboard",
        Level.WARNING,
        Reason.BAD_DATA,
        "No rows could be set aside for a public leaderboard.",
    )
    DROPPED_GUARANTEE = (
        "dropped-guarantee",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The margin against luck is so large that no part of the prize can be guaranteed.",
    )
    LARGE_MARGIN = (
        "large-margin",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "On a split by time that is open to everyone, the prize needs more than a tenth of the baseline's loss.",
    )
    SHORT_CLAIM_PERIOD = (
        "short-claim-period",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The network's claims close before one CPU core could score a base model and an adapter on the hidden chats.",
    )
    UNPROVEN_GAIN = (
        "unproven-gain",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The prize is paid without a statistical proof, so luck can win it.",
    )
    UNENFORCED_CODE = (
        "unenforced-code",
        Level.WARNING,
        Reason.BAD_TERMS,
        "A prize for prediction files cannot enforce the delivery of the winner's code.",
    )

    # Environments and evaluators
    UNSUITABLE_GOAL = (
        "unsuitable-goal",
        Level.ERROR,
        Reason.BAD_TERMS,
        "The goal is not clearly better than your module, or is beyond the best possible value.",
    )
    UNSUPPORTED_WRAPPER = (
        "unsupported-wrapper",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "The model needs a wrapper of its environment that operators do not run.",
    )
    NEW_STATISTICS = (
        "new-statistics",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "The model is trained, but its `VecNormalize` has seen almost no observations.",
    )
    LOST_STATISTICS = (
        "lost-statistics",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The model was trained with `VecNormalize`, and may lack its statistics now.",
    )
    DEPENDENT_EPISODES = (
        "dependent-episodes",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "A used environment plays the same seed and actions differently than a new one.",
    )
    SEED_CHANGES_EPISODES = (
        "seed-changes-episodes",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "A `reset` with a seed starts another kind of episode than one without.",
    )
    DIFFERS_FROM_TRAINING = (
        "differs-from-training",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "The model was trained in another environment, and `episodes` does not declare that.",
    )
    FIXED_TEST = (
        "fixed-test",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The test data or the episodes are the same for every seed, so a model could memorize them.",
    )
    ALTERED_TEST = (
        "altered-test",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The published code or data give other results than your own.",
    )
    OPERATORS_DISAGREE = (
        "operators-disagree",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "Operators get another score for your module than torch does.",
    )
    REWARDS_NON_FINITE = (
        "rewards-non-finite",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The evaluator declares `HANDLES_NON_FINITE`, but NaN or infinite outputs improve the score.",
    )
    UNSEEN_COLLAPSE = (
        "unseen-collapse",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The test often misses the failure of the predecessor's collapsed champion, which is public.",
    )
    EXECUTES_COMPLETION = (
        "executes-completion",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "`reward` runs the model's text as code, so a model could write its own score.",
    )
    SYMPY_PARSES_COMPLETION = (
        "sympy-parses-completion",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "`reward` passes the model's text to SymPy's parser, which uses `eval`, as Math-Verify does.",
    )
    LATE_CURRICULUM = (
        "late-curriculum",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The environment plays differently once its counters are moved far ahead.",
    )
    BELOW_TRAINING_RECORD = (
        "below-training-record",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "A loaded policy does much worse than its training has recorded.",
    )
    UNPACKED_CODE = (
        "unpacked-code",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "A branch that a better model may reach needs a module or file that `packages` does not name.",
    )
    UNPACKABLE_IMPORT = (
        "unpackable-import",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "A branch that a better model may reach imports a module that cannot be packed.",
    )
    IGNORED_WRAPPER = (
        "ignored-wrapper",
        Level.WARNING,
        Reason.BAD_ARGUMENT,
        "A wrapper of the model's vectorized environment changes its data, and operators do not run it.",
    )
    UNRESOLVED_GOAL = (
        "unresolved-goal",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The goal is so near to a perfect value that the test cannot tell such models apart.",
    )
    FEW_SPARE_CALLS = (
        "few-spare-calls",
        Level.WARNING,
        Reason.BAD_SETTING,
        "A better model may need more calls than operators can afford.",
    )
    FLOAT32_LIMITS = (
        "float32-limits",
        Level.WARNING,
        Reason.BAD_DATA,
        "The module or its values need more precision than the operators' float32.",
    )
    JOINED_TOKENS = (
        "joined-tokens",
        Level.WARNING,
        Reason.BAD_DATA,
        "A prompt and its answer share a token, so fine-tuning teaches other tokens than the test expects.",
    )
    OTHER_DECODING = (
        "other-decoding",
        Level.WARNING,
        Reason.BAD_SETTING,
        "The model's generation settings differ from the greedy decoding that operators run.",
    )
    NO_NETWORK = (
        "no-network",
        Level.WARNING,
        Reason.BAD_SETTING,
        "No network is configured, so the terms assume Ethereum's defaults.",
    )

    # Publishing
    NOBODY_CAN_WIN = (
        "nobody-can-win",
        Level.ERROR,
        Reason.BAD_TERMS,
        "Not even a perfect model could prove the minimum gain.",
    )
    NONDETERMINISTIC_TEST = (
        "nondeterministic-test",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "Two runs with the same seed give different scores.",
    )
    UNPORTABLE_TEST = (
        "unportable-test",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The evaluator fails, or exceeds the tolerance, with other CPU kernels or another Python.",
    )
    IGNORED_MODEL = (
        "ignored-model",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "Every model gets the same score.",
    )
    SCORED_INVALID_MODEL = (
        "scored-invalid-model",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The evaluator gives a score to an invalid model, such as one with NaN weights.",
    )
    NEGATIVE_LOSSES = (
        "negative-losses",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "Some losses are negative, so clipping them can rank a worse model first.",
    )
    UNSCORABLE_SAMPLES = (
        "unscorable-samples",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "Some seeds generate samples on which the metric is undefined.",
    )
    MEMORIZABLE_ROWS = (
        "memorizable-rows",
        Level.ERROR,
        Reason.BAD_EVALUATOR,
        "The test draws from public rows, and memorizing them gains too much.",
    )
    SPENT_TEST_SET = (
        "spent-test-set",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "Another competition has released this test set, or still may.",
    )
    SECOND_PROJECT = (
        "second-project",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "You have an open project with the same test, so one model could win both rewards.",
        Waiver.NAME_ONLY,
    )
    PUBLIC_CHAMPION = (
        "public-champion",
        Level.OBJECTION,
        Reason.NEW_CHAMPION,
        "The public champion of another project of yours would win this one.",
        Waiver.NAME_ONLY,
    )
    OUTDATED_BASELINE = (
        "outdated-baseline",
        Level.OBJECTION,
        Reason.NEW_CHAMPION,
        "The predecessor's public champion is newer than the baseline, or is another model.",
        Waiver.NAME_ONLY,
    )
    OPEN_PREDECESSOR = (
        "open-predecessor",
        Level.OBJECTION,
        Reason.WRONG_PHASE,
        "The project that this one continues can still be won.",
        Waiver.NAME_ONLY,
    )
    QUEUED_SUBMISSIONS = (
        "queued-submissions",
        Level.OBJECTION,
        Reason.WRONG_PHASE,
        "A closed project of yours has submissions that may still win. `publish` waits for them.",
        Waiver.NAME_ONLY,
    )
    UNKNOWN_PREDECESSOR = (
        "unknown-predecessor",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The project that this one continues does not exist on this network.",
    )
    UNCOMPARED_PROJECT = (
        "uncompared-project",
        Level.OBJECTION,
        Reason.UNAVAILABLE,
        "Another project of yours could not be compared with this one for now.",
        Waiver.NAME_ONLY,
    )
    INCOMPARABLE_PROJECT = (
        "incomparable-project",
        Level.WARNING,
        Reason.UNAVAILABLE,
        "Another project of yours cannot be compared with this one, and trying again will not help.",
    )
    PUBLIC_TEST_ROWS = (
        "public-test-rows",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "Hidden rows are public in another project of yours, or will be.",
    )
    SECRET_IN_CODE = (
        "secret-in-code",
        Level.ERROR,
        Reason.BAD_DATA,
        "A source file, the metadata or the architecture has a token or key of a known format.",
    )
    SECRET_IN_DATA = (
        "secret-in-data",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The data, the test set or the weights have a token or key of a known format.",
    )
    NO_GOAL = (
        "no-goal",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "An earlier release has created the project without a goal, so it can pay for a far worse model.",
    )
    NO_RELEASE_KEY = (
        "no-release-key",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The competition has no release key, so entrants cannot leave encrypted entries.",
    )
    UNGRADABLE_CLASS = (
        "ungradable-class",
        Level.OBJECTION,
        Reason.BAD_SETTING,
        "The network has no relayer that could keep a class's entries.",
    )
    UNPAID_RELAYERS = (
        "unpaid-relayers",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "No relayer can be paid, so entering would not be free.",
    )
    OUTDATED_NETWORK_FILE = (
        "outdated-network-file",
        Level.OBJECTION,
        Reason.BAD_SETTING,
        "The network has a newer market than your network file lists.",
    )
    DROPPED_CAP = (
        "dropped-cap",
        Level.OBJECTION,
        Reason.EARLIER_CONTRACTS,
        "The market has no cap on rewards, so the project's pool could be drained.",
    )
    UNCAPPED_REWARDS = (
        "uncapped-rewards",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The terms have no cap on rewards.",
    )
    SHIFTED_BASELINE = (
        "shifted-baseline",
        Level.WARNING,
        Reason.BAD_TERMS,
        "Operators measured another score for the baseline than creation did, and the cap counts from theirs.",
    )
    SHORT_ATTEMPTS = (
        "short-attempts",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "`attempt_blocks` is too small to score a model.",
    )
    REVERSED_RANKING = (
        "reversed-ranking",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "The evaluator's augmentation ranks a worse model above a better one.",
    )
    CONSTANT_ROUNDS = (
        "constant-rounds",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "Every round has the same score.",
    )
    BEATEN_BEST = (
        "beaten-best",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "The baseline beats the value that was declared perfect.",
    )
    GOAL_ALREADY_MET = (
        "goal-already-met",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "The baseline meets the goal already.",
    )
    UNTRAINED_MODEL_MEETS_GOAL = (
        "untrained-model-meets-goal",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "An untrained model, or a perturbed copy of the baseline, would reach the goal and earn the whole reward.",
    )
    PYTHON_DEPENDENT_SCORES = (
        "python-dependent-scores",
        Level.OBJECTION,
        Reason.BAD_EVALUATOR,
        "Another version of Python gives other scores.",
    )
    UNTESTED_VERSIONS = (
        "untested-versions",
        Level.OBJECTION,
        Reason.BAD_SETTING,
        "This machine has another version of Python, or of a library of the evaluator, than operators have.",
    )
    KERNEL_DEPENDENT_SCORES = (
        "kernel-dependent-scores",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "Other CPU kernels give other scores.",
    )
    CONSTANT_INPUTS = (
        "constant-inputs",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "The model gets the same inputs for every seed.",
    )
    SOLVES_NOTHING = (
        "solves-nothing",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "The baseline seems to solve nothing, so the checks cannot show that a better model scores better.",
    )
    UNTRAINED_MODEL_WINS = (
        "untrained-model-wins",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "An untrained model, or a perturbed copy of the baseline, would win.",
    )
    CLIPPED_LOSSES = (
        "clipped-losses",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "Some of a model's losses or scores are clipped, so its true score differs.",
    )
    NEEDS_POSITIVE_SCORE = (
        "needs-positive-score",
        Level.WARNING,
        Reason.BAD_TERMS,
        "A winner needs a score above 0, which a negated loss never reaches.",
    )
    LUCK_PAYS = (
        "luck-pays",
        Level.ERROR,
        Reason.BAD_TERMS,
        "Resubmitting a model that is no better than the baseline earns more than its fees.",
    )
    NOISY_TEST = (
        "noisy-test",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "The test is so noisy that rewards are erratic, or that luck can pay.",
    )
    RARE_FAILURE = (
        "rare-failure",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "The test can miss a rare failure, so a model can win by luck.",
    )
    SLOW_ROUNDS = (
        "slow-rounds",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "Operators may not finish a round, or the largest allowed entry, in time.",
    )
    DEPRECATED_FEATURE = (
        "deprecated-feature",
        Level.WARNING,
        Reason.BAD_EVALUATOR,
        "The evaluator uses a feature that a later version of its library lacks.",
    )
    NOT_SANDBOXED = (
        "not-sandboxed",
        Level.WARNING,
        Reason.SANDBOX_UNAVAILABLE,
        "This machine has no sandbox, so the evaluator was tried without the operators' limits.",
    )
    STALE_ESTIMATE = (
        "stale-estimate",
        Level.WARNING,
        Reason.BAD_DATA,
        "The baseline scores very differently than the estimate that entrants see.",
    )
    PUBLIC_DATA = (
        "public-data",
        Level.WARNING,
        Reason.BAD_DATA,
        "Contributors get everything in `data=`, and can memorize it.",
    )
    COPYLEFT_LIBRARY = (
        "copyleft-library",
        Level.WARNING,
        Reason.BAD_DATA,
        "Publishing distributes a library under a copyleft licence.",
    )
    LOW_FEE = (
        "low-fee",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The fee does not cover the operators' gas.",
    )
    HIGH_FEES = (
        "high-fees",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The evaluations that you pay for cost a tenth of the prize or more.",
    )

    # Inviting and grading a class
    SKIPPED_STUDENT = (
        "skipped-student",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "A line or a column of the roster has people who would get no link.",
    )
    ROW_NUMBER_IDS = (
        "row-number-ids",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The roster's IDs look like row numbers, which can pass to other students.",
    )
    CHANGED_NAME = (
        "changed-name",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "A key has another name than when you invited.",
    )
    CHANGED_KEY = (
        "changed-key",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "A student has another key than when you invited, and would get a second link.",
    )
    NAMESAKE = (
        "namesake",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "A name that you have invited before may belong to another student.",
    )
    DOUBTFUL_ROSTER = (
        "doubtful-roster",
        Level.WARNING,
        Reason.BAD_ARGUMENT,
        "A part of the roster's file was not read, or could hide a student.",
    )

    # Converting an entry
    INEXACT_CONVERSION = (
        "inexact-conversion",
        Level.ERROR,
        Reason.BAD_SHAPE,
        "The converted model, or a copy of the module, predicts differently than the original.",
    )
    CONVERSION_NOTE = (
        "conversion-note",
        Level.WARNING,
        Reason.BAD_DATA,
        "The converter had to guess how the model saw the data, or has changed its outputs.",
    )
    EDITED_TABLE = (
        "edited-table",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The model was fitted on edited columns, but would be scored on unedited ones.",
    )
    SUSPECTED_EDIT = (
        "suspected-edit",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The model shows signs of edited columns, which `fitted_on` would confirm or rule out.",
    )
    NEW_TEXTS = (
        "new-texts",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "The model's feature code loses over 1 % of the test rows to texts that no training row has.",
    )
    NO_BETTER_THAN_CONSTANT = (
        "no-better-than-constant",
        Level.OBJECTION,
        Reason.BAD_SCORE,
        "The model is no better than a constant, even on the training rows.",
    )
    MISREAD_MODEL = (
        "misread-model",
        Level.OBJECTION,
        Reason.BAD_SCORE,
        "The model would score much better if its classes, inputs or target were read in another way.",
    )
    UNCHECKED_LABELS = (
        "unchecked-labels",
        Level.OBJECTION,
        Reason.UNAVAILABLE,
        "The training rows could not be downloaded, so the model was not scored on them.",
    )
    CERTAIN_MODEL = (
        "certain-model",
        Level.WARNING,
        Reason.BAD_SCORE,
        "The model predicts only probabilities of 0 and 1, but the metric scores probabilities.",
    )
    HARD_LABELS = (
        "hard-labels",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "A file of predictions has class labels, but the metric scores probabilities.",
    )
    FAR_OFF_PREDICTIONS = (
        "far-off-predictions",
        Level.OBJECTION,
        Reason.BAD_DATA,
        "A file of predictions has numbers far outside the range of the labels.",
    )
    OTHER_FUNCTION = (
        "other-function",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The module has the project's tensors, but returns other outputs than the project's model.",
    )
    OTHER_SETTINGS = (
        "other-settings",
        Level.WARNING,
        Reason.BAD_ARGUMENT,
        "The module has other settings than the owner's, which may change its outputs.",
    )
    UNCOMPARED_MODULE = (
        "uncompared-module",
        Level.WARNING,
        Reason.BAD_ARGUMENT,
        "The module's outputs could not be compared with those of the project's model.",
    )

    # Entering a competition
    UNPROTECTED_MARKET = (
        "unprotected-market",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The competition is on an older market, which guarantees no part of the prize.",
    )
    UNCHECKED_TEST_SET = (
        "unchecked-test-set",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The competition has the rules of 0.3.0, so you claim before operators have checked its test set.",
    )
    UNSEALED_TEST_SET = (
        "unsealed-test-set",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The competition's test set is not sealed, so the host can still choose it.",
    )
    GUARANTEE_BELOW_BOND = (
        "guarantee-below-bond",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The guaranteed part of the prize is smaller than the bond.",
    )
    BOND_ABOVE_PRIZE = (
        "bond-above-prize",
        Level.OBJECTION,
        Reason.BAD_TERMS,
        "The bond is larger than the whole prize.",
    )
    NO_GUARANTEE = (
        "no-guarantee",
        Level.WARNING,
        Reason.BAD_TERMS,
        "No part of the prize is guaranteed, so the host can call the competition off.",
    )
    GUARANTEE_NEEDS_PROOF = (
        "guarantee-needs-proof",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The guaranteed part of the prize is paid only for a statistically proven gain.",
    )
    CHEAP_FALSE_CLAIMS = (
        "cheap-false-claims",
        Level.WARNING,
        Reason.BAD_TERMS,
        "The bond is less than a twentieth of the prize, so false claims are cheap.",
    )
    HIGH_QUORUM = (
        "high-quorum",
        Level.WARNING,
        Reason.BAD_TERMS,
        "A verdict needs more stake than usual, so a few operators can block it.",
    )
    TEST_SET_KEEPER = (
        "test-set-keeper",
        Level.WARNING,
        Reason.BAD_TERMS,
        "Somebody other than the host holds the test set before its release.",
    )

    # Submitting to a continuous project
    MODEL_FITS_IN_SCORES = (
        "model-fits-in-scores",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "The model is so small that the owner's Python evaluator could leak it through the public scores.",
        Waiver.NAME_ONLY,
    )
    CAPPED_REWARD = (
        "capped-reward",
        Level.OBJECTION,
        Reason.NEW_CHAMPION,
        "A rival has won after you began to submit, and the cap now takes half of your reward or more.",
        Waiver.NAME_ONLY,
    )
    LOST_TICKET = (
        "lost-ticket",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "An unrevealed submission of yours has no ticket on this machine, and this file would pay a second bond.",
    )
    ALREADY_CHAMPION = (
        "already-champion",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "The model is the champion already, so it cannot win.",
    )
    FAILED_BEFORE = (
        "failed-before",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "Operators have judged the same model INVALID, or WORSE than the current champion.",
    )
    FAILS_DRY_RUN = (
        "fails-dry-run",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "The model is WORSE or INVALID in a dry run.",
    )
    UNTRIED_MODEL = (
        "untried-model",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "The dry run has failed, or it is impossible and the champion has changed since you started.",
    )
    NO_DRY_RUN = (
        "no-dry-run",
        Level.WARNING,
        Reason.BOND_AT_RISK,
        "The project has a gate, or needs a sandbox that this machine lacks, so the model was not tried.",
    )
    DRY_RUN_VERSIONS = (
        "dry-run-versions",
        Level.WARNING,
        Reason.BAD_SETTING,
        "The dry run has used another version of Python, or of a library of the evaluator, than operators have.",
    )
    UNSURE_WIN = (
        "unsure-win",
        Level.WARNING,
        Reason.BOND_AT_RISK,
        "The model's gain is so near to the test's noise that it may miss.",
    )
    OTHER_FROZEN_WEIGHTS = (
        "other-frozen-weights",
        Level.WARNING,
        Reason.BOND_AT_RISK,
        "An adapter is WORSE, perhaps because it was trained on other frozen weights.",
    )
    REDUCED_REWARD = (
        "reduced-reward",
        Level.WARNING,
        Reason.BOND_AT_RISK,
        "The project has paid for more progress than it has made, so the cap can reduce your reward.",
    )
    NOTHING_TO_WIN = (
        "nothing-to-win",
        Level.WARNING,
        Reason.BOND_AT_RISK,
        "The project is closed, or lacks the funds to pay a reward.",
    )
    PRICE_NEEDED = (
        "price-needed",
        Level.ERROR,
        Reason.BAD_ARGUMENT,
        "No dry run gives a safe default price, or the pool cannot pay it, so you must pass `min_reward`.",
    )
    UNREACHABLE_PRICE = (
        "unreachable-price",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "Your `min_reward` is above the project's maximum reward, or above what its pool has left.",
    )
    IGNORED_PRICE = (
        "ignored-price",
        Level.OBJECTION,
        Reason.BAD_ARGUMENT,
        "The project takes plain models, so it cannot honour your `min_reward`.",
    )
    UNSEALED_MODEL = (
        "unsealed-model",
        Level.OBJECTION,
        Reason.BOND_AT_RISK,
        "The project has a gate or is on an older market, so anybody can read your model before it is paid for.",
        Waiver.NAME_ONLY,
    )


RULES = {rule.value: rule for rule in Rule}
type Accepted = frozenset[Rule]


@dataclass(frozen=True)
class Finding:
    """One problem that a check has found.

    Attributes:
        rule: The rule's id, which `accept` takes.
        message: What is wrong, in whole sentences.
        remedy: How to fix it, in whole sentences, or empty.
        reason: The reason code of a refusal, if it is not the rule's own.
        is_temporary: Whether an outage has kept the check from running, so that trying again may help.
    """

    rule: Rule
    message: str
    remedy: str = ""
    reason: Reason | None = None
    is_temporary: bool = False

    @classmethod
    def each(cls, rule: Rule, messages: Iterable[str]) -> list[Self]:
        """Return a finding of this rule for each message."""
        return [cls(rule, message) for message in messages]

    def __str__(self) -> str:
        return f"{self.message} {self.remedy}".rstrip()

    def describe(self) -> str:
        """Return the message and the remedy, followed by the rule's id."""
        return f"{self} [{self.rule}]"

    def to_document(self) -> dict[str, str]:
        """Convert the finding to the object that --json prints."""
        return {"rule": self.rule.value, "level": self.rule.level.value, "message": self.message, "remedy": self.remedy}


class Refusal(Invalid):
    """The checks have stopped a command. Its `reason` is that of the first finding.

    Attributes:
        findings: Every error, and every objection that was not accepted.
        warnings: The other findings, which would not have stopped the command.
    """

    has_own_remedy = True

    def __init__(self, findings: Sequence[Finding], warnings: Sequence[Finding] = (), **details: object) -> None:
        self.findings, self.warnings = tuple(findings), tuple(warnings)
        first = self.findings[0]
        super().__init__(first.reason or first.rule.reason, " ".join(self._list_lines()), **details)

    @classmethod
    def of(cls, rule: Rule, message: str, **details: object) -> Self:
        """Return the refusal for an error after which no further check can run."""
        listed = " ".join(f"{name}={value}" for name, value in details.items())
        return cls([Finding(rule, f"{message} ({listed})" if details else message)], (), **details)

    def __str__(self) -> str:
        separator = "\n" if len(self.findings) > 1 else " "
        return f"{self.reason.code}: " + separator.join(map(escape, self._list_lines()))

    def _list_lines(self) -> list[str]:
        lines = [finding.describe() for finding in self.findings]
        if len(lines) > 1:
            lines = [f"the checks found {len(lines)} problems.", *(f"- {line}" for line in lines)]
        rules = dict.fromkeys(finding.rule for finding in self.findings)
        if all(rule.level is Level.OBJECTION for rule in rules):
            quoted = ", ".join(f'"{rule}"' for rule in rules)
            lines.append(f"To go on anyway, pass --accept {','.join(rules)} (accept=[{quoted}] in Python).")
        return lines


def decide(
    findings: Iterable[Finding], accepted: Collection[Rule] = frozenset(), *, deferred: Collection[Rule] = frozenset()
) -> tuple[Finding, ...]:
    """Raise Refusal with all findings that stop a command, in their order. Otherwise return those to show as warnings.

    An accepted objection is still shown, because its details may have changed since the user accepted it. If only
    outages stop the command, this raises Retry with the same message instead. The `deferred` objections will stop a
    later command, so they do not cause a refusal, but are listed in one.
    """
    findings = list(findings)
    stopping, shown = _divide(findings, accepted)
    if all(finding.rule in deferred for finding in stopping):
        return tuple(_divide(findings, {*accepted, *deferred})[1])
    refusal = Refusal(stopping, shown)
    if all(finding.is_temporary for finding in stopping):
        raise Retry(refusal.reason, refusal.message).with_own_remedy()
    raise refusal


def _divide(findings: Iterable[Finding], accepted: Collection[Rule]) -> tuple[list[Finding], list[Finding]]:
    """Return the findings that stop a command, and those that are only shown."""
    stopping, shown = [], []
    for finding in dict.fromkeys(findings):
        is_silenced = finding.rule.level is Level.WARNING and finding.rule in accepted
        if is_stopping(finding, accepted):
            stopping.append(finding)
        elif not is_silenced:
            shown.append(finding)
    return stopping, shown


def is_stopping(finding: Finding, accepted: Collection[Rule]) -> bool:
    """Return whether a finding is an error, or an objection that the user has not accepted."""
    level = finding.rule.level
    return level is Level.ERROR or (level is Level.OBJECTION and finding.rule not in accepted)


def has_error(findings: Iterable[Finding]) -> bool:
    """Return whether a finding will stop the command, whatever its user has accepted."""
    return any(finding.rule.level is Level.ERROR for finding in findings)


def stop_at_error(findings: Sequence[Finding], accepted: Collection[Rule] = frozenset()) -> None:
    """Refuse before the next expensive step. An objection waits, so that one refusal lists all of them."""
    if has_error(findings):
        decide(findings, accepted)


def decide_and_warn(findings: Iterable[Finding], accepted: Collection[Rule], warn: Callable[[str], None]) -> None:
    """Raise as `decide` does, or else pass the text of each remaining finding to `warn`."""
    for finding in decide(findings, accepted):
        warn(finding.describe())


@contextmanager
def collect_findings(accepted: Collection[Rule] = frozenset()) -> Iterator[list[Finding]]:
    """Yield a list for findings. If the block then fails, they join its refusal, or become notes of its other error."""
    findings: list[Finding] = []
    try:
        yield findings
    except Refusal as refusal:
        undecided = [finding for finding in findings if finding not in refusal.warnings]
        stopping, shown = _divide([*refusal.findings, *undecided], accepted)
        complete = Refusal(stopping or refusal.findings, [*refusal.warnings, *shown], **refusal.details)
        for note in getattr(refusal, "__notes__", ()):
            complete.add_note(note)
        raise complete.with_traceback(refusal.__traceback__) from refusal.__cause__
    except Invalid as error:
        for finding in dict.fromkeys(findings):
            error.add_note(finding.describe())
        raise


def summarize(findings: Iterable[Finding]) -> dict[str, str]:
    """Return a summary's row with the ids of any findings. Their sentences were printed when they were found."""
    ids = ", ".join(dict.fromkeys(finding.rule for finding in findings))
    return {"findings": ids} if ids else {}


def parse_accept(accept: str | Iterable[str] | None = None, *, force: bool = False) -> Accepted:
    """Return the rules that a user's `accept` and `force` waive. One string may hold several ids, between commas.

    Raises Invalid(BAD_ARGUMENT) for an unknown id, and for that of an error.
    """
    if accept is None or isinstance(accept, str):
        accept = [accept or ""]
    if not isinstance(accept, Iterable):
        raise Invalid(Reason.BAD_ARGUMENT, f'`accept` is a list of rule ids, such as ["weak-baseline"], not {accept!r}')
    names = [name for item in accept for name in str(item).replace(",", " ").split()]
    forced = [rule for rule in Rule if force and rule.is_waived_by_force]
    return frozenset([*map(_parse_rule, names), *forced])


def _parse_rule(name: str) -> Rule:
    if name not in RULES:
        nearest = get_close_matches(name.lower(), RULES, n=1, cutoff=0)[0]
        raise Invalid(Reason.BAD_ARGUMENT, f"`accept` (--accept): no rule is named {name!r}. Did you mean {nearest!r}?")
    if RULES[name].level is Level.ERROR:
        raise Invalid(Reason.BAD_ARGUMENT, f"`accept` (--accept): {name!r} is an error, so it cannot be accepted")
    return RULES[name]
