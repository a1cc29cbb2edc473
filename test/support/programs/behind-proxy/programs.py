"""Servers and clients with their frameworks' defaults. Arguments: a function, and a port or URL.

Each HTTP server responds at /items/ with that page's absolute URL, and redirects /items to it.
"""
import sys

urlpatterns = []


def serve_django(port):
    from django.conf import settings
    from django.core.management import execute_from_command_line
    from django.http import HttpResponse
    from django.urls import path

    settings.configure(
        ALLOWED_HOSTS=["web.rollcall.internal", "web.localhost"],
        MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
        ROOT_URLCONF=__name__,
        SECRET_KEY="test",
    )
    urlpatterns.append(path("items/", lambda request: HttpResponse(request.build_absolute_uri())))
    execute_from_command_line(["manage.py", "runserver", "--noreload", port])


def create_fastapi():
    from fastapi import FastAPI, Request, Response

    app = FastAPI()

    @app.api_route("/items/", methods=["GET", "HEAD", "POST"])
    def items(request: Request):
        return Response(str(request.url), media_type="text/plain")

    return app


def serve_fastapi(port):
    import uvicorn

    uvicorn.run(create_fastapi(), port=int(port))


def serve_socketio(port):
    import socketio
    import uvicorn

    server = socketio.AsyncServer(async_mode="asgi")
    server.on("port", lambda _: port)
    uvicorn.run(socketio.ASGIApp(server, create_fastapi()), port=int(port))


def call_socketio(url):
    import socketio

    for _ in range(20):
        client = socketio.Client()
        client.connect(url, wait_timeout=30)
        print(client.transport(), client.call("port"))
        client.disconnect()


def serve_grpc(port):
    from concurrent.futures import ThreadPoolExecutor

    import grpc

    methods = {"Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    server = grpc.server(ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("Test", methods)])
    server.add_insecure_port(f"127.0.0.1:{port}")
    server.start()
    server.wait_for_termination()


def call_grpc(target):
    import grpc

    print(grpc.insecure_channel(target).unary_unary("/Test/Echo")(b"hello", timeout=30).decode())


def call_http(url):
    from urllib.request import urlopen

    import requests

    print(urlopen(url).read().decode(), requests.get(url).text)


globals()[sys.argv[1]](sys.argv[2])
