/**
 * Differential test: random request sequences must get the same responses from Spring's Eureka
 * server and from Rollcall's Eureka adapter. ROLLCALL_DIFFER_REQUESTS sets the number of requests.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { printProgress, recordMeasurement, seed } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import type { EurekaRequest } from './differ/client.js';
import { Differ, type Mismatch } from './differ/differ.js';
import { DIFFERENCES, EXAMPLE_CLEANUP } from './differ/differences.js';
import { drawSequence } from './differ/draw.js';
import { STARTUP_TIMEOUT_MS, startServers } from './differ/servers.js';

const REQUESTS = Number(process.env.ROLLCALL_DIFFER_REQUESTS ?? 2_000);
const SEQUENCE_LENGTH = 200;
const SEQUENCES_MAX = 1_000_000;
/** Time budget per request. It is generous because other work on the machine may stall the test. */
const MS_PER_REQUEST = 100;
const DOCUMENT = resolve('docs/compatibility/eureka.md');

/** Describes a mismatch, with the earlier writes of its sequence that concern the instance. */
function formatMismatch({ request, ...mismatch }: Mismatch, history: readonly EurekaRequest[]) {
  const id = mismatch.instance.split('/')[1] ?? '';
  const writes = history
    .filter(({ method }) => method !== 'GET')
    .map((write) => JSON.stringify(write).replaceAll('%3A', ':'))
    .filter((line) => line.includes(id));
  return [...writes, JSON.stringify(request), JSON.stringify(mismatch)].join('\n');
}

describe("differential test of Rollcall against Spring's Eureka server", () => {
  const cleanups: (() => Promise<void>)[] = [];
  let skipReason: string | undefined;
  let differ: Differ;

  beforeAll(async () => {
    const ports = await startServers((cleanup) => void cleanups.push(cleanup));
    if (typeof ports === 'string') skipReason = ports;
    else differ = new Differ(ports);
  }, 2 * STARTUP_TIMEOUT_MS);
  beforeEach((context) => skipIfMissing(context, skipReason));
  afterAll(async () => {
    differ?.close();
    for (const cleanup of cleanups.reverse()) await cleanup();
  });

  test(
    'random requests get the same responses as from Eureka, apart from the documented differences',
    async () => {
      const unseen = new Set(DIFFERENCES.filter(({ covers }) => covers !== undefined));
      const startedMs = performance.now();
      let count = 0;
      for (let number = 0; count < REQUESTS; number++) {
        const random = createSeededRandom(seed * SEQUENCES_MAX + number);
        const sequence = drawSequence(random, SEQUENCE_LENGTH);
        for (const [index, request] of sequence.entries())
          for (const mismatch of await differ.compare(request)) {
            const difference = DIFFERENCES.find(({ covers }) => covers?.(mismatch));
            if (difference !== undefined) unseen.delete(difference);
            else
              expect.fail(
                `sequence ${number}\n${formatMismatch(mismatch, sequence.slice(0, index))}`,
              );
          }
        count += sequence.length;
        printProgress(`sequence ${number}, ${count} requests, the same`);
      }
      recordMeasurement('requests', count);
      recordMeasurement('seconds', Math.round((performance.now() - startedMs) / 1_000));
      for (const [kind, total] of [...differ.responseCounts].sort()) recordMeasurement(kind, total);
      expect(
        [...unseen].map(({ topic }) => topic),
        'differences that never occurred',
      ).toEqual([]);
    },
    120_000 + REQUESTS * MS_PER_REQUEST,
  );

  test.each(DIFFERENCES.filter(({ example }) => example !== undefined))(
    'the documented difference $topic still exists',
    async ({ example }) => {
      const { requests, field, values } = example!;
      onTestFinished(async () => {
        for (const request of EXAMPLE_CLEANUP) await differ.compare(request);
      });
      let mismatches: Mismatch[] = [];
      for (const request of requests) mismatches = await differ.compare(request);
      const mismatch = mismatches.find((candidate) => candidate.field === field);
      expect([mismatch?.eureka, mismatch?.rollcall]).toEqual(values);
    },
  );
});

test('the compatibility document has the table of differences (run with -u to generate it)', async () => {
  const head = '| Topic | Eureka | Rollcall |\n|---|---|---|\n';
  const rows = DIFFERENCES.map((row) => `| ${row.topic} | ${row.eureka} | ${row.rollcall} |\n`);
  const [before, rest] = readFileSync(DOCUMENT, 'utf8').split(head) as [string, string];
  const after = rest.replace(/^(\|.*\n)*/, '');
  await expect(before + head + rows.join('') + after).toMatchFileSnapshot(DOCUMENT);
});
