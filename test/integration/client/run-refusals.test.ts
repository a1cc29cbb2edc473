/** Tests what `run` does with a refused HTTP/2 stream while the process sends other requests. */
import { once } from 'node:events';
import http2 from 'node:http2';
import { text } from 'node:stream/consumers';
import { Agent, request } from 'undici';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { listen } from '../../support/agent/proxy.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { ca, createHttp2Server, INTEGRATIONS, own } from '../../support/integrations/http/http2.js';

const { NGHTTP2_REFUSED_STREAM } = http2.constants;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
});
afterAll(() => cluster.close());

const REFUSALS = {
  REFUSED_STREAM: (stream) => stream.close(NGHTTP2_REFUSED_STREAM),
  GOAWAY: (stream) => stream.session.goaway(0, stream.id - 2),
};

/** The instance refuses the first request for `/order`, once `beforeRefusal` has finished. */
async function startInstance(refuse, beforeRefusal = async () => {}) {
  const executed = [];
  let hasRefused = false;
  const server = createHttp2Server(async (request, response) => {
    const { url, stream } = request;
    if (url === '/order' && !hasRefused) {
      hasRefused = true;
      await beforeRefusal();
      return refuse(stream);
    }
    if (url === '/channel') return request.on('data', () => response.write('.'));
    executed.push(`${url} ${await text(request)}`.trim());
    if (url === '/redirect') response.writeHead(303, { location: '/order' });
    response.end('done');
  });
  const client = cluster.connect();
  onTestFinished(() => client.close());
  await client.register('web', await listen(server), { address: 'localhost', protocol: 'https' });
  const view = await client.discover('web').ready();
  const results = [];
  view.watchCalls(({ result }) => results.push(result));
  return { view, results, executed, url: view.instances[0].url };
}

/** Each function creates a client with its own connection, which sends POSTs. */
const CLIENTS = {
  fetch: () => {
    const dispatcher = own(new Agent({ connect: { ca } }));
    return async (url, body = '') =>
      (await fetch(url, { method: 'POST', body, dispatcher })).text();
  },
  undici: () => {
    const dispatcher = own(new Agent({ connect: { ca } }));
    // undici itself repeats some requests, but none with such a body.
    return async (url, body = '') =>
      (await request(url, { method: 'POST', body: [body].values(), dispatcher })).body.text();
  },
  'node:http2': () => {
    let session: http2.ClientHttp2Session | undefined;
    onTestFinished(() => session?.destroy());
    const open = (url) => {
      const { origin, pathname } = new URL(url);
      if (session === undefined || session.closed || session.destroyed)
        session = http2.connect(origin, { ca }).on('error', () => {});
      return session.request({ ':method': 'POST', ':path': pathname });
    };
    return Object.assign((url, body = '') => text(open(url).end(body)), { open });
  },
};

