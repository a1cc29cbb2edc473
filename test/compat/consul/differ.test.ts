/**
 * Differential test: random request sequences must get the same responses from a real Consul and
 * from Rollcall's Consul adapter. ROLLCALL_DIFFER_REQUESTS sets the number of requests of each
 * workload, and ROLLCALL_DRILL_SEED the seed. To cover another part of the API, add a workload.
 */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import {
  afterAll,
  beforeAll,
  describe,
  expect,
  onTestFinished,
  type TestContext,
  test,
} from 'vitest';
import type { Random } from '../../../src/common/lib/environment.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { startAgentApis } from '../../support/agent/apis.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { installConsul, startConsul } from '../../support/consul/server.js';
import {
  printProgress,
  recordMeasurement,
  seed,
  until,
} from '../../support/fault-injection/drill.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { CATALOG_DIFFERENCES, OWN_SERVICE } from './differ/catalog-differences.js';
import { CatalogWorkload } from './differ/catalog-workload.js';
import { Differ } from './differ/differ.js';
import { formatDifferences } from './differ/difference.js';
import { KV_DIFFERENCES } from './differ/kv-differences.js';
import { KvWorkload } from './differ/kv-workload.js';
import { LockWorkload } from './differ/lock-workload.js';
import type { WorkloadFactory } from './differ/request.js';
import { Server } from './differ/server.js';

const APIS = [
  {
    name: 'KV',
    file: 'kv-differences.ts',
    createWorkload: (random: Random) => new KvWorkload(random),
    differences: KV_DIFFERENCES,
  },
  {
    name: 'session',
    file: 'kv-differences.ts',
    createWorkload: (random: Random) => new LockWorkload(random),
    differences: KV_DIFFERENCES,
  },
  {
    name: 'catalog',
    file: 'catalog-differences.ts',
    createWorkload: (random: Random) => new CatalogWorkload(random),
    differences: CATALOG_DIFFERENCES,
  },
];

const REQUESTS = Number(process.env.ROLLCALL_DIFFER_REQUESTS ?? 2_000);
const SEQUENCE_LENGTH = 100;
const SETUP_TIMEOUT_MS = 600_000;
const TEST_MS = 120_000;
/** Time budget per request. It is generous because other work may stall the machine. */
const MS_PER_REQUEST = 100;
const DOCUMENT = resolve('docs/compatibility/consul.md');
/**
 * Rollcall names a node after its address. Consul's agent writes to the catalog before it responds,
 * except that it delays a check's new output by a random time unless that interval is 0.
 */
const CONSUL_FLAGS = ['-node=127.0.0.1', '-hcl=check_update_interval="0s"'];

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-differ-'));
let command: CommandOrReason;
beforeAll(async () => {
  command = await installConsul(dir);
}, SETUP_TIMEOUT_MS);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

async function startConsulServer(context: TestContext): Promise<Server> {
  skipIfMissing(context, typeof command === 'string' ? command : undefined);
  const { address } = await startConsul(command as readonly string[], dir, CONSUL_FLAGS);
  const client = new KvClient(address);
  // The agent's first synchronization adds the node's metadata.
  await until(
    async () => (await client.send('GET', '/v1/catalog/nodes')).body[0]?.TaggedAddresses != null,
    "Consul's agent has registered its node",
  );
  // For a missing key, Consul reports the index of the last change to any key.
  return new Server('Consul', address, async () => (await client.get('never-written')).index);
}

async function startRollcallServer(via: string): Promise<Server> {
  const settings = { 'trusted-proxies': '127.0.0.1' };
  const rollcall = await ConsulHarness.start({ name: '127.0.0.1', time: systemTime, settings });
  onTestFinished(() => rollcall.stop());
  const { service } = rollcall.harness.member;
  const agent = via === 'agent' ? await startAgentApis([rollcall.harness.address]) : undefined;
  onTestFinished(() => agent?.close());
  const host = agent?.at.consul ?? new URL(rollcall.base).host;
  return new Server('Rollcall', host, () => service.status().self.appliedIndex);
}

async function runWorkload(differ: Differ, create: WorkloadFactory, count: number): Promise<void> {
  const random = createSeededRandom(seed);
  while (differ.requests < count) {
    const report = await differ.runSequence(create(random), SEQUENCE_LENGTH);
    if (report !== undefined) expect.fail(`seed ${seed}\n${report}`);
    printProgress(`${differ.requests} requests, no unexplained difference`);
  }
}

describe.for(APIS)('$name API', ({ name, createWorkload, differences }) => {
  async function startDiffer(context: TestContext, via = 'member'): Promise<Differ> {
    return new Differ(
      await startConsulServer(context),
      await startRollcallServer(via),
      differences,
    );
  }

  // An agent's catalog follows the cluster asynchronously, so its responses cannot be compared.
  for (const via of name === 'catalog' ? ['member'] : ['member', 'agent'])
    test(
      `random requests to the ${via} get the same responses as from Consul`,
      async (context) => {
        const differ = await startDiffer(context, via);
        const startedMs = performance.now();
        await runWorkload(differ, createWorkload, REQUESTS);
        recordMeasurement('requests', differ.requests);
        recordMeasurement('seconds', Math.round((performance.now() - startedMs) / 1_000));
        for (const [name, count] of [...differ.counts].sort()) recordMeasurement(name, count);
      },
      TEST_MS + REQUESTS * MS_PER_REQUEST,
    );

  test(
    'two Consul servers give the same responses, so the comparison is deterministic',
    async (context) => {
      const servers = [await startConsulServer(context), await startConsulServer(context)] as const;
      // The service `consul` has each server's own port.
      await runWorkload(new Differ(...servers, [OWN_SERVICE]), createWorkload, REQUESTS / 4);
    },
    TEST_MS + REQUESTS * MS_PER_REQUEST,
  );

  test(
    'every documented difference from Consul still exists',
    async (context) => {
      const differ = await startDiffer(context);
      const { reset } = createWorkload(createSeededRandom(seed));
      for (const { topic, example, covers = () => true } of differences) {
        await differ.reset(reset);
        for (const request of example.slice(0, -1)) await differ.compare(request);
        const { mismatches } = await differ.compare(example.at(-1)!);
        expect.soft(mismatches.some(covers), topic).toBe(true);
      }
    },
    TEST_MS,
  );
});

test('the compatibility document has the tables of differences (-u updates them)', async () => {
  let text = readFileSync(DOCUMENT, 'utf8');
  for (const { file, differences } of APIS) {
    // A table follows the comment that names its source file.
    const table = new RegExp(`(?<=differ/${file}.* -->\\n\\n)(\\|.*\\n)+`);
    expect(text).toMatch(table);
    text = text.replace(table, () => `${formatDifferences(differences)}\n`);
  }
  await expect(text).toMatchFileSnapshot(DOCUMENT);
});
