/** One of the two servers under comparison. It translates between its own indexes and steps. */
import { countBefore } from '../../../../src/common/lib/collections/binary-search.js';
import { KvClient } from '../../../support/protocols/consul/kv.js';
import { CatalogNormalizer } from './catalog-response.js';
import { INDEX_PLACEHOLDER, type Request, type Response } from './request.js';

const KV_PATH = /^\/v1\/(kv|txn|session)/;
/** Tells Rollcall that all services are on one machine, whatever addresses they register. */
const MACHINE_HEADER = { 'x-forwarded-for': '127.0.0.1' };
const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
const INDEX_FIELDS = ['CreateIndex', 'ModifyIndex'];
/** Headers that describe only the transfer. */
const IGNORED_HEADERS = [
  'date',
  'vary',
  'connection',
  'keep-alive',
  'content-length',
  'transfer-encoding',
];

export class Server {
  readonly #name: string;
  readonly #client: KvClient;
  readonly #catalog = new CatalogNormalizer();
  readonly #readLastIndex: (client: KvClient) => number | Promise<number>;
  /** The server's last index after each step. */
  readonly #lastIndexes: number[] = [];
  /** The index that the server has reported for a step. */
  readonly #reported = new Map<number, number>();
  /** The IDs of the sessions. Requests and responses name them as `session-POSITION`. */
  readonly #sessions: string[] = [];

  constructor(
    name: string,
    address: string,
    readLastIndex: (client: KvClient) => number | Promise<number>,
  ) {
    this.#name = name;
    this.#client = new KvClient(address, MACHINE_HEADER);
    this.#readLastIndex = readLastIndex;
  }

  async send({ method, path, body = '' }: Request): Promise<Response> {
    const resolvedBody = typeof body === 'string' ? this.#resolve(body) : body;
    const response = await this.#client
      .send(method, this.#resolve(path), resolvedBody)
      .catch((cause) => {
        throw new Error(`${this.#name} did not respond to ${method} ${path} ${body}`, { cause });
      });
    if (path === '/v1/session/create' && response.status === 200)
      this.#sessions.push(response.body.ID);
    const isKv = KV_PATH.test(path);
    const unchanged = method === 'GET' || !isKv ? this.#lastIndexes.at(-1) : undefined;
    this.#lastIndexes.push(unchanged ?? (await this.#readLastIndex(this.#client)));
    const headers: Record<string, string | number> = {};
    for (const [name, value] of Object.entries(response.headers))
      if (!IGNORED_HEADERS.includes(name)) headers[name] = String(value);
    if (!isKv)
      return this.#catalog.normalize(path, {
        status: response.status,
        headers,
        body: response.body,
      });
    if ('x-consul-index' in headers) headers['x-consul-index'] = this.#toStep(response.index);
    const isJson = headers['content-type'] === 'application/json';
    const text = response.bytes
      .toString(isJson ? 'utf8' : 'latin1')
      .replace(/(?<="Flags": ?)\d+/g, '"$&"')
      .replace(UUID, (id) => `session-${this.#sessions.indexOf(id)}`);
    if (response.status >= 400 && !isJson)
      return { status: response.status, headers, body: text.trimEnd() };
    if (path.startsWith('/v1/session/')) {
      // Steps follow only the index of keys, and each server has its own name.
      const masked = text.replace(/(?<="(Node|CreateIndex|ModifyIndex)": ?)[^,}\s]+/g, '0');
      return { status: response.status, headers: {}, body: JSON.parse(masked) };
    }
    const parsed = isJson ? JSON.parse(text, (name, value) => this.#normalize(name, value)) : text;
    return { status: response.status, headers, body: parsed };
  }

  /** A step for which this server has reported no index gets the last index at that time. */
  #resolve(text: string): string {
    return text
      .replace(/session-(\d+)/g, (_, position) => this.#sessions[position]!)
      .replace(INDEX_PLACEHOLDER, (_, step) =>
        String(this.#reported.get(Number(step)) ?? this.#lastIndexes[Number(step)]),
      );
  }

  #normalize(name: string, value: unknown): unknown {
    if (name === 'What') return String(value).replace(/ index .* != \d+$/, ' index A != B');
    if (!INDEX_FIELDS.includes(name)) return value;
    const step = this.#toStep(value as number);
    if (step < this.#lastIndexes.length) this.#reported.set(step, value as number);
    return step;
  }

  /** An index that the server has not stored maps to the step after the current one. */
  #toStep(index: number): number {
    return countBefore(this.#lastIndexes, (lastIndex) => lastIndex < index);
  }
}
