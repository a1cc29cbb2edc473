"""Connects to a member, with TLS and a token if ROLLCALL_CA and ROLLCALL_TOKEN are set."""
import os
import grpc

Code = grpc.StatusCode
# Permanent errors: a retry would fail again or undo a deliberate deregistration.
FINAL = {Code.ABORTED, Code.ALREADY_EXISTS, Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED}
OPTIONS = [("grpc.keepalive_time_ms", 10_000), ("grpc.keepalive_timeout_ms", 5_000)]
ca, token = os.environ.get("ROLLCALL_CA"), os.environ.get("ROLLCALL_TOKEN", "").strip()
auth = [("authorization", f"Bearer {token}")] if token else []  # the metadata of every call


def connect(member):
    if not ca:
        return grpc.insecure_channel(member, OPTIONS)
    with open(ca, "rb") as file:
        return grpc.secure_channel(member, grpc.ssl_channel_credentials(file.read()), OPTIONS)
