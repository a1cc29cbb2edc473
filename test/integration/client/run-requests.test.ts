/** Tests what `run` learns from the HTTP requests that its function sends. */
import http from 'node:http';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { request } from 'undici';
import { describe, expect, onTestFinished, test } from 'vitest';
import { listen, serveHttp } from '../../support/agent/proxy.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { freePorts } from '../../support/network/ports.js';

async function startServices() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  return async (service, endpoints) => {
    for (const endpoint of endpoints)
      await client.register(service, { address: '127.0.0.1', ...endpoint });
    const view = client.discover(service, { policy: 'round-robin' });
    const results = [];
    view.watchCalls(({ result }) => results.push(result));
    return { view: await view.ready({ min: endpoints.length }), results };
  };
}

/** Each client sends a POST and returns only the body. */
const CLIENTS = {
  fetch: async (url) => (await fetch(url, { method: 'POST' })).text(),
  undici: async (url) => (await request(url, { method: 'POST' })).body.text(),
  'node:http': (url) =>
    new Promise((resolve, reject) => {
      http.request(url, { method: 'POST' }, resolve).on('error', reject).end();
    }).then(text),
};

const respondWithPath = ({ url }, response) => response.writeHead(Number(url.slice(-3))).end('x');

describe.each(Object.entries(CLIENTS))('with %s', (_, post) => {
  test('each of many concurrent calls gets the status of its own requests to its instance', async () => {
    const discover = await startServices();
    const port = await serveHttp(respondWithPath);
    const other = `http://127.0.0.1:${await serveHttp(respondWithPath)}`;
    const { view, results } = await discover('web', [{ port, basePath: '/api' }]);
    const resultByPaths = {
      '/api/200': 'ok',
      '/api/404': 'client_error',
      '/api/500': 'error',
      '/api/401 /api/200': 'ok',
      '/api/500 /api/200': 'error',
      '/apiary/500': 'ok',
      [`/api/200 ${other}/api/500`]: 'ok',
    };
    const finishers = [];
    const calls = Object.keys(resultByPaths).map((paths, i) =>
      view.run(async ({ url }) => {
        for (const path of paths.split(' ')) await post(new URL(path, url));
        await new Promise((resolve) => (finishers[i] = resolve));
      }),
    );
    await expect.poll(() => finishers.filter(Boolean).length).toBe(calls.length);
    for (const [i, call] of calls.entries()) await Promise.all([finishers[i](), call]);
    expect(results).toEqual(Object.values(resultByPaths));
  });

  test('isFailureResponse overrides the status, and a nested call keeps its own', async () => {
    const discover = await startServices();
    const port = await serveHttp(respondWithPath);
    const outer = await discover('outer', [{ port }]);
    const inner = await discover('inner', [{ port }]);
    const fail = ({ url }) => post(new URL('/503', url));
    await outer.view.run(fail, { isFailureResponse: () => false });
    await outer.view.run(() => inner.view.run(fail));
    expect([outer.results, inner.results]).toEqual([['ok', 'ok'], ['error']]);
  });

  test.each(['127.0.0.1', 'localhost'])('a refusal by %s is retried', async (address) => {
    const discover = await startServices();
    const ports = [...(await freePorts(1)), await serveHttp((_, response) => response.end('x'))];
    const endpoints = ports.map((port) => ({ address, port }));
    const { view, results } = await discover('web', endpoints);
    for (const _ of ports) expect(await view.run(({ url }) => post(url))).toBe('x');
    expect(results).toContain('error');
  });

  test.each(['its own other port', 'its port on another address', 'a nested view'])(
    'an executed request is not repeated after a refusal by %s',
    async (kind) => {
      const discover = await startServices();
      const [closed] = await freePorts(1);
      let executedCount = 0;
      const serve = () => serveHttp((_, response) => response.end(String(++executedCount)));
      const endpoints = [await serve(), await serve()].map((port) => ({ port, ports: { closed } }));
      const { view } = await discover('orders', endpoints);
      const mail = await discover('mail', [{ port: closed }]);
      const call = view.run(async ({ url, port }) => {
        await post(url);
        if (kind === 'a nested view') return mail.view.run((it) => post(it.url));
        const isOwn = kind === 'its own other port';
        return post(isOwn ? `http://127.0.0.1:${closed}` : `http://127.0.0.2:${port}`);
      });
      await expect(call).rejects.toThrow();
      expect(executedCount).toBe(1);
    },
  );
});

