"""The implementation of `scripts/test`. It uses only the standard library.

`jobs` lists what can run. `impact`, `costs`, `history` and `selection` decide what CI runs. `execution` runs it, and `records`
lets a long run resume. See docs/internals/testing.md.
"""
