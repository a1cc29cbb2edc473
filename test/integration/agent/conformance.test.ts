/**
 * The conformance matrix for the agent's APIs and its proxy. The instances have addresses in
 * 127.0.0.0/8, at all of which one server responds, so that the proxy can call them.
 */

import { once } from 'node:events';
import { createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll } from 'vitest';
import { startAgentApis } from '../../support/agent/apis.js';
import { describeMatrix } from '../../support/conformance/matrix.js';
import {
  AGENT_API_READERS,
  type Endpoint,
  type Reader,
} from '../../support/conformance/readers.js';
import { SITUATIONS } from '../../support/conformance/situations.js';

const upstream = createServer((request, response) => response.end(request.socket.localAddress));
let proxyAddress: string;

beforeAll(async () => {
  await once(upstream.listen(0, '0.0.0.0'), 'listening');
});
afterAll(() => void upstream.close());

/** Returns the address of the instance that responded, or undefined if the proxy found none. */
async function callThroughProxy(service: string): Promise<string | undefined> {
  const request = get(`http://${proxyAddress}/`, { headers: { host: `${service}.localhost` } });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const body = await text(response);
  if (response.statusCode === 200) return body;
  if (body.includes('NO_INSTANCE')) return undefined;
  throw new Error(`the proxy responded with status ${response.statusCode}: ${body}`);
}

const proxy: Reader = {
  name: 'proxy',
  acceptsOutdated: true,
  weights: 'sampled',
  suspects: 'unmarked',
  isStream: true,
  open: (_, service) => ({
    async read(samples) {
      const endpoints: Endpoint[] = [];
      while (endpoints.length < samples) {
        const address = await callThroughProxy(service);
        if (address === undefined) break;
        endpoints.push({ address });
      }
      return endpoints;
    },
  }),
};

describeMatrix({
  situations: SITUATIONS,
  // Only Linux routes all of 127.0.0.0/8.
  readers: process.platform === 'linux' ? [...AGENT_API_READERS, proxy] : AGENT_API_READERS,
  network: '127.1',
  getPort: () => (upstream.address() as AddressInfo).port,
  async startIntermediary(member) {
    const { at, close } = await startAgentApis([member.grpc]);
    proxyAddress = at.proxy;
    return { at: { ...member, ...at }, close };
  },
});