test('a POST is not repeated if it is redirected to its own instance, which has stopped', async () => {
  const discover = await startServices();
  let executedCount = 0;
  const serve = () => {
    const server = http.createServer((_, response) => {
      executedCount++;
      response.writeHead(303, { location: '/receipt', connection: 'close' }).end();
      server.close();
    });
    return listen(server);
  };
  const { view } = await discover('orders', [{ port: await serve() }, { port: await serve() }]);
  await expect(view.run(({ url }) => CLIENTS.fetch(url))).rejects.toThrow('fetch failed');
  expect(executedCount).toBe(1);
});

test.each(['127.0.0.1', 'localhost'])(
  'a TCP client is retried only after a refusal by its instance at %s',
  async (address) => {
    const discover = await startServices();
    const endpoints = (await freePorts(2)).map((port) => ({ address, port }));
    const { view } = await discover('db', endpoints);
    const countAttempts = async (getHost) => {
      let count = 0;
      const connect = (instance) =>
        new Promise((_, reject) => {
          count++;
          net.connect(instance.port, getHost(instance)).on('error', reject);
        });
      await expect(view.run(connect)).rejects.toMatchObject({ code: 'ECONNREFUSED' });
      return count;
    };
    expect(await countAttempts((instance) => instance.address)).toBe(2);
    expect(await countAttempts(() => '127.0.0.2')).toBe(1);
  },
);

/** Runs each task from a timer that was created outside any call, as p-queue and Bottleneck may. */
function createQueue() {
  const tasks = [];
  const timer = setInterval(() => tasks.shift()?.(), 1);
  onTestFinished(() => clearInterval(timer));
  return (task) => new Promise((resolve) => tasks.push(() => resolve(task())));
}

describe.each(Object.entries(CLIENTS))('with %s behind a queue', (_, post) => {
  test('a 500 counts, and a refusal is retried', async () => {
    const [discover, enqueue] = [await startServices(), createQueue()];
    const ports = [...(await freePorts(1)), await serveHttp(respondWithPath)];
    const endpoints = ports.map((port) => ({ port }));
    const { view, results } = await discover('web', endpoints);
    for (const _ of ports)
      expect(await view.run(({ url }) => enqueue(() => post(new URL('/500', url))))).toBe('x');
    expect(new Set(results)).toEqual(new Set(['error']));
  });

  test('an executed request is not repeated when its instance refuses the next', async () => {
    const [discover, enqueue] = [await startServices(), createQueue()];
    let executedCount = 0;
    const serve = () => {
      const server = http.createServer((_, response) => {
        executedCount++;
        server.close();
        response.setHeader('connection', 'close').end();
      });
      return listen(server);
    };
    const { view } = await discover('orders', [{ port: await serve() }, { port: await serve() }]);
    const call = view.run(async ({ url }) => {
      for (const _ of [1, 2]) await enqueue(() => post(url));
    });
    await expect(call).rejects.toThrow();
    expect(executedCount).toBe(1);
  });
});

test('a command over TCP is not repeated when its instance refuses the next connection', async () => {
  const discover = await startServices();
  let executedCount = 0;
  const serve = () => {
    const server = net.createServer((socket) => {
      executedCount++;
      server.close();
      socket.resume().end('done');
    });
    return listen(server);
  };
  const { view } = await discover('orders', [{ port: await serve() }, { port: await serve() }]);
  const call = view.run(async ({ address, port }) => {
    for (const _ of [1, 2]) await text(net.connect(port, address).end('ORDER'));
  });
  await expect(call).rejects.toThrow();
  expect(executedCount).toBe(1);
});
