"""Generates the pages of docs/reference that describe the `levada` binary."""
