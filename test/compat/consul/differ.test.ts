/**
 * Differential test: random request sequences must get the same responses from a real Consul and
 * from Rollcall's Consul adapter. ROLLCALL_DIFFER_REQUESTS sets the number of requests of each
 * workload, and ROLLCALL_DRILL_SEED the seed. To cover another part of the API, add a workload.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, type TestContext, test } from 'vitest';
import { systemTime } from '../../../src/lib/time/system-clock.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { installConsul, startConsul } from '../../support/consul/server.js';
import { printProgress, recordMeasurement, seed } from '../../support/drill.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { skipIfMissing } from '../../support/skip-if-missing.js';
import { Differ } from './differ/differ.js';
import { DIFFERENCES, formatDifferences } from './differ/differences.js';
import { KvWorkload } from './differ/kv-workload.js';
import type { WorkloadFactory } from './differ/request.js';
import { Server } from './differ/server.js';

const WORKLOADS: Record<string, WorkloadFactory> = { KV: (random) => new KvWorkload(random) };

const REQUESTS = Number(process.env.ROLLCALL_DIFFER_REQUESTS ?? 2_000);
const SEQUENCE_LENGTH = 100;
const SETUP_TIMEOUT_MS = 600_000;
const TEST_MS = 120_000;
/** Time budget per request. It is generous because other work may stall the machine. */
const MS_PER_REQUEST = 100;
const DOCUMENT = resolve('docs/compatibility/consul.md');
/** The table that follows the marker comment. */
const GENERATED_TABLE = /(?<=differ\/differences\.ts.* -->\n\n)(\|.*\n)+/;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-differ-'));
let command: CommandOrReason;
beforeAll(async () => {
  command = await installConsul(dir);
}, SETUP_TIMEOUT_MS);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

async function startDiffer(context: TestContext): Promise<Differ> {
  skipIfMissing(context, typeof command === 'string' ? command : undefined);
  const consul = await startConsul(command as readonly string[], dir);
  const rollcall = await ConsulHarness.start({ time: systemTime });
  onTestFinished(() => rollcall.stop());
  const { service } = rollcall.harness.member;
  return new Differ(
    // For a missing key, Consul reports the index of the last change to any key.
    new Server(
      'Consul',
      consul.address,
      async (client) => (await client.get('never-written')).index,
    ),
    new Server('Rollcall', new URL(rollcall.base).host, () => service.status().self.appliedIndex),
  );
}

test.for(Object.entries(WORKLOADS))(
  'random %s requests get the same responses as from Consul',
  { timeout: TEST_MS + REQUESTS * MS_PER_REQUEST },
  async ([, createWorkload], context) => {
    const differ = await startDiffer(context);
    const random = createSeededRandom(seed);
    while (differ.requests < REQUESTS) {
      const report = await differ.runSequence(createWorkload(random), SEQUENCE_LENGTH);
      if (report !== undefined) expect.fail(`seed ${seed}\n${report}`);
      printProgress(`${differ.requests} requests, no unexplained difference`);
    }
    recordMeasurement('requests', differ.requests);
    for (const [name, count] of [...differ.counts].sort()) recordMeasurement(name, count);
  },
);

test(
  'every documented difference from Consul still exists',
  async (context) => {
    const differ = await startDiffer(context);
    for (const { topic, example, covers = () => true } of DIFFERENCES) {
      await differ.reset([{ method: 'DELETE', path: '/v1/kv/?recurse' }]);
      for (const request of example.slice(0, -1)) await differ.compare(request);
      const { mismatches } = await differ.compare(example.at(-1)!);
      expect.soft(mismatches.some(covers), topic).toBe(true);
    }
  },
  TEST_MS,
);

test('the compatibility document has the table of differences (-u updates it)', async () => {
  const text = readFileSync(DOCUMENT, 'utf8');
  expect(text).toMatch(GENERATED_TABLE);
  const updated = text.replace(GENERATED_TABLE, () => `${formatDifferences()}\n`);
  await expect(updated).toMatchFileSnapshot(DOCUMENT);
});
