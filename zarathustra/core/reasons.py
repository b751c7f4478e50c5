"""Reason codes: every way in which a task, a record, an artefact or a command can fail.

Logs, metrics, dead-letter headers, reports and error messages all use the same code. Never remove or rename one,
because reports and dead letters store them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from functools import partial

from zarathustra.core.reason_texts import REWORDED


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

    OVERSIZE = _artefact("oversize", "too large", "The artefact exceeds its size limit. Publish a smaller one.")
    CID_MISMATCH = _artefact(
        "cid_mismatch", "bytes do not match CID", "The downloaded bytes do not hash to the requested CID."
    )
    BAD_CID = _artefact("bad_cid", "CID not accepted", "Use CIDv0 or v1, raw or dag-pb, sha2-256.")
    BAD_DAG = _artefact(
        "bad_dag", "file DAG not accepted", "The blocks do not form a plain UnixFS file within the limits."
    )
    UNAVAILABLE = _artefact(
        "unavailable", "cannot be fetched", "No configured IPFS node serves the artefact. Pin it and try again."
    )
    STORE_FULL = _artefact(
        "store_full",
        "content store is full",
        "The store's quota is used up or its disk is almost full: remove pins, or give it more space.",
    )

    BAD_JSON = _architecture(
        "bad_json", "invalid JSON", "The file is not strict JSON: check keys, numbers and nesting."
    )
    BAD_FORMAT = _architecture("bad_format", "unknown format", "This release does not support the file's `format`.")
    UNKNOWN_OP = _architecture(
        "unknown_op", "unsupported op", "The architecture uses an op that its format does not support."
    )
    BAD_ARGUMENT = _architecture("bad_argument", "invalid argument", "An argument is missing, unknown or out of range.")
    BAD_GRAPH = _architecture(
        "bad_graph",
        "invalid graph",
        "Nodes must have unique ids, take only earlier nodes as inputs, and contribute to an output.",
    )
    BAD_SHAPE = _architecture(
        "bad_shape", "shapes do not match", "Tensor shapes, names or dtypes differ from the architecture's."
    )
    TOO_EXPENSIVE = _architecture(
        "too_expensive",
        "over the work limit",
        "Parameters, FLOPs, activations or total work exceed the limit.",
    )

    BAD_HEADER = _parameters(
        "bad_header", "invalid safetensors header", "The safetensors header is malformed or too long."
    )
    NOT_FINITE = _parameters("not_finite", "NaN or infinity", "A weight or an output is not a finite number.")
    OUT_OF_RANGE = _parameters(
        "out_of_range", "value out of range", "A weight or a score is outside its allowed range."
    )

    BAD_EVALUATOR = _evaluation(
        "bad_evaluator",
        "invalid evaluator",
        "The file is neither a valid JSON evaluator nor an accepted Python evaluator.",
    )
    BAD_DATA = _evaluation(
        "bad_data",
        "invalid data set or base model",
        "The project's data set or base model is malformed, or does not match its declaration.",
    )
    EVALUATOR_ERROR = _evaluation(
        "evaluator_error",
        "evaluator raised an error",
        "The project's Python evaluator failed; the report names the line.",
    )
    BAD_SCORE = _evaluation("bad_score", "invalid score", "The metric is undefined or outside its range on this data.")
    UNSTABLE = _evaluation(
        "unstable", "numerically unstable", "The score depends on rounding, so different machines would disagree."
    )
    TIMEOUT = _evaluation(
        "timeout",
        "timed out",
        "This machine did not finish the evaluation in time. This is not a verdict on the model.",
    )
    MEMORY = _evaluation(
        "memory",
        "out of memory",
        "This machine has too little memory for the evaluation. This is not a verdict on the model.",
    )
    CRASH = _evaluation(
        "crash", "worker crashed", "The worker process died during the evaluation, or the model did not respond."
    )
    EVALUATOR_BUSY = _evaluation(
        "evaluator_busy", "evaluator busy", "The evaluator service's queue is full. The job will be retried."
    )
    EVALUATOR_UNREACHABLE = _evaluation(
        "evaluator_unreachable", "evaluator unreachable", "The evaluator service does not respond."
    )
    NO_TORCH = _evaluation(
        "no_torch", "torch not installed", "This needs PyTorch. Install `zarathustra-avs[evaluation]`."
    )
    NO_SCIPY = _evaluation(
        "no_scipy", "scipy not installed", "The project's evaluator needs SciPy. Install `zarathustra-avs[solvers]`."
    )
    NO_GPU = _evaluation(
        "no_gpu",
        "no GPU",
        "The project's engine is `cuda`, but this evaluator service has no GPU enabled. The operator abstains unless "
        "`CUDA` is set.",
    )
    TOO_LARGE = _evaluation(
        "too_large",
        "too large for this operator",
        "The project's engine is `exact-large`, which this evaluator service has not enabled. The operator abstains "
        "unless `LARGE` is set.",
    )
    SANDBOX_UNAVAILABLE = _evaluation(
        "sandbox_unavailable",
        "sandbox unavailable",
        "The evaluator service cannot sandbox its worker. See the message and the service's README.",
    )

    UNPARSABLE = _record("unparsable", "record cannot be decoded", "The record does not match its topic's schema.")
    UNKNOWN_TYPE = _record(
        "unknown_type", "unknown record type", "The record's `type` header is not a message type of its topic."
    )
    BAD_ENVELOPE = _record(
        "bad_envelope", "envelope missing or invalid", "The record's operator signature is missing or does not verify."
    )
    UNKNOWN_OPERATOR = _record(
        "unknown_operator", "operator not in the set", "The signer is not in the task's operator set."
    )
    BAD_SIGNATURE = _record("bad_signature", "signature does not verify", "The BLS or ECDSA signature does not verify.")
    BAD_KEY = _record("bad_key", "invalid key", "The key is zero, the identity, or outside the subgroup.")
    EARLIER_RECORD_WAITS = _record(
        "earlier_record_waits",
        "waits for an earlier record",
        "An earlier record with the same key has to be retried first.",
    )
    TOO_MANY_RECORDS = _record(
        "too_many_records",
        "sender over its rate limit",
        "The operator sent more records in one block than the rate limit allows.",
    )
    TOO_MANY_FAILURES = _record("too_many_failures", "retries exhausted", "The record failed on every attempt.")

    UNKNOWN_TASK = _task("unknown_task", "task not on chain", "The operator's RPC node does not know the task.")
    TASK_CLOSED = _task("task_closed", "task already final", "The task is settled or expired.")
    RETRACTED = _task("retracted", "reorged away", "A chain reorg removed the block that opened the task.")
    WRONG_INPUT = _task(
        "wrong_input", "input hash differs", "The proposal is for different artefacts or a different seed."
    )
    WRONG_PERFORMER = _task("wrong_performer", "not the attempt's performer", "Another operator performs this attempt.")
    WRONG_ATTEMPT = _task("wrong_attempt", "not the current attempt", "The record belongs to an attempt that is over.")
    OUT_OF_TIME = _task(
        "out_of_time", "attempt ended first", "This operator did not finish evaluating before the attempt ended."
    )
    NO_SEED = _task(
        "no_seed",
        "seed block not confirmed",
        "The seed block does not have enough confirmations on the operator's RPC node yet.",
    )
    NO_RANDOMNESS = _task(
        "no_randomness",
        "seed block without randomness",
        "The seed block has no PREVRANDAO: it is the first block, or the chain has no beacon chain.",
    )
    REPORT_MISMATCH = _task(
        "report_mismatch", "report differs from evaluation", "The published report does not match the evaluation."
    )
    SCORE_MISMATCH = _task(
        "score_mismatch",
        "scores differ",
        "The attester's scores differ from the performer's by more than the tolerance.",
    )
    ALREADY_VOTED = _task(
        "already_voted",
        "other vote already signed",
        "The slashing-protection database already holds a different vote for this attempt.",
    )
    LOW_FEE = _task(
        "low_fee",
        "fee below the operator's minimum",
        "The evaluation fee is below MIN_FEE or MIN_TOKEN_FEES, so this performer skips its attempt.",
    )
    NOT_ENABLED = _task(
        "not_enabled",
        "format not enabled",
        "The project needs a format or engine that operators of earlier releases reject. This performer skips its "
        "attempts until FORMATS lists it.",
    )
    STILL_RUNNING = _task(
        "still_running",
        "not final in time",
        "The wait timed out, but nothing is lost. Keep watching with `zarathustra submission watch` or `project "
        "watch`.",
    )
    WRONG_VERDICT = _task(
        "wrong_verdict",
        "verdict not reproduced",
        "This machine's result differs from the one that the operators certified. Anyone can dispute a verdict that "
        "promoted a model until its reward is released.",
    )
    QUORUM_UNREACHABLE = _task(
        "quorum_unreachable",
        "no quorum in time",
        "Too few operators voted before the attempt's window ended.",
    )

    RPC_UNREACHABLE = _chain("rpc_unreachable", "node unreachable", "No configured RPC endpoint responds.")
    RPC_ERROR = _chain("rpc_error", "node returned an error", "The RPC endpoint rejected the request.")
    RPC_TIMEOUT = _chain(
        "rpc_timeout", "node too slow", "The RPC endpoint did not respond before the request timed out."
    )
    RATE_LIMITED = _chain(
        "rate_limited", "too many requests", "The RPC endpoint is rate-limiting requests. The request is retried later."
    )
    STALE_HEAD = _chain(
        "stale_head",
        "no recent block",
        "No new block has arrived within the service's limit. Either the RPC nodes or the chain have stalled.",
    )
    REVERTED = _chain("reverted", "call reverts", "The contract rejected the call. The message says why.")
    GAS_CAP = _chain(
        "gas_cap",
        "call needs too much gas",
        "The project's gate or token makes the call need more gas than a keeper pays. Anyone else can send it.",
    )
    NO_EFFECT = _chain(
        "no_effect",
        "transaction had no effect",
        "The call succeeded in simulation but not on chain. Someone else was first, or a gate or token misbehaves.",
    )
    BAD_TICKET = _chain(
        "bad_ticket",
        "invalid ticket",
        "The ticket file is malformed, already exists, or belongs to another account or network. See the message.",
    )
    BAD_RECEIPT = _chain("bad_receipt", "invalid receipt", "The file is not a receipt, or has been modified.")
    DEEP_FORK = _chain(
        "deep_fork",
        "fork below finalized",
        "The chain forked below a finalized block. The service halts, and an operator must investigate.",
    )
    WRONG_DEPLOYMENT = _chain(
        "wrong_deployment",
        "contracts differ from the file",
        "The contracts on chain do not match the deployment file. Get the file again from a source that you trust.",
    )
    UNFIT_CHAIN = _chain(
        "unfit_chain",
        "chain is not supported",
        "The chain's randomness, block numbers or headers do not work as Ethereum's do; deploy on another chain.",
    )
    EARLIER_CONTRACTS = _chain(
        "earlier_contracts",
        "contracts cannot do this",
        "This network runs an earlier release of the contracts, which lacks this feature. Everything else still works.",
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
        "invalid terms",
        "A value in `terms.toml` is missing, malformed or outside what the contracts allow; see the message.",
    )
    MISSING_ROLE = _chain(
        "missing_role",
        "account may not do this",
        "The account lacks the required role, both directly and through a timelock. See `zarathustra admin roles`.",
    )
    NOT_SCHEDULED = _chain(
        "not_scheduled",
        "operation not scheduled",
        "The timelock has no such pending operation. List them with `zarathustra admin operations`.",
    )
    TOO_EARLY = _chain(
        "too_early", "delay not over", "The timelock's delay has not passed yet. Try again at the time shown."
    )
    LOW_BALANCE = _chain(
        "low_balance",
        "insufficient balance",
        "The account has too little ETH, or too little of the project's token. Nothing was sent. Add funds and try "
        "again.",
    )
    NO_REWARD = _chain(
        "no_reward",
        "nothing can be won",
        "The project cannot pay another winner. Nothing was sent. Choose another project, or ask its owner to add "
        "funds.",
    )
    NOT_APPROVED = _chain(
        "not_approved",
        "token gave no allowance",
        "The token accepted the approval but did not grant the allowance, so it cannot be used.",
    )

    BUS_UNREACHABLE = _service("bus_unreachable", "Kafka unreachable", "The Kafka brokers do not respond.")
    LEASE_LOST = _service(
        "lease_lost",
        "another process took over",
        "Another replica holds the lease. This one is on standby, and nothing is lost.",
    )
    SIGNER_UNREACHABLE = _service(
        "signer_unreachable",
        "signer unreachable",
        "The operator's signer does not respond, so votes are delayed. Start it, or correct SIGNER_URLS.",
    )
    INCOMPLETE_REQUEST = _service(
        "incomplete_request",
        "incomplete request",
        "The request body was cut off, arrived too slowly or is malformed. Send it again.",
    )
    DATABASE_UNREACHABLE = _service(
        "database_unreachable",
        "database unreachable",
        "The portal's database does not respond. The request will be retried.",
    )
    PROJECTION_DIFFERS = _service(
        "projection_differs",
        "portal differs from the chain",
        "The portal's data does not match its RPC node. The log shows the values. Run `python -m "
        "services.portal.rebuild` to rebuild the database.",
    )
    NOT_FOUND = _service("not_found", "not found", "There is no such page, project, submission, task or operator.")
    TOO_MANY_REQUESTS = _service(
        "too_many_requests",
        "rate limit exceeded",
        "This address sent too many requests or too much data. Wait and try again.",
    )
    WEBHOOK_FAILED = _service(
        "webhook_failed", "message not delivered", "The receiver rejected the webhook or message, or did not respond."
    )
    NO_DROP_BOX = _service(
        "no_drop_box",
        "nowhere to upload the model",
        "The network file has no IPFS node, and the project's metadata has no upload service. Add `ipfs_api_url` to "
        "the network file.",
    )
    DROP_BOX_FAILED = _service(
        "drop_box_failed",
        "upload failed",
        "The project's upload service rejected the file or did not respond. If you paid the bond, run `zarathustra "
        "submission resume` before the reveal deadline. Set `ipfs_api_url` in the network file to use your own IPFS "
        "node instead.",
    )
    PINNING_FAILED = _service(
        "pinning_failed",
        "pinning service has no copy",
        "The pinning service rejected the request, did not respond, or could not copy the model from your IPFS node. "
        "Run `zarathustra submission resume` before the reveal deadline. Unset ZARATHUSTRA_PINNING_URL to continue "
        "without a copy.",
    )
    UNREADABLE = _service(
        "unreadable",
        "file cannot be read",
        "The file is missing, is not a regular file, or is not readable. See the message.",
    )
    FILE_EXISTS = _service(
        "file_exists", "file already exists", "Nothing was written. Choose another file name or a new folder."
    )
    NOT_ACTIVE = _service(
        "not_active",
        "operator not active",
        "The operator is unregistered, jailed, leaving, or not in the latest sealed set. See the message.",
    )
    WRONG_CLOCK = _service(
        "wrong_clock",
        "machine's clock is wrong",
        "The latest block's timestamp is in the future according to this machine's clock.",
    )
    DISK_FULL = _service("disk_full", "disk is almost full", "The disk has too little space left for the services.")
    BAD_SETTING = _service(
        "bad_setting", "missing or invalid setting", "A setting is missing, malformed or unknown; see the message."
    )

    @property
    def code(self) -> str:
        return self.value.code

    @property
    def short(self) -> str:
        return self.value.short

    @property
    def long(self) -> str:
        return REWORDED.get(self.code, self.value.long)

    @property
    def group(self) -> str:
        return self.value.group

    @classmethod
    def from_code(cls, code: str) -> "Reason":
        """Return the reason with this code. Raises KeyError."""
        return _BY_CODE[code]


@dataclass(frozen=True)
class LaterReason:
    """A reason code from a later release, for which this release has no explanation."""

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
