/** The ways of sending an HTTP request to the service `web`, behind one interface. */
import http from 'node:http';
import { Readable } from 'node:stream';
import { onTestFinished } from 'vitest';
import { getRuntime } from '../../../src/agent/proxy/runtime.js';
import { createAgent } from '../../../src/client/integrations/http/agent/index.js';
import { createDispatcher, createFetch } from '../../../src/client/integrations/http/index.js';
import type { ProxyFixture } from '../agent/proxy.js';

/** Resolves at the response headers. `read` starts to read the body. */
type Send = (
  path: string,
  signal?: AbortSignal,
) => Promise<{ status: number; read(): AsyncIterable<Uint8Array> }>;

const fromFetch = (response: Response) => ({
  status: response.status,
  read: () => Readable.fromWeb(response.body),
});

const sendWithNode =
  (options: http.RequestOptions): Send =>
  (path, signal) =>
    new Promise((resolve, reject) => {
      const request = http.get({ ...options, path, signal }, (response) =>
        resolve({ status: response.on('error', () => {}).statusCode, read: () => response }),
      );
      request.on('error', reject);
      onTestFinished(() => void request.destroy());
    });

/** Returns the proxy's view of `web`, and callers that all use that view. */
export async function createHttpCallers(fixture: ProxyFixture) {
  const view = await getRuntime(fixture.context).services.retain('web').discovery.ready({ min: 0 });
  const call = createFetch(view);
  const dispatcher = createDispatcher(view);
  const headers = { host: 'web.localhost' };
  const callers: Record<string, Send> = {
    createFetch: (path, signal) => call(path, { signal }).then(fromFetch),
    dispatcher: async (path, signal) => {
      const origin = 'http://web.rollcall';
      const { statusCode, body } = await dispatcher.request({
        origin,
        method: 'GET',
        path,
        signal,
      });
      return { status: statusCode, read: () => body };
    },
    'fetch with a dispatcher': (path, signal) =>
      fetch(`http://web.rollcall${path}`, { dispatcher, signal }).then(fromFetch),
    agent: sendWithNode({ host: 'web', agent: createAgent(view) }),
    proxy: sendWithNode({ host: '127.0.0.1', port: fixture.port, headers, agent: false }),
    run: (path, signal) =>
      view.run(({ url }) => fetch(new URL(path, url), { signal })).then(fromFetch),
  };
  return { view, callers };
}
