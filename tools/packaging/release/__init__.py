"""Packs the files of a release. tools/release runs the module `pack`."""
