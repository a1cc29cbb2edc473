"""Calls a gRPC target in a loop with grpcio. The output is that of go/client/main.go."""
import sys
import time

import grpc

get_id = grpc.insecure_channel(sys.argv[1]).unary_unary("/test.Backend/GetId")
while True:
    try:
        print(get_id(b"", timeout=30, metadata=[("rollcall-key", "user-1")]).decode())
    except grpc.RpcError as error:
        print("failed", error.code(), repr(error.details()))
    time.sleep(0.005)
