"""Certificates for tests of TLS."""

from pathlib import Path

from .commands import run


def new_certificate(folder: Path, host: str) -> tuple[Path, Path]:
    """Returns the files of a self-signed certificate and of its key."""
    certificate, key = folder / f"{host}.pem", folder / f"{host}.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
        "-subj", f"/CN={host}", "-keyout", key, "-out", certificate)
    return certificate, key
