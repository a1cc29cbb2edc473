"""The records that the SDK builds from the member's messages."""

import dataclasses
import pickle

import pytest

from rollcall._core.discovery import parse_instance
from rollcall.model import Instance
from rollcall.v1 import catalog_pb2 as pb


def test_parsed_instance_is_an_ordinary_frozen_instance_with_every_field():
    names = ("service", "id", "address", "url", "protocol", "base_path", "zone", "region")
    fields = {name: f"the {name}" for name in names} | {
        "port": 80,
        "weight": 2,
        "sequence": 3,
        "incarnation": 4,
        "suspect": True,
        "tags": {"version": "1"},
        "ports": {"metrics": 90},
        "reasons": ("restored",),
    }
    instance = parse_instance(pb.Instance(state=pb.INSTANCE_STATE_UP, **fields))
    assert instance == Instance(state="UP", **fields)
    assert type(instance) is Instance
    assert pickle.loads(pickle.dumps(instance)) == instance
    with pytest.raises(dataclasses.FrozenInstanceError):
        instance.port = 81
