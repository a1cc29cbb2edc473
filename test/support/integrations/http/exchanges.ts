/**
 * Generated HTTP exchanges, a server that performs them, and a driver for each kind of client. A
 * driver returns a transcript of what both ends saw, without what depends on timing.
 */
import { createHash } from 'node:crypto';
import http from 'node:http';
import { type Duplex, Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import type { Dispatcher } from 'undici';

const chunkSizes = fc.array(fc.constantFrom(1, 1_000, 16_384, 70_000, 400_000), { maxLength: 4 });

export const exchangePlans = fc.record({
  method: fc.constantFrom('GET', 'POST', 'PUT', 'DELETE', 'HEAD'),
  path: fc.constantFrom('/', '/a/b?c=%20&d', '//a', '/$&/%2F'),
  upload: chunkSizes,
  uploadMode: fc.constantFrom('whole', 'streamed', 'continue'),
  status: fc.constantFrom(200, 200, 204, 404, 503),
  download: chunkSizes,
  framing: fc.constantFrom('length', 'chunked', 'trailers', 'close'),
  hasEarlyHints: fc.boolean(),
  /** A callback becomes a listener before the Agent sees the request, and `once` after it. */
  listener: fc.constantFrom('callback', 'once'),
  reader: fc.constantFrom('prompt', 'late', 'slow'),
  ending: fc.oneof(
    { weight: 1, arbitrary: fc.constant('complete' as const) },
    {
      weight: 1,
      arbitrary: fc.constantFrom('upgrade', 'truncate', 'abort-before-headers', 'abort-in-body'),
    },
  ),
});
export type Plan = typeof exchangePlans extends fc.Arbitrary<infer Value> ? Value : never;

/** The length of the pattern is prime, so that lost or reordered bytes change the digest. */
const PATTERN = Buffer.from(Array.from({ length: 251 }, (_, i) => i));
const toChunks = (sizes: readonly number[]) => sizes.map((size) => Buffer.alloc(size, PATTERN));
const hasUpload = ({ method, ending }: Plan) => method.startsWith('P') && ending !== 'upgrade';

async function digest(body: AsyncIterable<Uint8Array> | null, reader = 'prompt'): Promise<string> {
  for (let i = 0; reader === 'late' && i < 10; i++) await setImmediate();
  const hash = createHash('sha1');
  let bytes = 0;
  for await (const chunk of body ?? []) {
    hash.update(chunk);
    bytes += chunk.length;
    if (reader === 'slow') await setImmediate();
  }
  return `${bytes} bytes ${hash.digest('hex')}`;
}

/** One run of a plan, which its driver and the server share. */
export class Run {
  readonly plan: Plan;
  readonly client: unknown[] = [];
  readonly server: unknown[] = [];
  readonly controller = new AbortController();
  /** Resolves when the server's response has ended, or its connection has closed. */
  serverDone: Promise<unknown> | undefined;
  truncate = (): void => {};

  constructor(plan: Plan) {
    const needsBody = plan.ending !== 'complete';
    const method =
      plan.ending === 'upgrade' || (needsBody && plan.method === 'HEAD') ? 'GET' : plan.method;
    this.plan = { ...plan, method, status: needsBody ? 200 : plan.status };
  }

  async readBody(body: AsyncIterable<Uint8Array> | null): Promise<void> {
    if (this.plan.ending === 'truncate') this.truncate();
    if (this.plan.ending === 'abort-in-body') this.controller.abort();
    this.client.push(await digest(body, this.plan.reader));
  }

  async echo(socket: Duplex): Promise<void> {
    socket.end(Buffer.concat(toChunks(this.plan.upload)));
    await this.readBody(socket);
  }
}

/** The server ignores the base path `/base`. */
export function createExchangeServer(getRun: () => Run): http.Server {
  const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const run = getRun();
    run.serverDone = new Promise((resolve) => response.once('close', resolve));
    respond(run, request, response).catch((error) => run.server.push(String(error)));
  });
  return server.on('upgrade', (_, socket) => {
    const head = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n';
    socket.write(Buffer.concat([Buffer.from(head), ...toChunks(getRun().plan.download)]));
    socket.pipe(socket);
  });
}

