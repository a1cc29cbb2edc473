/** Tests what `run` learns from the requests and bytes that its function sends. */
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import * as grpc from '@grpc/grpc-js';
import { request, upgrade } from 'undici';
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

const identity = (bytes) => bytes;

function serveHttp2(execute) {
  return http2.createServer().on('stream', (stream) => {
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.resume().on('end', () => execute(stream.end(Buffer.alloc(5))));
  });
}
const serveCommands = (execute, socket) => socket.on('data', () => execute(socket.write('done')));
const serveUpgrades = (execute) =>
  http.createServer().on('upgrade', (_, socket) => {
    socket.write('HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: db\r\n\r\n');
    serveCommands(execute, socket);
  });
const overSocket = (socket) => ({
  send: () => {
    socket.on('error', () => {}).write('ORDER');
    return once(socket.resume(), 'data');
  },
  close: () => socket.destroy(),
});
async function connectTcp(port, host) {
  const socket = net.connect(port, host);
  await once(socket, 'connect');
  return overSocket(socket);
}
const serveTcp = (execute) => net.createServer((socket) => serveCommands(execute, socket));

/** Each protocol has a server, and a function that opens a connection to it. */
const PROTOCOLS = {
  TCP: [serveTcp, ({ address, port }) => connectTcp(port, address)],
  'TCP to the resolved address': [serveTcp, ({ port }) => connectTcp(port, '127.0.0.1')],
  'node:http2': [
    serveHttp2,
    async ({ url }) => {
      const session = http2.connect(url).on('error', () => {});
      await once(session, 'connect');
      const send = () => text(session.request({ ':method': 'POST' }).end());
      return { send, close: () => session.destroy() };
    },
  ],
  'grpc-js': [
    serveHttp2,
    ({ port }) => {
      const options = { 'grpc.use_local_subchannel_pool': 1 };
      const client = new grpc.Client(
        `127.0.0.1:${port}`,
        grpc.credentials.createInsecure(),
        options,
      );
      const send = () =>
        new Promise((resolve, reject) => {
          const onDone = (error) => (error ? reject(error) : resolve());
          client.makeUnaryRequest('/a/b', identity, identity, Buffer.alloc(1), onDone);
        });
      return { send, close: () => client.close() };
    },
  ],
  'an upgrade of undici': [
    serveUpgrades,
    async ({ url }) => overSocket((await upgrade(url, { protocol: 'db' })).socket),
  ],
  'an upgrade of node:http': [
    serveUpgrades,
    async ({ url }) => {
      const headers = { connection: 'upgrade', upgrade: 'db' };
      return overSocket((await once(http.get(url, { headers }), 'upgrade'))[1]);
    },
  ],
};

describe.each(Object.entries(PROTOCOLS))('with a pool of %s', (_, [serve, connect]) => {
  /** Each server has a pooled connection, and the first has stopped listening. */
  async function startPool() {
    const discover = await startServices();
    const executed = [];
    const servers = ['stopping', 'live'].map((id) => serve(() => executed.push(id)));
    const endpoints = [];
    for (const server of servers)
      endpoints.push({ address: 'localhost', port: await listen(server) });
    const { view } = await discover('orders', endpoints);
    const open = async (instance) => {
      const connection = await connect(instance);
      onTestFinished(() => void connection.close());
      return connection;
    };
    const pool = new Map();
    for (const instance of view.instances) pool.set(instance.port, await open(instance));
    for (const connection of pool.values()) await connection.send();
    // `close` of an HTTP/2 server would also end its sessions.
    net.Server.prototype.close.call(servers[0]);
    executed.length = 0;
    const runOnBoth = (fn) => Promise.allSettled(servers.map(() => view.run(fn)));
    return { executed, pool, open, runOnBoth };
  }

  test('work on a pooled connection is not repeated when a new one is refused', async () => {
    const { executed, pool, open, runOnBoth } = await startPool();
    await runOnBoth(async (instance) => {
      await pool.get(instance.port).send();
      await (await open(instance)).send();
    });
    expect(executed.sort()).toEqual(['live', 'live', 'stopping']);
  });

  test('a refused connection is retried if the pooled one was idle', async () => {
    const { executed, open, runOnBoth } = await startPool();
    await runOnBoth(async (instance) => (await open(instance)).send());
    expect(executed).toEqual(['live', 'live']);
  });
});

test('an upload that has not ended is not repeated when its instance refuses the next request', async () => {
  const discover = await startServices();
  let executedCount = 0;
  const serve = () => {
    const server = http.createServer((request, response) => {
      if (request.method === 'GET') return response.end();
      net.Server.prototype.close.call(server);
      request.once('data', () => server.emit('executed', executedCount++));
    });
    return server;
  };
  const servers = new Map();
  for (const server of [serve(), serve()]) servers.set(await listen(server), server);
  const { view } = await discover(
    'orders',
    [...servers.keys()].map((port) => ({ port })),
  );
  const agent = new http.Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  for (const _ of servers)
    await view.run(({ url }) => {
      http.get(url, { agent }, (response) => response.resume());
      return once(agent, 'free');
    });
  const call = view.run(async ({ url, port }) => {
    http
      .request(url, { method: 'POST', agent })
      .on('error', () => {})
      .write('ORDER');
    await once(servers.get(port), 'executed');
    await CLIENTS['node:http'](url);
  });
  await expect(call).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  expect(executedCount).toBe(1);
});
