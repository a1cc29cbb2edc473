/** A client of Consul's KV API that sends paths unchanged, which `fetch` does not. */
import { type IncomingHttpHeaders, request } from 'node:http';
import { buffer } from 'node:stream/consumers';

export interface KvResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** The value of the `X-Consul-Index` header. */
  readonly index: number;
  readonly bytes: Buffer;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly body: any;
}

export class KvClient {
  readonly #address: string;
  readonly #headers: Readonly<Record<string, string>>;

  /** `address` is HOST:PORT. */
  constructor(address: string, headers: Readonly<Record<string, string>> = {}) {
    this.#address = address;
    this.#headers = headers;
  }

  send(method: string, path: string, body: string | Buffer = ''): Promise<KvResponse> {
    const [host, port] = this.#address.split(':');
    return new Promise((resolve, reject) => {
      const call = request({ host, port, method, path, headers: this.#headers }, (response) => {
        const { statusCode, headers } = response;
        const isJson = headers['content-type'] === 'application/json';
        const index = Number(headers['x-consul-index']);
        buffer(response)
          .then((bytes) => {
            const parsed = isJson ? JSON.parse(bytes.toString()) : bytes.toString();
            resolve({ status: statusCode!, headers, index, bytes, body: parsed });
          })
          .catch(reject);
      });
      call.on('error', reject).end(body);
    });
  }

  /** `target` is a key, with or without a query string. */
  get(target: string): Promise<KvResponse> {
    return this.send('GET', `/v1/kv/${target}`);
  }

  put(target: string, value: string | Buffer = ''): Promise<KvResponse> {
    return this.send('PUT', `/v1/kv/${target}`, value);
  }

  delete(target: string): Promise<KvResponse> {
    return this.send('DELETE', `/v1/kv/${target}`);
  }

  /** Creates a session and returns its ID. */
  async createSession(fields: object = {}): Promise<string> {
    const { status, body } = await this.send('PUT', '/v1/session/create', JSON.stringify(fields));
    if (status !== 200) throw new Error(`${status} ${body}`);
    return body.ID;
  }

  session(action: 'renew' | 'destroy' | 'info', id: string): Promise<KvResponse> {
    return this.send(action === 'info' ? 'GET' : 'PUT', `/v1/session/${action}/${id}`);
  }

  txn(...operations: readonly object[]): Promise<KvResponse> {
    return this.send('PUT', '/v1/txn', JSON.stringify(operations.map((KV) => ({ KV }))));
  }
}

export const toBase64 = (text: string): string => Buffer.from(text).toString('base64');
