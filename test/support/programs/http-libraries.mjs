/**
 * Makes the same calls with each HTTP library, directly and through Rollcall, and prints both
 * transcripts. Every call through Rollcall first goes to an instance that refuses it.
 */
import 'reflect-metadata';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { HttpModule, HttpService } from '@nestjs/axios';
import { NestFactory } from '@nestjs/core';
import axios from 'axios';
import got from 'got';
import { createProxyMiddleware } from 'http-proxy-middleware';
import ky from 'ky';
import { connect } from 'rollcall';
import { createAgent, createFetch } from 'rollcall/http';
import { firstValueFrom } from 'rxjs';

const BYTES = randomBytes(1_000_000);
const CALLS = ['/1000', '/1000000', '/gzip', '/redirect', '/echo', '/hang'];

async function listen(handler) {
  const server = http.createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server.address().port;
}

const port = await listen(async (request, response) => {
  const { url } = request;
  if (url === '/echo') response.end(await buffer(request));
  else if (url === '/gzip') response.setHeader('content-encoding', 'gzip').end(gzipSync(BYTES));
  else if (url === '/redirect') response.writeHead(302, { location: '/7' }).end();
  else if (url !== '/hang') response.end(BYTES.subarray(0, Number(url.slice(1))));
});

const toAxiosRequest = (url, { method, body, timeout }) => ({
  url,
  method,
  timeout,
  data: body && Readable.from(body),
  responseType: 'stream',
  proxy: false,
});

/** Each resolves with the response body as a stream. */
const LIBRARIES = {
  axios: async (url, call, { agent }) =>
    (await axios({ ...toAxiosRequest(url, call), httpAgent: agent })).data,
  async HttpService(url, call, { agent }) {
    const module = HttpModule.register({ httpAgent: agent });
    const app = await NestFactory.createApplicationContext(module, { logger: false });
    return (await firstValueFrom(app.get(HttpService).request(toAxiosRequest(url, call)))).data;
  },
  async got(url, { method, body, timeout }, { agent }) {
    const stream = got.stream(url, {
      method,
      body,
      agent: { http: agent },
      timeout: { socket: timeout },
    });
    await once(stream, 'response');
    return stream;
  },
  ky: async (url, call, { fetch }) => (await ky(url, { ...call, fetch, retry: 0 })).body,
  async 'http-proxy-middleware'(url, { timeout, ...init }, { agent }) {
    const { origin: target, pathname } = new URL(url);
    const on = { proxyReq: (request) => request.setHeader('x-gateway', 'a') };
    const gateway = await listen(
      createProxyMiddleware({ target, agent, on, proxyTimeout: timeout }),
    );
    const { ok, status, body } = await fetch(`http://127.0.0.1:${gateway}${pathname}`, init);
    return ok ? body : Promise.reject({ code: status });
  },
};

async function record(origin, transport) {
  const transcript = {};
  for (const [name, send] of Object.entries(LIBRARIES))
    for (const path of CALLS) {
      const call = path === '/echo' ? { method: 'POST', body: BYTES } : { method: 'GET' };
      const timeout = path === '/hang' ? 200 : 30_000;
      transcript[`${name} ${path}`] = await send(origin + path, { ...call, timeout }, transport)
        .then((stream) => sleep(20, stream))
        .then(buffer)
        .then(
          (bytes) => `${bytes.length} ${createHash('sha1').update(bytes).digest('hex')}`,
          (error) => `failed: ${error.code ?? error.name}`,
        );
    }
  return transcript;
}

const client = connect({ timeoutMs: 30_000 });
await client.register('files', { address: '127.0.0.1', port });
await client.register('files', { address: '127.0.0.1', port: 2 }, { id: 'dead' });
const view = await client
  .discover('files', { balancing: { ejection: false, breaker: false } })
  .ready({ min: 2 });
const acquire = view.acquireOrWait.bind(view);
view.acquireOrWait = (options, tried) => acquire({ ...options, prefer: 'dead' }, tried);
const control = await record(`http://127.0.0.1:${port}`, {
  agent: new http.Agent({ keepAlive: true }),
  fetch,
});
const subject = await record('http://files.rollcall', {
  agent: createAgent(view),
  fetch: createFetch(view),
});
process.stdout.write(JSON.stringify({ control, subject }), () => process.exit());
