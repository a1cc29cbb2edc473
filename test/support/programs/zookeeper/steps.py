"""Runs named test steps, prints one result line per step, and asks the test harness to inject faults."""

import sys
import time
import traceback

PATIENCE_S = 20
_feature = ""


def feature(name):
    global _feature
    _feature = name


def say(line):
    print(line, flush=True)


def step(name):
    """Decorator that runs the function as a step. A failed step does not stop the later ones."""

    def take(body):
        try:
            body()
            say(f"ok {_feature}: {name}")
        except Exception as problem:
            own = [at for at in traceback.extract_tb(problem.__traceback__) if "dist-packages" not in at.filename]
            text = repr(problem).replace("\n", " ")
            say(f"FAILED {_feature}: {name}: {text} line {own[-1].lineno}")

    return take


def ask(what):
    say(f"ask {what}")
    if not sys.stdin.readline():
        raise RuntimeError("the test harness did not reply")


def same(expected, actual):
    if expected != actual:
        raise AssertionError(f"expected {expected!r}, got {actual!r}")


def fails(kind, call, *args, **kwargs):
    try:
        call(*args, **kwargs)
    except kind:
        return
    raise AssertionError(f"expected {kind.__name__}")


def until(what, is_so):
    deadline = time.monotonic() + PATIENCE_S
    while not is_so():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for: {what}")
        time.sleep(0.01)
