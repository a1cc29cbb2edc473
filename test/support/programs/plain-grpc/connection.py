"""Connects to a member, with TLS and a token if ROLLCALL_CA and ROLLCALL_TOKEN are set."""
import os
import queue
import threading
import grpc

Code = grpc.StatusCode
# Permanent errors: a retry would fail again or undo a deliberate deregistration.
FINAL = {Code.ABORTED, Code.ALREADY_EXISTS, Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED}
OPTIONS = [("grpc.keepalive_time_ms", 10_000), ("grpc.keepalive_timeout_ms", 5_000)]
HEARTBEAT_MS = 1_000
TIMEOUT = 3 * HEARTBEAT_MS / 1000
SLOWEST_BYTES_PER_SECOND = 16_384
ca, token = os.environ.get("ROLLCALL_CA"), os.environ.get("ROLLCALL_TOKEN", "").strip()
auth = [("authorization", f"Bearer {token}")] if token else []  # the metadata of every call


def connect(member):
    if not ca:
        return grpc.insecure_channel(member, OPTIONS)
    with open(ca, "rb") as file:
        return grpc.secure_channel(member, grpc.ssl_channel_credentials(file.read()), OPTIONS)


def receive(call):
    """Yields the messages of a stream except its heartbeats. Raises TimeoutError if its member hangs."""
    inbox = queue.SimpleQueue()

    def read():
        try:
            for message in call:
                inbox.put(message)
            inbox.put(None)
        except grpc.RpcError as error:
            inbox.put(error)

    threading.Thread(target=read, daemon=True).start()
    timeout, has_heartbeats = TIMEOUT, False  # an older member sends none
    try:
        while (message := inbox.get(timeout=timeout)) is not None:
            if isinstance(message, grpc.RpcError):
                raise message
            if message.HasField("heartbeat"):
                has_heartbeats = True
            else:
                yield message
            transfer_time = message.heartbeat.next_message_bytes / SLOWEST_BYTES_PER_SECOND
            timeout = TIMEOUT + transfer_time if has_heartbeats else None
    except queue.Empty:
        raise TimeoutError("the member has sent no heartbeat") from None
