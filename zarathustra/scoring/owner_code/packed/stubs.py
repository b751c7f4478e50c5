"""Stand-ins for modules that packed code imports but that cannot be packed, such as pygame for rendering."""

from typing import Any, NoReturn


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


def create_stub(module: str) -> Stub:
    return Stub(module, (), {"_stubbed_module": module})
