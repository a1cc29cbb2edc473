/**
 * Differential test: with the same catalog, each DNS query under `consul` must get the same response
 * from a real Consul, a member and an agent, apart from the documented differences.
 */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, type TestContext, test } from 'vitest';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startAgentApis } from '../../support/agent/apis.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { installConsul, startConsul } from '../../support/consul/server.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { formatDifferences } from './differ/difference.js';
import { DNS_DIFFERENCES } from './differ/dns-differences.js';
import {
  type DnsRecord,
  type DnsResponse,
  QUERIES,
  REGISTRATIONS,
  sendQuery,
} from './differ/dns-workload.js';

const SETUP_TIMEOUT_MS = 600_000;
const TEST_MS = 300_000;
const REPORTED_MISMATCHES_MAX = 20;
const DOCUMENT = resolve('docs/compatibility/consul.md');

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-dns-differ-'));
let command: CommandOrReason;
beforeAll(async () => {
  command = await installConsul(dir);
}, SETUP_TIMEOUT_MS);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

async function fillCatalog(address: string): Promise<void> {
  const client = new KvClient(address);
  for (const { method, path, body } of REGISTRATIONS)
    expect((await client.send(method, path, body)).status, `${path} ${body}`).toBe(200);
}

/** Returns the address of the DNS listener. */
async function startConsulDns(context: TestContext): Promise<string> {
  skipIfMissing(context, typeof command === 'string' ? command : undefined);
  const [port] = await freePorts(1);
  const flags = ['-node=c1', `-dns-port=${port}`];
  const { address } = await startConsul(command as readonly string[], dir, flags);
  const client = new KvClient(address);
  await until(
    async () => (await client.send('GET', '/v1/catalog/nodes')).body[0]?.TaggedAddresses != null,
    "Consul's agent has registered its node",
  );
  await fillCatalog(address);
  return `127.0.0.1:${port}`;
}

async function startRollcallDns(via: string): Promise<string> {
  const harness = await Harness.start({
    name: 'c1',
    clientAddress: '127.0.0.1:2',
    time: systemTime,
    extraListeners: [
      (context) => startConsulServer({ ...context, settings: { 'trusted-proxies': '127.0.0.1' } }),
      (context) => startDnsServer({ ...context, enabledProtocols: ['dns', 'consul'] }),
    ],
  });
  onTestFinished(() => harness.stop());
  const [, http, dns] = harness.member.protocolServers;
  await until(() => harness.member.service.clusterVersion >= 8, 'the cluster version is current');
  await fillCatalog(http!.address);
  if (via === 'member') return dns!.address;
  const agent = await startAgentApis([harness.address]);
  onTestFinished(() => agent.close());
  return agent.at.dns;
}

/** Formats a response without the order of its records, except that CNAME records come first. */
function format({ rcode, flags, answers, authorities, additionals }: DnsResponse): string {
  const formatRecords = (records: readonly DnsRecord[]) => {
    const lines = records.map(({ name, ttl, type, data }) => `${name} ${ttl} ${type} ${data}`);
    const chain = lines.splice(0, records.findLastIndex(({ type }) => type === 'CNAME') + 1);
    return `[${[...chain, ...lines.sort()].join(', ')}]`;
  };
  return [rcode, ...flags, ...[answers, authorities, additionals].map(formatRecords)].join(' ');
}

/** Only the service `many` exceeds 512 bytes. Its response must be a part of the complete one. */
function truncate(complete: DnsResponse, { answers }: DnsResponse): DnsResponse {
  if (complete.answers.length < 40) return complete;
  const part = complete.answers.filter((it) =>
    answers.some((other) => isDeepStrictEqual(it, other)),
  );
  expect(part.length).toBeGreaterThan(3);
  return { ...complete, flags: [...complete.flags, 'tc'], answers: part, additionals: [] };
}

test.for(['member', 'agent'])(
  'the %s responds as Consul does, and every documented difference still exists',
  { timeout: TEST_MS },
  async (via, context) => {
    const [consul, rollcall] = [await startConsulDns(context), await startRollcallDns(via)];
    const mismatches: string[] = [];
    const unseen = new Set(DNS_DIFFERENCES.map(({ topic }) => topic));
    for (const query of QUERIES) {
      const original = await sendQuery(consul, query);
      let expected = original;
      for (const { topic, apply } of DNS_DIFFERENCES) {
        const ask = (other: object) => sendQuery(consul, { ...query, ...other });
        const next = (await apply(expected, query, ask)) ?? expected;
        if (!isDeepStrictEqual(next, expected)) unseen.delete(topic);
        expected = next;
      }
      const response = await sendQuery(rollcall, query);
      if (query.transport === 'udp') expected = truncate(expected, response);
      const found = format(response);
      if (found !== format(expected))
        mismatches.push(
          `${Object.values(query).join(' ')}\n  Consul:   ${format(original)}\n  expected: ${format(expected)}\n  found:    ${found}`,
        );
    }
    recordMeasurement('queries', QUERIES.length);
    expect(mismatches.length, mismatches.slice(0, REPORTED_MISMATCHES_MAX).join('\n')).toBe(0);
    expect([...unseen]).toEqual([]);
  },
);

test(
  'the same records come first in the responses of Consul, a member and an agent',
  async (context) => {
    const servers = [
      await startConsulDns(context),
      await startRollcallDns('member'),
      await startRollcallDns('agent'),
    ];
    for (const [service, type, expected] of [
      ['db', 'A', ['10.0.1.1', '10.0.1.2']],
      ['db', 'SRV', ['0a000101.addr.dc1.consul', '0a000102.addr.dc1.consul']],
      ['names', 'A', ['a.example.com', 'b.example.com']],
    ] as const)
      for (const server of servers) {
        const firsts = new Set<string | undefined>();
        const query = { name: `${service}.service.consul`, type, transport: 'udp' } as const;
        for (let i = 0; i < 50; i++) {
          firsts.add((await sendQuery(server, query)).answers[0]?.data.split(' ').at(-1));
          await sendQuery(server, { ...query, type: 'AAAA' });
        }
        expect([...firsts].sort(), `${type} ${service}`).toEqual(expected);
      }
  },
  TEST_MS,
);

test('the compatibility document has the table of differences (-u updates it)', async () => {
  const text = readFileSync(DOCUMENT, 'utf8');
  const table = /(?<=differ\/dns-differences.ts.* -->\n\n)(\|.*\n)+/;
  expect(text).toMatch(table);
  const updated = text.replace(table, () => `${formatDifferences(DNS_DIFFERENCES)}\n`);
  await expect(updated).toMatchFileSnapshot(DOCUMENT);
});
