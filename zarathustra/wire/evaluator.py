"""The request and the result of the evaluator service, and their bytes."""

import re
from dataclasses import asdict, dataclass, field, fields
from enum import IntEnum

from google.protobuf.message import DecodeError

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_ARTEFACT_BYTES, MAX_DATA_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import MAX_ALPHA_PPM, MAX_K, Gain
from zarathustra.core.reasons import LaterReason, Reason
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, Ppm, Seed, validate_length, validate_range
from zarathustra.v1 import evaluator_pb2
from zarathustra.wire.serialize import serialize
from zarathustra.wire.varint import encode_varint

WORKERS_HEADER = "X-Workers"  # of an answer: how many models are scored at one time
SLOTS_HEADER = "X-Slots"  # of an answer: how many requests of one priority a client may have open
PRIORITY_HEADER = "X-Priority"  # of a request: a `Priority`. Not in the body, which is the key of the cache
MAX_RESULT_BYTES = 64 * 1024  # two scores per round (at most 128 rounds) and a few words need far less
MAX_DETAIL_LENGTH = 200  # the report has 4 KiB for it and the rounds
_CODE = re.compile("[a-z][a-z0-9_]{0,63}")
LENGTH_DELIMITED = 2  # protobuf's wire type of bytes
# Two models, a data set and a base, with 2 MiB for the rest.
MAX_REQUEST_BYTES = 2 * MAX_ARTEFACT_BYTES + 2 * MAX_DATA_BYTES + 2 * 1024 * 1024


class Priority(IntEnum):
    """The order in which an operator's evaluations are served: lower numbers first."""

    PROPOSAL = 0  # the whole network waits for the performer
    VOTE = 1  # also the default
    EARLY = 2  # started at the seed block, before there is a proposal
    LOW = 3  # of a deprioritized project


@dataclass(frozen=True)
class EvaluateRequest:
    """All that one evaluation depends on. The artefacts are strangers' bytes, and their content is not checked here."""

    input_hash: bytes  # 32 bytes; names the evaluation in logs
    architecture: bytes
    evaluator: bytes
    champion: bytes
    challenger: bytes
    seed: Seed
    rounds: int
    k: int  # how many challengers of the project were evaluated before: the bound gets stricter with each
    alpha_ppm: Ppm
    data: bytes = b""  # the data set that the evaluator names
    base: bytes = b""  # the base that the architecture names
    formats: tuple[str, ...] = ()  # the opt-in formats that the caller knows; only the evaluator service reads this

    def __post_init__(self) -> None:
        validate_length("input_hash", self.input_hash, 32)
        validate_length("seed", self.seed, 32)
        validate_range("rounds", self.rounds, 1, 65_535)
        validate_range("k", self.k, 0, MAX_K)
        validate_range("alpha_ppm", self.alpha_ppm, 1, MAX_ALPHA_PPM)


@dataclass(frozen=True)
class EvaluateResult:
    """The conclusion of one evaluation. VALID has both models' rounds and the gain; any other code has a reason.

    INVALID has the champion's rounds if the challenger failed while it was scored, because the champion runs first.
    `engine` names what computed the rounds. `detail` says where a Python evaluator failed: a stranger's words, made
    fit for reports. `losses_digest` is the secret behind an attester's evaluation proof; earlier evaluators send none.
    """

    code: Code
    reason: Reason | LaterReason | None
    champion_rounds: tuple[Micro, ...]
    challenger_rounds: tuple[Micro, ...]
    gain: Gain | None = None
    engine: str = ""
    detail: str = ""
    losses_digest: bytes = field(default=b"", repr=False)

    def __post_init__(self) -> None:
        validate_range("length of detail", len(self.detail), 0, MAX_DETAIL_LENGTH)
        validate_range("code", self.code, Code.VALID, Code.UNFINISHED)
        if (self.code == Code.VALID) != (self.reason is None):
            raise Invalid(Reason.UNPARSABLE, "a result has a reason exactly when it is not valid", code=self.code)
        if (self.code == Code.VALID) != (self.gain is not None):
            raise Invalid(Reason.UNPARSABLE, "a result has a gain exactly when it is valid", code=self.code)
        if self.code == Code.VALID and len(self.champion_rounds) != len(self.challenger_rounds):
            raise Invalid(Reason.UNPARSABLE, "rounds are not paired")
        for score in (*self.champion_rounds, *self.challenger_rounds):
            validate_range("score", score, -MAX_SCORE_MICRO, MAX_SCORE_MICRO)


