"""The error that ends a run with a message instead of a traceback."""


class RunnerError(Exception):
    """Says what happened and what to do."""
