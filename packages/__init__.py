"""Modules of scripts/package."""