async function respond(run: Run, request: http.IncomingMessage, response: http.ServerResponse) {
  const { status, download, framing, ending, hasEarlyHints, reader } = run.plan;
  const { method, url = '', headers } = request;
  run.server.push(method, url.replace(/^\/base/, ''), headers['x-test'], headers['content-length']);
  run.server.push(await digest(request, reader), request.trailers);
  if (ending === 'abort-before-headers') return run.controller.abort();
  if (hasEarlyHints) response.writeEarlyHints({ link: '</a.css>; rel=preload' });
  const length = download.reduce((sum, size) => sum + size, ending === 'complete' ? 0 : 1);
  if (framing === 'length' && status !== 204) response.setHeader('content-length', length);
  if (framing === 'close') response.setHeader('connection', 'close');
  run.truncate = () => void request.socket.end();
  response.writeHead(status, 'Custom', { 'set-cookie': ['a=1', 'b=2'] });
  if (ending !== 'complete') response.flushHeaders();
  for (const chunk of toChunks(download)) {
    if (!request.socket.writable) return;
    if (!response.write(chunk)) await setImmediate();
  }
  if (framing === 'trailers') response.addTrailers({ 'x-sum': 'down' });
  if (ending === 'complete') response.end();
}

export type Driver = (run: Run) => Promise<void>;

export function driveNodeHttp(target: http.RequestOptions): Driver {
  return async (run) => {
    const { method, path, ending, uploadMode, listener } = run.plan;
    const headers = {
      ...target.headers,
      'x-test': 'a',
      ...(ending === 'upgrade' && { connection: 'upgrade', upgrade: 'echo' }),
      ...(hasUpload(run.plan) && uploadMode === 'continue' && { expect: '100-continue' }),
    } as http.OutgoingHttpHeaders;
    let onResponse!: (response: http.IncomingMessage) => void;
    const request = http.request(
      {
        ...target,
        method,
        path,
        headers,
        signal: run.controller.signal,
      },
      listener === 'callback' ? (response) => onResponse(response) : undefined,
    );
    const events: string[] = [];
    run.client.push(events);
    for (const event of ['socket', 'continue', 'information', 'finish', 'close'])
      request.on(event, () => events.push(event));
    const closed = new Promise((resolve) => request.once('close', resolve));
    upload(request, run.plan);
    try {
      const [response, socket, head] = await new Promise<[http.IncomingMessage, Duplex?, Buffer?]>(
        (resolve, reject) => {
          onResponse = (...args) => resolve(args);
          if (listener === 'once') request.once('response', onResponse);
          request.once('upgrade', (...args) => resolve(args)).on('error', reject);
        },
      );
      run.client.push(response.statusCode, response.statusMessage, response.headers['set-cookie']);
      socket?.unshift(head);
      await (socket ? run.echo(socket) : run.readBody(response));
      run.client.push(response.trailers, response.complete);
    } finally {
      await closed;
    }
  };
}

function upload(request: http.ClientRequest, plan: Plan): void {
  const chunks = toChunks(plan.upload);
  const stream = (): void => {
    request.addTrailers({ 'x-sum': 'up' });
    Readable.from(chunks).pipe(request);
  };
  if (!hasUpload(plan)) request.end();
  else if (plan.uploadMode === 'whole') request.end(Buffer.concat(chunks));
  else if (plan.uploadMode === 'continue') request.once('continue', stream);
  else stream();
}

function toRequestOptions({ plan, controller: { signal } }: Run) {
  const chunks = toChunks(plan.upload);
  const body = plan.uploadMode === 'whole' ? Buffer.concat(chunks) : Readable.from(chunks);
  return {
    method: plan.method,
    headers: { 'x-test': 'a' },
    body: hasUpload(plan) ? body : null,
    signal,
  };
}

export function driveUndici(dispatcher: Dispatcher, origin: string): Driver {
  return async (run) => {
    const target = { origin, path: run.plan.path };
    if (run.plan.ending === 'upgrade')
      return run.echo((await dispatcher.upgrade({ ...target, protocol: 'echo' })).socket);
    const { statusCode, headers, body, trailers } = await dispatcher.request({
      ...target,
      ...toRequestOptions(run),
      onInfo: (info) => run.client.push(info),
    });
    run.client.push(statusCode, headers['set-cookie']);
    await run.readBody(body.on('error', () => {}));
    run.client.push(trailers);
  };
}

export function driveFetch(send: typeof fetch, origin: string, init: object = {}): Driver {
  return async (run) => {
    if (run.plan.ending === 'upgrade') return;
    const response = await send(origin + run.plan.path, {
      ...init,
      ...toRequestOptions(run),
      duplex: 'half',
    });
    const { status, statusText, headers, url, type } = response;
    run.client.push(status, statusText, headers.getSetCookie(), url.replace(origin, ''), type);
    await run.readBody(response.body);
  };
}
