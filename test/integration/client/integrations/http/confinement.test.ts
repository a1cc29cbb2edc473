/** Whatever is bound to one service reaches only that service, under its base path, for any path. */
import { once } from 'node:events';
import { get, type RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { rewriteLocation } from '../../../../../src/client/integrations/http/address.js';
import {
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../../src/client/integrations/http/index.js';
import { serveHttp, startProxyFixture } from '../../../../support/agent/proxy.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import { startFetchTargets } from '../../../../support/integrations/http/fetch-targets.js';

const getText = async (options: RequestOptions) => text((await once(get(options), 'response'))[0]);

test.each(['fetch', 'dispatcher', 'agent', 'proxy'] as const)(
  'no path leaves the service through the %s',
  async (kind) => {
    const fixture = await startProxyFixture();
    const paths: string[] = [];
    const record = (prefix: string) =>
      serveHttp((request, response) => {
        paths.push(prefix + request.url);
        response.end();
      });
    const other = `127.0.0.1:${await record('other ')}`;
    await fixture.client.register('web', {
      address: '127.0.0.1',
      port: await record(''),
      basePath: '/api',
    });
    const view = await fixture.client.discover('web').ready();
    const [serviceFetch, dispatcher, agent] = [
      createFetch(view),
      createDispatcher(view),
      createAgent(view),
    ];
    onTestFinished(() => agent.destroy());
    const send = {
      fetch: async (path: string) => (await serviceFetch(path)).text(),
      dispatcher: async (path: string) =>
        (
          await dispatcher.request({ origin: 'http://web.rollcall', path, method: 'GET' })
        ).body.text(),
      agent: (path: string) => getText({ host: 'web', path, agent }),
      // An absolute URL asks for the forward proxy, which is not bound to a service.
      proxy: (path: string) => fixture.send({ path: `/${path}` }),
    }[kind];
    const piece = fc.constantFrom(
      '/',
      '//',
      '\\',
      '..',
      '/..',
      '/%2e.',
      '.',
      '?',
      '#',
      '@',
      'a',
      'http://',
      other,
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 5 }), async (pieces) => {
        const start = paths.length;
        await send(pieces.join('')).catch(() => undefined);
        for (const path of paths.slice(start)) {
          expect(path).toMatch(/^\/api\//);
          expect(new URL(`http://server${path}`).pathname).toMatch(/^\/api\//);
        }
      }),
      { numRuns: 300, examples: [[['//', other]], [['http://', other]], [['/..', '/..']]] },
    );
    expect(paths.length).toBeGreaterThan(30);
  },
);

test("a view's dispatcher rejects another host", async () => {
  const { fixture, other } = await startFetchTargets();
  const request = { origin: `http://${other}`, path: '/', method: 'GET' };
  await expect(createDispatcher(fixture.discovery).request(request)).rejects.toEqual(
    errorWith('INVALID_ARGUMENT', '127.0.0.1'),
  );
});

test('a relative redirect after a path with two slashes stays in the service', () => {
  const address = { isSecure: false, authority: '10.0.0.1:80', base: '' };
  expect(rewriteLocation('b', address, '//other/a')).toBe('/.//other/b');
});

test('after a redirect, an Agent reaches only that URL of the host, and without credentials', async () => {
  const { fixture, other } = await startFetchTargets();
  const agent = createAgent(fixture.discovery, { pick: () => ({ exclude: ['dead'] }) });
  onTestFinished(() => agent.destroy());
  await getText({ agent, host: 'web', path: `/go?status=302&to=//${other}/a` });
  const [host, port] = other.split(':');
  const options = { agent, host, port, headers: { authorization: 'Bearer example' } };
  expect(await getText({ ...options, path: '/a' })).toBe('other GET /a');
  await expect(getText({ ...options, path: '/b' })).rejects.toEqual(
    errorWith('INVALID_ARGUMENT', host!),
  );
});

test('createFetch passes the table of inputs', async () => {
  const { fixture, other } = await startFetchTargets();
  const { runFetchCases } = await import(
    new URL('../../../../support/programs/fetch-cases.mjs', import.meta.url).href
  );
  const { actual, expected } = await runFetchCases(fixture.client, createFetch, other);
  expect(actual).toEqual(expected);
});
