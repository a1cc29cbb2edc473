import itertools
import os
from pathlib import Path

import pytest
from support import PATIENT_LIMITS

import rollcall
from rollcall._core import limits
from rollcall.testing import Cluster

os.environ.setdefault("ROLLCALL_BIN", str(Path(__file__).parents[3] / "dist/command/main.js"))

vars(limits).update(PATIENT_LIMITS)
numbers = itertools.count()


@pytest.fixture(scope="session")
def cluster():
    with Cluster() as cluster, pytest.MonkeyPatch.context() as patch:
        patch.setenv("ROLLCALL_ENDPOINTS", cluster.endpoints)
        yield cluster


@pytest.fixture
def client(cluster):
    with rollcall.connect() as client:
        yield client


@pytest.fixture
def name():
    """A name for a service or a node that no other test uses."""
    return f"test-{next(numbers)}"
