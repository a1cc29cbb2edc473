/**
 * Sends HTTP requests with full control over the target and headers, which `fetch` does not allow.
 */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';

export interface RawRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** Sends a request to `address`, given as HOST:PORT, and returns the status and body. */
export function sendRaw(
  address: string,
  path: string,
  { method = 'GET', headers = {}, body = '' }: RawRequest = {},
): Promise<{ readonly status: number; readonly body: string }> {
  const [host, port] = address.split(':');
  return new Promise((resolve, reject) => {
    const call = request({ host, port, method, path, headers }, (response) => {
      text(response).then(
        (responseBody) => resolve({ status: response.statusCode!, body: responseBody }),
        reject,
      );
    });
    call.once('error', reject).end(body);
  });
}
