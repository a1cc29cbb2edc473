"""The Python service of the rolling deploy. rolling-deploy.test.ts describes what it does."""

import asyncio
import os

import httpx
import rollcall
from fastapi import FastAPI, Request
from fastapi.responses import PlainTextResponse

client = rollcall.aio.connect()
services = {
    name: httpx.AsyncClient(
        transport=client.discover(name).transport(), base_url=f"http://{name}.rollcall"
    )
    for name in ("gateway", "stock")
}
app = FastAPI(lifespan=client.lifespan("orders", port=int(os.environ["PORT"])))


@app.api_route("/", methods=["GET", "POST"])
async def handle(request: Request, id: str, caller: str, route: str):
    # The workers share stdout, so a line must be one write.
    os.write(1, f"{request.method} {id} {caller}\n".encode())
    body = await request.body()
    await asyncio.sleep(0.04)
    following, _, rest = route.partition("-")
    if not following:
        return PlainTextResponse(f"orders {body.decode() or id}")
    query = {"id": id, "caller": "orders", "route": rest}
    result = await services[following].request(request.method, "/", params=query, content=body)
    return PlainTextResponse(f"orders {result.text}", result.status_code)
