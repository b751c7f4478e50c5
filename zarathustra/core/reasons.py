"""Reason codes: every way in which a task, a record, an artefact or a command can fail.

Logs, metrics, dead-letter headers, reports and error messages all use the same code. Never remove or rename one,
because reports and dead letters store them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from functools import partial

from zarathustra.core.reason_texts import EXPLANATIONS, SUMMARIES


@dataclass(frozen=True)
class ReasonText:
    code: str
    short: str
    long: str
    group: str  # its section in `docs/reference/reasons.md`


_artefact = partial(ReasonText, group="artefacts")
_architecture = partial(ReasonText, group="architecture")
_parameters = partial(ReasonText, group="parameters")
_evaluation = partial(ReasonText, group="evaluation")
_record = partial(ReasonText, group="records")
_task = partial(ReasonText, group="tasks")
_chain = partial(ReasonText, group="chain")
_service = partial(ReasonText, group="bus, webhook and settings")


class Reason(Enum):
    """The cause of an error. `code` is a stable identifier, `short` is a summary, and `long` says what to do."""

    # These values are public API and must not change. To reword a text, use `reason_texts.py`.
    OVERSIZE = _artefact("oversize", "too large", "The artefact is larger than its limit; publish a smaller one.")
    CID_MISMATCH = _artefact("cid_mismatch", "bytes do not match CID", "The fetched bytes hash to another CID.")
    BAD_CID = _artefact("bad_cid", "CID not accepted", "Use CIDv0 or v1, raw or dag-pb, sha2-256.")
    BAD_DAG = _artefact(
        "bad_dag", "file DAG not accepted", "The blocks do not form a plain UnixFS file within the limits."
    )
    UNAVAILABLE = _artefact(
        "unavailable", "cannot be fetched", "No configured node serves the artefact; pin it and try again."
    )
    STORE_FULL = _artefact(
        "store_full",
        "content store is full",
        "The store's quota is used up or its disk is almost full: remove pins, or give it more space.",
    )

    BAD_JSON = _architecture(
        "bad_json", "not the JSON we accept", "The file is not strict JSON: check keys, numbers and nesting."
    )
    BAD_FORMAT = _architecture(
        "bad_format", "unknown format", "The file's `format` is not one that this version evaluates."
    )
    UNKNOWN_OP = _architecture(
        "unknown_op",
        "op not in the table",
        "The architecture uses an op outside the table of `architecture/1`.",
    )
    BAD_ARGUMENT = _architecture(
        "bad_argument", "argument not accepted", "An argument is missing, unknown or out of its range."
    )
    BAD_GRAPH = _architecture(
        "bad_graph", "graph not well-formed", "Node inputs must be earlier ids; ids unique; no dead nodes."
    )
    BAD_SHAPE = _architecture(
        "bad_shape", "shapes do not fit", "Tensor shapes, names or dtypes differ from the architecture's."
    )
    TOO_EXPENSIVE = _architecture(
        "too_expensive",
        "over the work limit",
        "Parameters, FLOPs, activations or total work exceed the limit.",
    )

    BAD_HEADER = _parameters(
        "bad_header", "safetensors header wrong", "The safetensors header is malformed or too long."
    )
    BAD_SEAL = _parameters(
        "bad_seal",
        "sealed file not accepted",
        "The encrypted file is damaged, or was sealed for another submission or other operators; submit it again.",
    )
    NOT_FINITE = _parameters("not_finite", "NaN or infinity", "A parameter or an output is not a finite number.")
    OUT_OF_RANGE = _parameters(
        "out_of_range", "value out of range", "A parameter or score lies outside its allowed range."
    )

    BAD_EVALUATOR = _evaluation(
        "bad_evaluator",
        "evaluator not accepted",
        "The file is neither a valid `evaluator/1` nor a Python evaluator that is accepted.",
    )
    BAD_DATA = _evaluation(
        "bad_data",
        "data set or base not accepted",
        "The project's data set or base is malformed, or is not what the artefact that names it declares.",
    )
    EVALUATOR_ERROR = _evaluation(
        "evaluator_error",
        "evaluator raised an error",
        "The project's Python evaluator failed; the report names the line, unless a submission is sealed.",
    )
    BAD_SCORE = _evaluation(
        "bad_score", "score not usable", "The metric is undefined or outside its range on this data."
    )
    UNSTABLE = _evaluation(
        "unstable", "numerically unstable", "Rounding decides the score, so that it would depend on the machine."
    )
    TIMEOUT = _evaluation(
        "timeout", "over time", "This machine did not finish the evaluation in time. That is no verdict on the model."
    )
    MEMORY = _evaluation(
        "memory",
        "over memory",
        "This machine has too little memory for the evaluation. That is no verdict on the model.",
    )
    CRASH = _evaluation(
        "crash", "worker crashed", "The evaluation ended its worker process, or the model gives no answer."
    )
    EVALUATOR_BUSY = _evaluation(
        "evaluator_busy", "evaluator busy", "The evaluator's queue is full; it will be tried again."
    )
    EVALUATOR_UNREACHABLE = _evaluation(
        "evaluator_unreachable", "evaluator unreachable", "The evaluator service does not answer."
    )
    NO_TORCH = _evaluation(
        "no_torch",
        "torch not installed",
        "This needs torch, which is an extra: install `zarathustra-avs[evaluation]`.",
    )
    NO_SCIPY = _evaluation(
        "no_scipy",
        "scipy not installed",
        "The project's evaluator needs scipy, which is an extra: install `zarathustra-avs[solvers]`.",
    )
    UNTESTED_LIBRARY = _evaluation(
        "untested_library",
        "untested library",
        "The project's evaluator failed with a version of a library that this release was not tested with, so the "
        "operator gives no verdict. Install the versions in `locks/runtime.txt`, and restart the evaluator service.",
    )
    BASE_UNAVAILABLE = _evaluation(
        "base_unavailable",
        "base unavailable",
        "The project's pinned base is missing or damaged on this machine, or its tokenizer gives other tokens here. "
        "That is no verdict, and an operator abstains. Run `zarathustra base add` with the base's name.",
    )
    NO_GPU = _evaluation(
        "no_gpu",
        "no GPU",
        "The project's engine is `cuda`, and this evaluator uses no GPU. With `CUDA` set it uses one; without it, the"
        " operator abstains.",
    )
    TOO_LARGE = _evaluation(
        "too_large",
        "too large for this operator",
        "The project's engine is `exact-large`, and this evaluator computes such models only with `LARGE` set: without"
        " it, the operator abstains.",
    )
    SANDBOX_UNAVAILABLE = _evaluation(
        "sandbox_unavailable",
        "sandbox unavailable",
        "The evaluator cannot jail its worker; see the message and its README.",
    )

    UNPARSABLE = _record("unparsable", "record cannot be decoded", "The record is not a message of its topic's schema.")
    UNKNOWN_TYPE = _record(
        "unknown_type", "record type unknown", "The record's `type` header names no message of its topic."
    )
    BAD_ENVELOPE = _record(
        "bad_envelope",
        "envelope missing or wrong",
        "The record's operator signature is missing or does not verify.",
    )
    UNKNOWN_OPERATOR = _record(
        "unknown_operator", "operator not in the set", "The signer is not in the task's operator set."
    )
    BAD_SIGNATURE = _record("bad_signature", "signature does not verify", "The BLS or ECDSA signature does not verify.")
    BAD_KEY = _record("bad_key", "key not accepted", "The key is zero, the identity, or outside the subgroup.")
    EARLIER_RECORD_WAITS = _record(
        "earlier_record_waits", "waits for an earlier record", "An earlier record of the same key is tried again first."
    )
    TOO_MANY_RECORDS = _record(
        "too_many_records", "sender over its share", "The operator sent more records in one block than are examined."
    )
    TOO_MANY_FAILURES = _record("too_many_failures", "retries used up", "The record failed on every attempt.")

    UNKNOWN_TASK = _task("unknown_task", "task not on chain", "The operator's own node does not know the task.")
    TASK_CLOSED = _task("task_closed", "task already final", "The task is settled or expired.")
    RETRACTED = _task("retracted", "reorged away", "A chain reorganisation removed the block that opened the task.")
    WRONG_INPUT = _task("wrong_input", "input hash differs", "The proposal is for other artefacts or another seed.")
    WRONG_PERFORMER = _task("wrong_performer", "not the attempt's performer", "Another operator performs this attempt.")
    WRONG_ATTEMPT = _task(
        "wrong_attempt", "not the effective attempt", "The record belongs to an attempt that is over."
    )
    OUT_OF_TIME = _task(
        "out_of_time", "attempt ended first", "This operator did not evaluate before the attempt ended."
    )
    NO_SEED = _task("no_seed", "seed block not there", "The seed block is not yet deep enough on the operator's node.")
    NO_RANDOMNESS = _task(
        "no_randomness",
        "seed block without randomness",
        "The seed block has no PREVRANDAO: it is the first block, or the chain has no beacon chain.",
    )
    REPORT_MISMATCH = _task(
        "report_mismatch",
        "report differs from evaluation",
        "The published report does not state the evaluation.",
    )
    SCORE_MISMATCH = _task(
        "score_mismatch",
        "scores differ",
        "An attester's own evaluation, or that of `verify`, differs beyond the tolerance. Under a Python evaluator, "
        "that does not prove the verdict false.",
    )
    ALREADY_VOTED = _task(
        "already_voted", "other vote already signed", "The vote log has another vote on this attempt."
    )
    LOW_FEE = _task(
        "low_fee",
        "fee below the operator's least",
        "The evaluation fee is lower than MIN_FEE or MIN_TOKEN_FEES, so this performer leaves its attempt out.",
    )
    NOT_RECIPIENT = _task(
        "not_recipient",
        "not sealed for this operator",
        "The entry was sealed before this operator joined, changed its signing key or published its key for sealed "
        "entries, so it abstains. `zarathustra operator doctor` checks that key.",
    )
    NOT_ENABLED = _task(
        "not_enabled",
        "format not enabled",
        "The project needs a format that operators of the previous release cannot score. This performer skips its "
        "attempts until FORMATS lists it.",
    )
    STILL_RUNNING = _task(
        "still_running",
        "not final in time",
        "The wait ended first; nothing is lost. Look again with `zarathustra submission watch` or `project watch`.",
    )
    WRONG_VERDICT = _task(
        "wrong_verdict",
        "verdict does not hold",
        "This machine finds something else than the operators certified. Until its reward is released, anyone can "
        "dispute a verdict that promoted a model.",
    )
    QUORUM_UNREACHABLE = _task(
        "quorum_unreachable",
        "no quorum in time",
        "Too few operators voted before the attempt's window ended.",
    )

    RPC_UNREACHABLE = _chain("rpc_unreachable", "node unreachable", "No configured RPC endpoint answers.")
    RPC_ERROR = _chain("rpc_error", "node answered an error", "The RPC endpoint refused the call.")
    RPC_TIMEOUT = _chain(
        "rpc_timeout", "node too slow", "The RPC endpoint did not answer within the time limit of one request."
    )
    RATE_LIMITED = _chain(
        "rate_limited", "too many requests", "The RPC endpoint limits the rate of requests; it is asked again later."
    )
    STALE_HEAD = _chain(
        "stale_head",
        "no new block for long",
        "The chain's head has not moved for longer than the service allows: its nodes stand, or the chain does.",
    )
    REVERTED = _chain("reverted", "call reverts", "The contract refuses the call; the fact says why.")
    GAS_CAP = _chain(
        "gas_cap",
        "call needs too much gas",
        "The call needs more gas than a keeper pays: the project's gate or token uses it. Anyone else may send it.",
    )
    GAS_PRICE = _chain(
        "gas_price",
        "gas price above the cap",
        "Gas costs more than the service may offer, so it sends nothing. Wait, or raise its maximum gas price.",
    )
    NO_EFFECT = _chain(
        "no_effect",
        "transaction achieved nothing",
        "The call worked in a simulation but not in its block: someone else was first, or a gate or token misbehaves.",
    )
    BAD_TICKET = _chain(
        "bad_ticket",
        "ticket not usable",
        "The ticket's file is malformed, is kept already, or belongs to another account or network; see the message.",
    )
    BAD_RECEIPT = _chain(
        "bad_receipt", "receipt not usable", "The file is no receipt, or was changed since it was written."
    )
    DEEP_FORK = _chain("deep_fork", "fork below finalized", "The chain forked below a finalized block: halt and page.")
    WRONG_DEPLOYMENT = _chain(
        "wrong_deployment",
        "contracts differ from the file",
        "The contracts on chain are not those of the deployment file; get the file again from a source that you trust.",
    )
    UNKNOWN_MARKET = _chain(
        "unknown_market",
        "deployment file lacks the market",
        "The network has added a market. Get its current deployment or network file, and restart the services with it.",
    )
    UNFIT_CHAIN = _chain(
        "unfit_chain",
        "chain is not supported",
        "The chain's randomness, block numbers or headers do not work as Ethereum's do; deploy on another chain.",
    )
    EARLIER_CONTRACTS = _chain(
        "earlier_contracts",
        "contracts cannot do this",
        "The contracts of this network are of an earlier release, which cannot do this. All else goes on working.",
    )
    NOT_DISPUTABLE = _chain(
        "not_disputable",
        "verdict stands",
        "Only a verdict that promoted a model can be disputed, once, and only while its reward is withheld.",
    )
    WRONG_PHASE = _chain(
        "wrong_phase",
        "competition is in another phase",
        "The competition is not in the phase that this needs; the message names the current one.",
    )
    WRONG_TEST_SET = _chain(
        "wrong_test_set",
        "not the sealed test set",
        "The file is not the test set that was sealed when the project was published. Only that file, byte for byte, "
        "can be released.",
    )
    BAD_TERMS = _chain(
        "bad_terms",
        "terms not accepted",
        "A value in `terms.toml` is missing, malformed or outside what the contracts allow; see the message.",
    )
    MISSING_ROLE = _chain(
        "missing_role",
        "account may not do this",
        "Neither the account nor a timelock to which it can propose may do this; see `zarathustra admin roles`.",
    )
    NOT_SCHEDULED = _chain(
        "not_scheduled",
        "operation not in this state",
        "The timelock has no such operation waiting; `zarathustra admin operations` shows those that it has.",
    )
    TOO_EARLY = _chain("too_early", "delay not over", "The timelock's delay is not over; run it from the time shown.")
    LOW_BALANCE = _chain(
        "low_balance",
        "account holds too little",
        "The account holds fewer coins, or less of the project's token, than this takes. Nothing was sent: get more, "
        "and try again.",
    )
    SECRET_MODEL = _chain(
        "secret_model",
        "the entry is secret",
        "A sealed entry becomes public only if it wins. Until then, only its contributor and operators can read it.",
    )
    NO_KEY = _chain(
        "no_key",
        "winner's key not published",
        "A sealed entry has won, and an operator or its contributor must still publish its key. Try again later.",
    )
    NEW_CHAMPION = _chain(
        "new_champion",
        "the champion has changed",
        "Operators compare an entry with the current champion, not with the one that it was trained against.",
    )
    BOND_AT_RISK = _chain(
        "bond_at_risk",
        "the entry would lose its bond",
        "An entry that is invalid, or clearly worse than the champion, loses its bond.",
    )
    NO_REWARD = _chain(
        "no_reward",
        "nothing can be won",
        "The project has no money for one more winner. Nothing was sent: choose another, or ask its owner for more.",
    )
    NOT_APPROVED = _chain(
        "not_approved",
        "token gave no allowance",
        "The token took the approval, but the contract still may not take the amount; this token cannot be used.",
    )

    BUS_UNREACHABLE = _service("bus_unreachable", "Kafka unreachable", "The Kafka brokers do not answer.")
    LEASE_LOST = _service(
        "lease_lost",
        "another process took over",
        "A replica holds the lease now; this one stands by, and loses nothing.",
    )
    SIGNER_UNREACHABLE = _service(
        "signer_unreachable",
        "signer unreachable",
        "The operator's signer does not answer. Votes wait for it: start it, or correct SIGNER_URLS.",
    )
    INCOMPLETE_REQUEST = _service(
        "incomplete_request",
        "request did not arrive",
        "The request's body stopped, came too slowly or is malformed; send it again.",
    )
    DATABASE_UNREACHABLE = _service(
        "database_unreachable", "database unreachable", "The portal's database does not answer; it is tried again."
    )
    PROJECTION_DIFFERS = _service(
        "projection_differs",
        "portal differs from the chain",
        "What the portal shows is not what its chain node says. The log names the values; "
        "`python -m services.portal.rebuild` fills the portal's database again.",
    )
    NOT_FOUND = _service(
        "not_found",
        "nothing of that name",
        "The service that was asked knows no such page, project, submission, task or operator.",
    )
    TAKEN_DOWN = _service(
        "taken_down",
        "taken down",
        "Whoever runs this server has put the project or file on its denylist. If you have already entered, "
        "`zarathustra submission resume` still works.",
    )
    TOO_MANY_REQUESTS = _service(
        "too_many_requests", "share used up", "This address asked too often or sent too much; wait, and try again."
    )
    WEBHOOK_FAILED = _service(
        "webhook_failed", "message not delivered", "The receiver of a webhook or message refused or did not answer."
    )
    NO_DROP_BOX = _service(
        "no_drop_box",
        "no place for the parameters",
        "The network file names no IPFS node of yours, and the project's metadata names no drop box: "
        "add `ipfs_api_url` to the network file.",
    )
    DROP_BOX_FAILED = _service(
        "drop_box_failed",
        "drop box did not take it",
        "The project's drop box refused or did not answer. If the bond is paid, run `zarathustra submission resume` "
        "before the time to reveal is over; with `ipfs_api_url` in the network file it uses your own IPFS node.",
    )
    GATEWAY_FAILED = _service(
        "gateway_failed",
        "gateway failed",
        "An operator's gateway is unreachable, too slow, at a private address, or sent an invalid response.",
    )
    WRONG_GATEWAY = _service(
        "wrong_gateway",
        "gateway does not match the chain",
        "The server at an operator's URL does not name this deployment and that operator. The operator must correct "
        "the URL on chain, or the gateway's OPERATORS setting.",
    )
    KEY_IN_USE = _service(
        "key_in_use",
        "voting key is in use elsewhere",
        "A vote with this operator's key is missing from its slashing-protection database, so the validator stopped. "
        "Stop every other validator with this key, and import its votes or wait until the task has ended.",
    )
    PINNING_FAILED = _service(
        "pinning_failed",
        "pinning service has no copy",
        "The pinning service refused, did not answer, or could not copy the model from your IPFS node. Run "
        "`zarathustra submission resume` before the time to reveal is over; unset ZARATHUSTRA_PINNING_URL to go on "
        "without a copy.",
    )
    RELAYER_FAILED = _service(
        "relayer_failed",
        "the relayer did not respond",
        "The relayer is down or busy. Try again later, or pay the gas and the bond yourself.",
    )
    RELAYER_DECLINED = _service(
        "relayer_declined",
        "the relayer declined",
        "The relayer has reached a limit, or does not serve this competition. You do not need it: send ETH to your "
        "account, and pay the gas and the bond yourself.",
    )
    UNREADABLE = _service(
        "unreadable",
        "file cannot be read",
        "The file is missing, is no plain file, or may not be read; see the message.",
    )
    FILE_EXISTS = _service(
        "file_exists", "file is there already", "Nothing was written: name another file, or a new folder."
    )
    NOT_ACTIVE = _service(
        "not_active",
        "operator takes no part",
        "The operator is not registered, jailed, leaving, or not in the newest sealed set; see the message.",
    )
    NOT_EARNING = _service(
        "not_earning",
        "operator loses fees or stake",
        "A service of the operator does not work, its votes do not count, or it was slashed; see the message.",
    )
    WRONG_CLOCK = _service(
        "wrong_clock", "machine's clock is wrong", "The chain's newest block is from this machine's future."
    )
    DISK_FULL = _service("disk_full", "disk is almost full", "The disk has too little space left for the services.")
    BAD_SETTING = _service(
        "bad_setting", "setting missing or wrong", "A setting is missing, malformed or unknown; see the message."
    )

    @property
    def code(self) -> str:
        return self.value.code

    @property
    def short(self) -> str:
        return SUMMARIES.get(self.code, self.value.short)

    @property
    def long(self) -> str:
        return EXPLANATIONS.get(self.code, self.value.long)

    @property
    def group(self) -> str:
        return self.value.group

    @classmethod
    def from_code(cls, code: str) -> "Reason":
        """Return the reason with this code. Raises KeyError."""
        return _BY_CODE[code]


@dataclass(frozen=True)
class LaterReason:
    """An error reason code that a newer software version added, and for which this version has no explanation."""

    code: str

    @property
    def short(self) -> str:
        return self.code

    @property
    def long(self) -> str:
        return self.code


def index_by_code(reasons: Mapping[str, Reason]) -> Mapping[str, Reason]:
    """Index enum members, including aliases, by their code. Raises ValueError if two share a code."""
    by_code: dict[str, Reason] = {}
    for name, reason in reasons.items():
        first = by_code.setdefault(reason.code, reason)
        if first.name != name:
            raise ValueError(f"{first.name} and {name} share the reason code {reason.code}")
    return by_code


_BY_CODE = index_by_code(Reason.__members__)

# Failures of this machine rather than of the model. An operator that hits one abstains.
MACHINE_REASONS = frozenset(
    {Reason.TIMEOUT, Reason.MEMORY, Reason.CRASH, Reason.NO_GPU, Reason.NO_TORCH, Reason.NO_SCIPY, Reason.TOO_LARGE}
)
# Repeating an evaluation does not help with these. An untested library must not even be certified as UNFINISHED.
LASTING_REASONS = MACHINE_REASONS | {Reason.UNTESTED_LIBRARY}
