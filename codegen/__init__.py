"""Generates Rust types and member lists from AWS's service models. See docs/internals/codegen.md."""
