"""Stand-ins for modules that packed code imports but that cannot be packed, such as pygame for rendering."""

from abc import ABCMeta
from typing import Any, Final, NoReturn

# In bytes, as on 64-bit Linux.
_C_SIZES: Final = {
    "c_char": 1, "c_short": 2, "c_int": 4, "c_long": 8, "c_longlong": 8, "c_size_t": 8, "c_void_p": 8, "c_float": 4,
    "c_double": 8,
}  # fmt: skip


class StubUsedError(BaseException):
    """Packed code has used a stub. This is no Exception, so that no library quietly takes another path."""

    def __init__(self, module: str) -> None:
        super().__init__(f"{module} is not among the project's packages, so it can be imported but not used")
        self.module = module


class Stub(type):
    """A missing module, or any of its attributes. It is a class, so that it can be a base class or an annotation."""

    def __getattr__(cls, name: str) -> "Stub":
        if name.startswith("__") and name != "__version__":
            raise AttributeError(name)
        return create_stub(cls._stubbed_module)  # type: ignore[arg-type]

    def __getitem__(cls, _: object) -> "Stub":
        return cls

    def _refuse(cls, *_: Any, **__: Any) -> NoReturn:
        raise StubUsedError(cls._stubbed_module)  # type: ignore[arg-type]

    __call__ = __bool__ = __iter__ = __setitem__ = __float__ = __index__ = __neg__ = __lt__ = __gt__ = _refuse
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __truediv__ = __rtruediv__ = __pow__ = _refuse


class AbstractStub(Stub, ABCMeta):
    """The stub of `evaluator/12`. A class can derive from it and from an abstract base class together."""

    def __getattr__(cls, name: str) -> Stub:
        return create_abstract_stub(super().__getattr__(name).__name__)


def create_stub(module: str) -> Stub:
    return Stub(module, (), {"_stubbed_module": module})


def create_abstract_stub(module: str) -> Stub:
    """Return a stub of `evaluator/12`. That of `ctypes` knows the sizes of C's types, which SymPy reads on import."""
    names: dict[str, object] = {"_stubbed_module": module}
    if module == "ctypes":
        c_types = {name: AbstractStub(name, (), {**names, "_size": size}) for name, size in _C_SIZES.items()}
        names.update(c_types, sizeof=_get_size)
    return AbstractStub(module, (), names)


def create_language_stub(module: str) -> Stub:
    """Return a stub of `evaluator/13`. That of `signal` takes an alarm, as Math-Verify sets one, which never rings.

    A timeout would make a score depend on the operator's speed. The round's own limit ends code that hangs.
    """
    if module != "signal":
        return create_abstract_stub(module)
    alarm = {"SIGALRM": 14, "getsignal": lambda _number: 0, "signal": lambda *_: 0, "alarm": lambda _seconds: 0}
    return AbstractStub(module, (), {"_stubbed_module": module, **alarm})


def _get_size(c_type: object) -> object:
    if not isinstance(c_type, Stub) or "_size" not in vars(c_type):
        raise StubUsedError("ctypes")
    return vars(c_type)["_size"]