def encode_request_pieces(request: EvaluateRequest) -> tuple[bytes, ...]:
    """Return the request's bytes in pieces that hold the models without a copy: each may have 256 MiB.

    Equal requests give equal bytes, so that their hash can name a result. They are those of protobuf's deterministic
    encoder.
    """
    before = evaluator_pb2.EvaluateRequest(
        input_hash=request.input_hash, architecture=request.architecture, evaluator=request.evaluator
    )
    after = evaluator_pb2.EvaluateRequest(
        seed=request.seed, rounds=request.rounds, k=request.k, alpha_ppm=request.alpha_ppm
    )
    return (
        serialize(before),
        *_encode_bytes_field("champion", request.champion),
        *_encode_bytes_field("challenger", request.challenger),
        serialize(after),
        *_encode_bytes_field("data", request.data),
        *_encode_bytes_field("base", request.base),
        serialize(evaluator_pb2.EvaluateRequest(formats=request.formats)),
    )


def _encode_bytes_field(name: str, value: bytes) -> tuple[bytes, ...]:
    """Encode one field: tag, length, and the value itself; nothing for an empty value, as proto3 says."""
    if not value:
        return ()
    number = evaluator_pb2.EvaluateRequest.DESCRIPTOR.fields_by_name[name].number
    return encode_varint(number << 3 | LENGTH_DELIMITED) + encode_varint(len(value)), value


def decode_request(data: bytes | bytearray) -> EvaluateRequest:
    """Return the request in `data`. Raises Invalid(UNPARSABLE)."""
    message = evaluator_pb2.EvaluateRequest()
    try:
        message.ParseFromString(data)  # type: ignore[arg-type]  # takes any buffer; its stubs say bytes
    except DecodeError as error:
        raise Invalid(Reason.UNPARSABLE, "parse protobuf", type="EvaluateRequest") from error
    values = {one.name: getattr(message, one.name) for one in fields(EvaluateRequest)}
    return EvaluateRequest(**values | {"formats": tuple(message.formats)})


def encode_result(result: EvaluateResult) -> bytes:
    gain = result.gain
    message = evaluator_pb2.EvaluateResult(
        code=result.code,
        reason="" if result.reason is None else result.reason.code,
        champion_rounds=result.champion_rounds,
        challenger_rounds=result.challenger_rounds,
        engine=result.engine,
        detail=result.detail,
        losses_digest=result.losses_digest,
        gain=None if gain is None else evaluator_pb2.Gain(**asdict(gain)),
    )
    return serialize(message)


def decode_result(data: bytes) -> EvaluateResult:
    """Return the result in `data`. Raises Invalid(UNPARSABLE)."""
    message = evaluator_pb2.EvaluateResult()
    try:
        message.ParseFromString(data)
        code = Code(message.code)
        reason = _read_reason(message.reason) if message.reason else None
    except (DecodeError, ValueError) as error:
        raise Invalid(Reason.UNPARSABLE, "parse protobuf", type="EvaluateResult") from error
    return EvaluateResult(
        code=code,
        reason=reason,
        champion_rounds=tuple(Micro(score) for score in message.champion_rounds),
        challenger_rounds=tuple(Micro(score) for score in message.challenger_rounds),
        gain=_decode_gain(message.gain) if message.HasField("gain") else None,
        engine=message.engine,
        detail=message.detail,
        losses_digest=message.losses_digest,
    )


def _read_reason(code: str) -> Reason | LaterReason:
    """Return the reason; one of a later release's evaluator is kept as text. Raises ValueError for what is no code."""
    if not _CODE.fullmatch(code):
        raise ValueError("the reason is no code")
    try:
        return Reason.from_code(code)
    except KeyError:
        return LaterReason(code)


def _decode_gain(message: evaluator_pb2.Gain) -> Gain:
    bounds = Micro(message.lower_bound), Micro(message.other_bound)
    return Gain(*bounds, message.is_approximate, message.is_limited, message.is_jackknife)
