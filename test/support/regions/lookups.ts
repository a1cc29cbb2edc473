/** Clients for the read APIs of a region's member, or of an agent in front of it. */
import { onTestFinished } from 'vitest';
import { Agent } from '../../../src/agent/agent.js';
import { createDnsClient } from '../protocols/dns/query.js';
import { NOOP_LOGGER } from '../protocols/grpc/harness.js';
import type { TestRegion } from './region.js';

export const SERVERS = ['a member', 'an agent'] as const;

/** Starts an agent that keeps its files across restarts. */
export async function startAgent(
  { directory, listeners }: TestRegion,
  servicesDir?: string,
): Promise<Agent> {
  const settings = {
    host: 'host1',
    address: '127.0.0.99',
    servicesDir,
    dataDir: `${directory}/agent`,
    sessionTimeoutMs: 60_000,
    allowsLocalRegistration: true,
    stickyHeader: 'x-user',
  };
  const ports = { consul: 0, dns: 0, http: 0, xds: 0, proxy: 0 };
  const agent = await Agent.start({
    settings,
    endpoints: listeners.grpc,
    ports,
    logger: NOOP_LOGGER,
  });
  onTestFinished(() => agent.close());
  return agent;
}

export async function openLookups(region: TestRegion, server: (typeof SERVERS)[number]) {
  return createLookups(
    server === 'a member' ? region.listeners : (await startAgent(region)).addresses,
  );
}

/** Sends a GET request, or a PUT request if there is a body. */
async function send(url: string, body?: object) {
  const response = await fetch(
    url,
    body && {
      method: 'PUT',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json' },
    },
  );
  const [headers, text] = [Object.fromEntries(response.headers), await response.text()];
  return {
    status: response.status,
    headers,
    body: headers['content-type']?.includes('json') ? JSON.parse(text) : text,
  };
}

export function createLookups(at: Agent['addresses']) {
  return {
    at,
    consul: (path: string, body?: object) => send(`http://${at.consul}/v1/${path}`, body),
    rest: (path: string, body?: object) => send(`http://${at.http}/api/v1/${path}`, body),
    /** Returns the sorted addresses or targets, or the response code if there are none. */
    async dns(name: string, type: 'A' | 'SRV' = 'A'): Promise<string> {
      const { rcode, answers = [] } = await createDnsClient(at.dns!)(name, type);
      const values = answers.map((record) =>
        record.type === 'SRV' ? record.data.target : record.type === 'A' && record.data,
      );
      return values.sort().join() || rcode;
    },
  };
}
