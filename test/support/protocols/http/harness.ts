/** Test harness with one member and its HTTP listener, queried as an untyped REST client would. */

import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { Harness } from '../grpc/harness.js';

/** Longer than the interval at which an event stream checks access and sends a keep-alive. */
export const KEEP_ALIVE_MS = 6_000;

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly body: any;
}

export class HttpHarness {
  readonly harness: Harness;
  readonly base: string;

  private constructor(harness: Harness) {
    this.harness = harness;
    this.base = `http://${harness.member.protocolServers[1]!.address}`;
  }

  static async start(options: Parameters<typeof Harness.start>[0] = {}): Promise<HttpHarness> {
    return new HttpHarness(await Harness.start({ extraListeners: [startHttpServer], ...options }));
  }

  stop(): Promise<void> {
    return this.harness.stop();
  }

  /** Sends a request. `path` is relative to /api/v1. */
  async request(path: string, options: RequestInit = {}): Promise<HttpResponse> {
    const response = await fetch(`${this.base}/api/v1${path}`, options);
    const responseText = await response.text();
    const isJson = response.headers.get('content-type')?.includes('json') === true;
    const body = isJson ? JSON.parse(responseText) : responseText;
    return { status: response.status, headers: response.headers, body };
  }

  /** Opens a stream of server-sent events. */
  async openEventStream(path: string, headers: Record<string, string> = {}): Promise<EventStream> {
    const abortController = new AbortController();
    const accept = 'text/event-stream';
    const options = { headers: { accept, ...headers }, signal: abortController.signal };
    const response = await fetch(`${this.base}/api/v1${path}`, options);
    if (response.status !== 200) throw new Error(await response.text());
    return new EventStream(response, abortController);
  }

  put(
    path: string,
    body: object | string,
    headers: Record<string, string> = {},
  ): Promise<HttpResponse> {
    const payload = typeof body === 'string' ? body : JSON.stringify(body);
    return this.request(path, { method: 'PUT', body: payload, headers });
  }

  delete(path: string, headers: Record<string, string> = {}): Promise<HttpResponse> {
    return this.request(path, { method: 'DELETE', headers });
  }
}

export interface ServerEvent {
  readonly id: string;
  readonly event: string;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly data: any;
}

/** Parses server-sent events as an EventSource does. */
export class EventStream {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #abortController: AbortController;
  readonly #decoder = new TextDecoder();
  #text = '';
  /** The last event id, which a reconnecting client sends as `Last-Event-ID`. */
  lastId = '';
  /** The number of keep-alive comments received. */
  keepAliveCount = 0;

  constructor(response: Response, abortController: AbortController) {
    this.#chunks = response.body![Symbol.asyncIterator]();
    this.#abortController = abortController;
  }

  /**
   * Returns the next event, or the next one with the given name. Returns undefined when the stream
   * has ended.
   */
  async next(event?: string): Promise<ServerEvent | undefined> {
    for (;;) {
      const end = this.#text.indexOf('\n\n');
      if (end < 0) {
        const { value, done } = await this.#read();
        if (done === true) return undefined;
        this.#text += this.#decoder.decode(value, { stream: true });
        continue;
      }
      const serverEvent = this.#parseEvent(this.#text.slice(0, end));
      this.#text = this.#text.slice(end + 2);
      if (serverEvent !== undefined && (event ?? serverEvent.event) === serverEvent.event)
        return serverEvent;
    }
  }

  close(): void {
    this.#abortController.abort();
  }

  /** Reads the next chunk. A stream that the test has closed counts as ended. */
  async #read(): Promise<IteratorResult<Uint8Array>> {
    try {
      return await this.#chunks.next();
    } catch (error) {
      if (!this.#abortController.signal.aborted) throw error;
      return { value: undefined, done: true };
    }
  }

  #parseEvent(block: string): ServerEvent | undefined {
    const fields = new Map<string, string>();
    for (const line of block.split('\n')) {
      const [, name = '', value = ''] = /^(\w*): ?(.*)$/.exec(line) ?? [];
      fields.set(name, value);
    }
    this.lastId = fields.get('id') ?? this.lastId;
    if (fields.has('')) this.keepAliveCount++;
    const data = fields.get('data');
    if (data === undefined) return undefined;
    return { id: this.lastId, event: fields.get('event') ?? 'message', data: JSON.parse(data) };
  }
}
