"""Trust in a private certificate authority, whose root certificate is in the file that SSL_CERT_FILE names.

OpenSSL reads that variable itself, and still finds the public authorities in the system's folder. The `requests`
library ignores it, and sends our IPFS uploads, traces and chat messages.
"""

import os
import ssl
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import certifi

AUTHORITY_VARIABLE: Final = "SSL_CERT_FILE"
BUNDLE_VARIABLE: Final = "REQUESTS_CA_BUNDLE"  # it replaces the public authorities, so its file must include them
USER_VARIABLES: Final = (AUTHORITY_VARIABLE, BUNDLE_VARIABLE, "CURL_CA_BUNDLE")


def build_context(authority: bytes | None) -> ssl.SSLContext:
    """Return a TLS context that trusts the public authorities and `authority`, whatever this machine trusts.

    Raises ssl.SSLError if `authority` has no certificate in the PEM format.
    """
    context = ssl.create_default_context(cafile=certifi.where())
    if authority is not None:
        with tempfile.TemporaryDirectory() as folder:  # `cadata` rejects some files that SSL_CERT_FILE may name
            (file := Path(folder, "authority.pem")).write_bytes(authority)
            context.load_verify_locations(file)
    return context


def build_user_context(warn: Callable[[str], None]) -> ssl.SSLContext | None:
    """Return a TLS context that also trusts the files that the user has set for pip or curl. None means the default."""
    if not (variables := [name for name in USER_VARIABLES if os.environ.get(name)]):
        return None
    context = ssl.create_default_context()
    for name in variables:
        try:
            if Path(path := os.environ[name]).is_dir():
                context.load_verify_locations(capath=path)
            else:
                context.load_verify_locations(path)
        except OSError:  # includes ssl.SSLError
            warn(f"{name} is ignored, because it does not name a readable file of PEM certificates.")
    return context


def find_authority_problem() -> str | None:
    """Return why the file in SSL_CERT_FILE is unusable, if it is. OpenSSL would ignore such a file in silence."""
    if path := os.environ.get(AUTHORITY_VARIABLE):
        try:
            ssl.create_default_context(cafile=path)
        except OSError as error:  # includes ssl.SSLError
            return str(error)
    return None


@contextmanager
def share_authority_with_requests() -> Iterator[None]:
    """Make `requests` trust SSL_CERT_FILE and the public authorities, here and in child processes.

    A user's own REQUESTS_CA_BUNDLE is kept.
    """
    path = os.environ.get(AUTHORITY_VARIABLE)
    if not path or os.environ.get(BUNDLE_VARIABLE) or find_authority_problem():
        yield
        return
    with tempfile.TemporaryDirectory(prefix="zarathustra-") as folder:
        bundle = Path(folder, "authorities.pem")
        bundle.write_bytes(Path(certifi.where()).read_bytes() + b"\n" + Path(path).read_bytes())
        os.environ[BUNDLE_VARIABLE] = str(bundle)
        try:
            yield
        finally:
            del os.environ[BUNDLE_VARIABLE]
