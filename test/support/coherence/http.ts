/** HTTP requests of the coherence test. */
import { Agent, type IncomingMessage, type RequestOptions, request } from 'node:http';

/** The default agent has a socket timeout, which blocking queries exceed. */
const agent = new Agent({ keepAlive: true });

interface Options extends RequestOptions {
  readonly token: string;
  readonly body?: unknown;
}

export function send(url: string, { token, body, ...options }: Options): Promise<IncomingMessage> {
  const headers = {
    authorization: `Bearer ${token}`,
    accept: 'application/json',
    'content-type': 'application/json',
    ...options.headers,
  };
  return new Promise((resolve, reject) => {
    request(`http://${url}`, { ...options, agent, headers }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}