describe.each(Object.entries(REFUSALS))('after %s', (_, refuse) => {
  describe.each(Object.entries(CLIENTS))('a POST of %s', (_, createPost) => {
    test.each(['createFetch', 'createDispatcher', 'run'])(
      'is sent again beside a request of %s',
      async (name) => {
        const { view, results, executed, url } = await startInstance(refuse, () => other());
        const [post, postOther] = [createPost(), createPost()];
        const send = INTEGRATIONS[name]?.(view);
        const other = () =>
          send?.('POST', '/other') ?? view.run(({ url }) => postOther(`${url}/other`));
        for (const warmUp of [post, postOther]) await view.run(() => warmUp(`${url}/`));
        expect(await view.run(({ url }) => post(`${url}/order`, 'a'))).toBe('done');
        expect(executed).toEqual(['/', '/', '/other', '/order a']);
        expect(results).not.toContain('error');
      },
    );

    test('repeats no request that a queue has sent in the context of another call', async () => {
      const { view, results, executed, url } = await startInstance(refuse);
      const post = createPost();
      const [task, taskResult] = [Promise.withResolvers(), Promise.withResolvers()];
      const other = view.run(async () => {
        await post(`${url}/`);
        taskResult.resolve(await (await task.promise)());
      });
      const call = view.run(async ({ url }) => {
        task.resolve(() => post(`${url}/queued`));
        await taskResult.promise;
        await post(`${url}/order`);
      });
      await Promise.allSettled([other, call]);
      expect(executed.filter((it) => it === '/queued')).toHaveLength(1);
      expect(results).not.toContain('error');
    });
  });

  test('fetch sends only the refused request again, whatever else was sent', async () => {
    const { view, results, executed, url } = await startInstance(refuse, () => other());
    const [post, postOther] = [CLIENTS.fetch(), CLIENTS.fetch()];
    const other = () =>
      view.run(async () => [await postOther(`${url}/a`), await postOther(`${url}/b`)]);
    await view.run(async () => [await post(`${url}/`), await post(`${url}/order`, 'a')]);
    expect(executed).toEqual(['/', '/a', '/b', '/order a']);
    expect(results).toEqual(['ok', 'ok']);
  });

  test('fetch sends a request again as it was, although its arguments have changed', async () => {
    const { view, executed, url } = await startInstance(refuse);
    const dispatcher = own(new Agent({ connect: { ca } }));
    await view.run(async () => {
      await (await fetch(url, { dispatcher })).text();
      const [target, init] = [new URL('/order', url), { method: 'POST', body: 'a', dispatcher }];
      const response = fetch(target, init);
      [target.pathname, init.body] = ['/changed', 'b'];
      await (await response).text();
    });
    expect(executed).toEqual(['/', '/order a']);
  });

  test('fetch does not repeat a POST whose redirect is refused', async () => {
    const { view, executed, url } = await startInstance(refuse);
    const post = CLIENTS.fetch();
    await view.run(() => post(`${url}/redirect`)).catch(() => {});
    expect(executed.filter((it) => it === '/redirect')).toHaveLength(1);
  });

  test('fetch does not repeat a redirected POST that has waited in its pool', async () => {
    const { view, executed, url } = await startInstance(refuse);
    const dispatcher = own(new Agent({ connect: { ca }, connections: 1 }));
    const post = async (path) => (await fetch(url + path, { method: 'POST', dispatcher })).text();
    await Promise.allSettled([post('/'), view.run(() => post('/redirect'))]);
    expect(executed.filter((it) => it === '/redirect')).toHaveLength(1);
  });

  test('a POST of node:http2 is sent again although its client replaces the error, as got does', async () => {
    const { view, results, executed, url } = await startInstance(refuse);
    const post = CLIENTS['node:http2']();
    await post(`${url}/`);
    await view.run(async (_, { attempt }) => {
      if (attempt > 1) return post(`${url}/order`, 'a');
      await once(
        post.open(`${url}/order`).on('error', () => {}),
        'aborted',
      );
      throw new Error('the server has aborted the stream');
    });
    expect([executed, results]).toEqual([
      ['/', '/order a'],
      ['cancelled', 'ok'],
    ]);
  });

  test('a message on a shared stream of node:http2 is not repeated', async () => {
    const { view, results, url } = await startInstance(refuse);
    const post = CLIENTS['node:http2']();
    const channel = await view.run(async () => post.open(`${url}/channel`).on('error', () => {}));
    let messageCount = 0;
    const call = view.run(async () => {
      channel.write(`${++messageCount}`);
      await once(channel, 'data');
      await post(`${url}/order`);
    });
    await expect(call).rejects.toThrow('REFUSED_STREAM');
    expect([messageCount, results]).toEqual([1, ['ok', 'cancelled']]);
  });
});

test.each(Object.entries(CLIENTS))(
  'a POST of %s is not repeated if a GOAWAY with the code REFUSED_STREAM includes it',
  async (_, createPost) => {
    const { view, results, executed } = await startInstance((stream) =>
      stream.session.goaway(NGHTTP2_REFUSED_STREAM, stream.id),
    );
    const post = createPost();
    await expect(view.run(({ url }) => post(`${url}/order`))).rejects.toThrow();
    expect([executed, results]).toEqual([[], ['error']]);
  },
);
