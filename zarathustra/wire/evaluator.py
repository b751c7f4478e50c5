"""Request and result types of the evaluator service, and their protobuf encoding."""

import re
from contextlib import suppress
from dataclasses import asdict, dataclass, field, fields
from enum import IntEnum

from google.protobuf.message import DecodeError

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_TASK_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import MAX_ALPHA_PPM, MAX_K, Gain
from zarathustra.core.reasons import LaterReason, Reason
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, Ppm, Seed, validate_length, validate_range
from zarathustra.v1 import evaluator_pb2
from zarathustra.wire.serialize import serialize
from zarathustra.wire.varint import decode_varint, encode_varint

SLOTS_HEADER = "X-Slots"  # response header: how many requests per priority a client may have open
FORMATS_HEADER = "X-Formats"  # response header: the formats that the service knows
PRIORITY_HEADER = "X-Priority"  # request header: a `Priority`. Kept out of the body, which is the cache key
CACHED_FILES_PATH = "/cache/files"
CACHED_EVALUATE_PATH = "/cache/evaluate"
CACHEABLE_FIELDS = ("challenger", "champion", "data", "base")  # the last is the most likely to be needed again
MIN_CACHED_BYTES = 1 << 20  # a smaller file is cheaper to send than to ask about
MAX_RESULT_BYTES = 64 * 1024  # far more than two scores per round (at most 128 rounds) and a short text
MAX_DETAIL_LENGTH = 200  # shares the report's 4 KiB with the round scores
_CODE = re.compile("[a-z][a-z0-9_]{0,63}")
VARINT, LENGTH_DELIMITED = 0, 2  # protobuf's wire types of integers and of bytes
MAX_SPLIT_FIELDS = 256  # a request with more is left to protobuf, which is faster
# Two models, a data set and a base model, plus 2 MiB for the rest.
MAX_REQUEST_BYTES = MAX_TASK_BYTES + 2 * 1024 * 1024


class Priority(IntEnum):
    """Scheduling priority of an evaluation. Lower numbers are served first."""

    PROPOSAL = 0  # the whole network waits for the performer
    VOTE = 1  # also the default
    EARLY = 2  # started at the seed block, before there is a proposal
    LOW = 3  # for a deprioritized project


@dataclass(frozen=True)
class EvaluateRequest:
    """All inputs of one evaluation. The artefacts are untrusted bytes and are not validated here."""

    input_hash: bytes  # 32 bytes; identifies the evaluation in logs
    architecture: bytes
    evaluator: bytes
    champion: bytes = field(repr=False)  # either model may be secret
    challenger: bytes = field(repr=False)
    seed: Seed
    rounds: int
    k: int  # number of the project's earlier evaluated challengers; each one makes the confidence bound stricter
    alpha_ppm: Ppm
    data: bytes = b""  # the data set that the evaluator names
    base: bytes = b""  # the base model that the architecture names
    formats: tuple[str, ...] = ()  # the formats that the caller knows; only the evaluator service reads this
    entries: int = 0  # a competition's registered entries, or 0 if its market does not count them

    def __post_init__(self) -> None:
        validate_length("input_hash", self.input_hash, 32)
        validate_length("seed", self.seed, 32)
        validate_range("rounds", self.rounds, 1, 65_535)
        validate_range("k", self.k, 0, MAX_K)
        validate_range("alpha_ppm", self.alpha_ppm, 1, MAX_ALPHA_PPM)


@dataclass(frozen=True)
class EvaluateResult:
    """Outcome of one evaluation. VALID has both models' round scores and the gain; other codes have a reason.

    If the challenger failed during scoring, INVALID still has the champion's scores, because the champion runs first.
    `engine` identifies the engine that computed the scores. `detail` says where a Python evaluator failed; it is
    untrusted text, sanitized for reports. `losses_digest` is the secret behind an attester's evaluation proof; older
    evaluators omit it.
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
    """Serialize a request as a sequence of byte strings, to avoid copying models of up to 256 MiB each.

    Joined, they equal the output of protobuf's deterministic encoder, so their hash can serve as the result's cache
    key.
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
        serialize(evaluator_pb2.EvaluateRequest(formats=request.formats, entries=request.entries)),
    )


def _encode_bytes_field(name: str, value: bytes) -> tuple[bytes, ...]:
    """Encode a protobuf bytes field as its header and its value. As in proto3, an empty value is omitted."""
    if not value:
        return ()
    number = evaluator_pb2.EvaluateRequest.DESCRIPTOR.fields_by_name[name].number
    return encode_varint(number << 3 | LENGTH_DELIMITED) + encode_varint(len(value)), value


def decode_request(data: bytes | bytearray) -> EvaluateRequest:
    """Parse a serialized evaluation request. Raises Invalid(UNPARSABLE)."""
    message = evaluator_pb2.EvaluateRequest()
    files, rest = _split_files(data)
    try:
        message.ParseFromString(rest)  # type: ignore[arg-type]  # takes any buffer; its stubs say bytes
    except DecodeError as error:
        raise Invalid(Reason.UNPARSABLE, "parse protobuf", type="EvaluateRequest") from error
    values = {one.name: getattr(message, one.name) for one in fields(EvaluateRequest)}
    values.update(files, formats=tuple(message.formats))
    return EvaluateRequest(**values)


def _split_files(data: bytes | bytearray) -> tuple[dict[str, bytes], bytes | bytearray]:
    """Return a request's large files by name, and its other fields. protobuf would copy each file twice.

    A request that is not a short list of integers and bytes is returned whole, for protobuf to judge.
    """
    declared = evaluator_pb2.EvaluateRequest.DESCRIPTOR.fields_by_name
    names = {declared[name].number << 3 | LENGTH_DELIMITED: name for name in CACHEABLE_FIELDS}
    files, rest, start = dict[str, bytes](), bytearray(), 0
    with memoryview(data) as view, suppress(ValueError):
        for _ in range(MAX_SPLIT_FIELDS):
            if start == len(data):
                return files, rest
            tag, position = decode_varint(data, start)
            number, position = decode_varint(data, position)
            end = position + number if tag & 7 == LENGTH_DELIMITED else position
            if tag & 7 not in (VARINT, LENGTH_DELIMITED) or end > len(data):
                break
            if tag in names:
                files[names[tag]] = bytes(view[position:end])
            else:
                rest += view[start:end]
            start = end
    return {}, data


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
    """Parse a serialized evaluation result. Raises Invalid(UNPARSABLE)."""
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
    """Parse a reason code, keeping one from a newer release as text. Raises ValueError if it is malformed."""
    if not _CODE.fullmatch(code):
        raise ValueError("malformed reason code")
    try:
        return Reason.from_code(code)
    except KeyError:
        return LaterReason(code)


def _decode_gain(message: evaluator_pb2.Gain) -> Gain:
    bounds = Micro(message.lower_bound), Micro(message.other_bound)
    return Gain(
        *bounds,
        is_approximate=message.is_approximate,
        is_limited=message.is_limited,
        is_jackknife=message.is_jackknife,
        is_plain=message.is_plain,
        is_worst_half=message.is_worst_half,
    )
