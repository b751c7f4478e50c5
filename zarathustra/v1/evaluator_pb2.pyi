from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EvaluateRequest(_message.Message):
    __slots__ = ("input_hash", "architecture", "evaluator", "champion", "challenger", "seed", "rounds", "k", "alpha_ppm", "data", "base", "formats", "entries")
    INPUT_HASH_FIELD_NUMBER: _ClassVar[int]
    ARCHITECTURE_FIELD_NUMBER: _ClassVar[int]
    EVALUATOR_FIELD_NUMBER: _ClassVar[int]
    CHAMPION_FIELD_NUMBER: _ClassVar[int]
    CHALLENGER_FIELD_NUMBER: _ClassVar[int]
    SEED_FIELD_NUMBER: _ClassVar[int]
    ROUNDS_FIELD_NUMBER: _ClassVar[int]
    K_FIELD_NUMBER: _ClassVar[int]
    ALPHA_PPM_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    FORMATS_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    input_hash: bytes
    architecture: bytes
    evaluator: bytes
    champion: bytes
    challenger: bytes
    seed: bytes
    rounds: int
    k: int
    alpha_ppm: int
    data: bytes
    base: bytes
    formats: _containers.RepeatedScalarFieldContainer[str]
    entries: int
    def __init__(self, input_hash: _Optional[bytes] = ..., architecture: _Optional[bytes] = ..., evaluator: _Optional[bytes] = ..., champion: _Optional[bytes] = ..., challenger: _Optional[bytes] = ..., seed: _Optional[bytes] = ..., rounds: _Optional[int] = ..., k: _Optional[int] = ..., alpha_ppm: _Optional[int] = ..., data: _Optional[bytes] = ..., base: _Optional[bytes] = ..., formats: _Optional[_Iterable[str]] = ..., entries: _Optional[int] = ...) -> None: ...

class EvaluateResult(_message.Message):
    __slots__ = ("code", "reason", "champion_rounds", "challenger_rounds", "engine", "gain", "detail", "losses_digest")
    CODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    CHAMPION_ROUNDS_FIELD_NUMBER: _ClassVar[int]
    CHALLENGER_ROUNDS_FIELD_NUMBER: _ClassVar[int]
    ENGINE_FIELD_NUMBER: _ClassVar[int]
    GAIN_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    LOSSES_DIGEST_FIELD_NUMBER: _ClassVar[int]
    code: int
    reason: str
    champion_rounds: _containers.RepeatedScalarFieldContainer[int]
    challenger_rounds: _containers.RepeatedScalarFieldContainer[int]
    engine: str
    gain: Gain
    detail: str
    losses_digest: bytes
    def __init__(self, code: _Optional[int] = ..., reason: _Optional[str] = ..., champion_rounds: _Optional[_Iterable[int]] = ..., challenger_rounds: _Optional[_Iterable[int]] = ..., engine: _Optional[str] = ..., gain: _Optional[_Union[Gain, _Mapping]] = ..., detail: _Optional[str] = ..., losses_digest: _Optional[bytes] = ...) -> None: ...

class Gain(_message.Message):
    __slots__ = ("lower_bound", "other_bound", "is_approximate", "is_limited", "is_jackknife", "is_plain", "is_worst_half")
    LOWER_BOUND_FIELD_NUMBER: _ClassVar[int]
    OTHER_BOUND_FIELD_NUMBER: _ClassVar[int]
    IS_APPROXIMATE_FIELD_NUMBER: _ClassVar[int]
    IS_LIMITED_FIELD_NUMBER: _ClassVar[int]
    IS_JACKKNIFE_FIELD_NUMBER: _ClassVar[int]
    IS_PLAIN_FIELD_NUMBER: _ClassVar[int]
    IS_WORST_HALF_FIELD_NUMBER: _ClassVar[int]
    lower_bound: int
    other_bound: int
    is_approximate: bool
    is_limited: bool
    is_jackknife: bool
    is_plain: bool
    is_worst_half: bool
    def __init__(self, lower_bound: _Optional[int] = ..., other_bound: _Optional[int] = ..., is_approximate: bool = ..., is_limited: bool = ..., is_jackknife: bool = ..., is_plain: bool = ..., is_worst_half: bool = ...) -> None: ...
