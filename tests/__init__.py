"""The Python tests and their helpers are one package, imported by its full names. See tests/support/README.md."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
