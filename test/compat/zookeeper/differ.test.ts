/**
 * Differential test: random request sequences must get the same responses from a real ZooKeeper and
 * from Rollcall's ZooKeeper adapter. `node test/tools/zookeeper-diff.mjs` runs many more sequences.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { printProgress, recordMeasurement, seed } from '../../support/fault-injection/drill.js';
import { CLIENTS } from '../../support/protocols/zookeeper/jute/captures.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { findMissingJavaTools } from '../../support/zookeeper/java.js';
import { ALLOWED_DIFFERENCES } from './differ/allowed.js';
import { AVOIDED_CASES } from './differ/avoided.js';
import { Differ, formatFinding } from './differ/differ.js';
import { NULL_CASES } from './differ/nulls.js';
import { loadRecordedSteps } from './differ/recorded.js';
import { startServers } from './differ/systems.js';

const REQUESTS = Number(process.env.ROLLCALL_DIFFER_REQUESTS ?? 4_000);
/**
 * Time budget per request. It is generous because other work on the machine may stall the test for
 * a while.
 */
const MS_PER_REQUEST = 50;

const skipReason = findMissingJavaTools();
const cleanups: (() => Promise<void>)[] = [];
let differ: Differ;

beforeAll(async () => {
  if (skipReason === undefined)
    differ = new Differ(await startServers((cleanup) => void cleanups.push(cleanup)));
}, 120_000);

afterAll(async () => {
  await Promise.all(cleanups.map((cleanup) => cleanup()));
});

describe('differential test of Rollcall against a real ZooKeeper', () => {
  beforeEach((context) => skipIfMissing(context, skipReason));

  test(
    'randomly drawn requests from several clients get the same responses as from ZooKeeper',
    async () => {
      const before = differ.requests;
      for (let sequenceNumber = 0; differ.requests - before < REQUESTS; sequenceNumber++) {
        const finding = await differ.runRandomSequence(seed, sequenceNumber);
        if (finding !== undefined)
          expect.fail(`sequence ${sequenceNumber}\n${formatFinding(finding)}`);
        printProgress(`sequence ${sequenceNumber}, ${differ.requests} requests, the same`);
      }
      recordMeasurement('requests', differ.requests);
      recordMeasurement('interruptions by the machine', differ.interruptions);
      for (const [name, count] of [...differ.messageCounts].sort()) recordMeasurement(name, count);
    },
    120_000 + REQUESTS * MS_PER_REQUEST,
  );

  test.each(CLIENTS)(
    'the recorded requests of a real %s client get the same responses as from ZooKeeper',
    async (client) => {
      const finding = await differ.runSequence(loadRecordedSteps(client));
      expect(finding && formatFinding(finding)).toBeUndefined();
    },
  );

  test.each(NULL_CASES)(
    'a null field in $where gets the same response as from ZooKeeper',
    async ({ steps }) => {
      const finding = await differ.runSequence(steps);
      expect(finding && formatFinding(finding)).toBeUndefined();
    },
    120_000,
  );

  test.each(AVOIDED_CASES)(
    'the documented deviation "$name" is still real: Rollcall and ZooKeeper respond differently',
    async ({ steps }) => {
      expect(await differ.compare(steps)).toBeDefined();
    },
  );
});

test('every allowed difference from ZooKeeper has a row in the compatibility document', () => {
  const text = readFileSync('docs/compatibility/zookeeper.md', 'utf8');
  const rows = [...text.matchAll(/^\| `([^`]+)` \|/gm)].map(([, name]) => name);
  const names = [...ALLOWED_DIFFERENCES, ...AVOIDED_CASES].map(({ name }) => name);
  expect(rows.sort()).toEqual(names.sort());
});
