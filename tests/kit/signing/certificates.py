"""TLS certificates from a throwaway CA, for the connection between a signer and its validators."""

from pathlib import Path

import trustme

from zarathustra.signing.address import Certificates


def make_certificates(directory: Path, *hosts: str) -> Certificates:
    """Issue one certificate for both client and server, valid for `hosts` (by default, localhost)."""
    directory.mkdir(exist_ok=True)
    authority = trustme.CA()
    side = authority.issue_cert(*(hosts or ("localhost",)))
    files = Certificates(directory / "cert.pem", directory / "key.pem", directory / "ca.pem")
    side.cert_chain_pems[0].write_to_path(files.cert_file)
    side.private_key_pem.write_to_path(files.key_file)
    authority.cert_pem.write_to_path(files.ca_file)
    return files
