"""Endpoints and credentials. No test here connects to anything."""

import os

import pytest

import rollcall
from rollcall._core.config import Config


@pytest.fixture(autouse=True)
def clear_environment(monkeypatch):
    for name in [name for name in os.environ if name.startswith("ROLLCALL_")]:
        monkeypatch.delenv(name)


@pytest.mark.parametrize("endpoints", ["", [], "host", "a:0", "a:70000", "unix:/a:1", "http://a:1"])
def test_invalid_endpoints_are_rejected(endpoints):
    with pytest.raises(rollcall.InvalidArgumentError, match="HOST:PORT"):
        rollcall.connect(endpoints)


def test_an_endpoint_file_counts_only_if_no_other_user_can_write_it(tmp_path, monkeypatch, caplog):
    for directory, port in ((tmp_path, 1), (tmp_path / "project", 2)):
        (directory / ".rollcall").mkdir(0o700, parents=True)
        file = directory / ".rollcall" / "endpoint"
        file.write_text(f"a.invalid:{port}\n")
        file.chmod(0o600)
    monkeypatch.chdir(tmp_path / "project")
    assert Config(None, {}).endpoints == ["a.invalid:2"]
    file.chmod(0o666)
    assert Config(None, {}).endpoints == ["a.invalid:1"]
    assert "ignored" in caplog.text


def test_a_token_without_tls_goes_only_to_loopback():
    with pytest.raises(rollcall.InvalidArgumentError) as error:
        rollcall.connect("a.invalid:1", token="t")
    assert error.value.reason == "PLAINTEXT_TOKEN"
    assert not Config("[::1]:1", {"token": "t"}).can_use("a.invalid:1")
    assert Config("a.invalid:1", {"token": "t", "insecure": True}).can_use("a.invalid:1")


def test_a_malformed_token_is_not_in_its_error():
    with pytest.raises(rollcall.InvalidArgumentError) as error:
        rollcall.connect("127.0.0.1:1", token="rct_secret\nmore")
    assert "secret" not in str(error.value)


# python-etcd3 1227: a client cannot replace its expired token.
def test_a_token_file_is_read_again_and_survives_its_rewrite(tmp_path, caplog):
    file = tmp_path / "token"
    file.write_text("one\n")
    config = Config("127.0.0.1:1", {"token_file": file})
    for text, token in (("", "one"), ("", "one"), ("two", "two")):
        file.write_text(text)
        assert config.read_metadata() == (("authorization", f"Bearer {token}"),)
    assert len(caplog.messages) == 1


@pytest.mark.parametrize("options", [{"ca": "/missing.crt"}, {"ca": __file__}, {"key": __file__}])
def test_invalid_tls_files_are_rejected(options):
    with pytest.raises(rollcall.InvalidArgumentError) as error:
        rollcall.connect("127.0.0.1:1", **options)
    assert error.value.reason == "INVALID_TLS_OPTIONS"
