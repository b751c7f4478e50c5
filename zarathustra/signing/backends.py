"""Selects a BLS implementation by name. It is separate from `bls`, which both implementations import."""

from importlib.util import find_spec

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.signing.bls import BlsBackend
from zarathustra.system.recursion_limit import preserve_recursion_limit

FAST = "fast"
REFERENCE = "py_ecc"
BACKENDS = (FAST, REFERENCE)


def load_backend(name: str) -> BlsBackend:
    """Load a BLS backend by name: `fast` for production, or `py_ecc`, the slow reference implementation.

    Only the chosen backend is imported, because py_ecc takes a second to import. The client wheel has only py_ecc,
    which is fast enough to verify a receipt.
    """
    if name == FAST and find_spec("pyblst"):
        from zarathustra.signing.bls_fast import FastBls

        return FastBls()
    if name in BACKENDS:
        with preserve_recursion_limit():
            from zarathustra.signing.bls_py_ecc import PyEccBls

        return PyEccBls()
    raise Invalid(Reason.BAD_SETTING, "unknown BLS backend", name=name, known=", ".join(BACKENDS))
