/**
 * Tests that `rollcall bench` puts real load on a real cluster, reports the results, and cleans up
 * after itself.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

const processes = new Processes();
const dir = mkdtempSync(join(tmpdir(), 'rollcall-bench-'));
const scenario = join(dir, 'small.yaml');
let closeCluster: () => Promise<void>;
let client: Client;

beforeAll(async () => {
  const cluster = await ProcessCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  client = connect(cluster.endpoints);
  const mix = '{ get: 5, set: 5, list: 5, subscribe: 2, boot: 1, deploy: 1, crash: 1 }';
  writeFileSync(scenario, `services: 2\ninstances: 2\nmix: ${mix}\n`);
});

afterAll(async () => {
  await processes.stopAll();
  await client.close();
  await closeCluster();
  rmSync(dir, { recursive: true });
});

async function expectNothingLeft(): Promise<void> {
  const { nodes } = await client.list('/');
  expect(nodes.filter(({ path }) => path.startsWith('/bench-'))).toEqual([]);
  expect(await client.services()).toEqual([]);
}

test('`bench performance` runs, times and counts every operation of the scenario', async () => {
  const flags = ['--rate', '40', '--for', '2s', '-o', 'json'];
  const { code, out, err } = await processes.run('bench', 'performance', scenario, ...flags);
  expect(err).toContain('  none failed  ');
  const { operations, failures, rate } = JSON.parse(out);
  // The latency depends on the machine, and the exit code must agree with it.
  const { p99Ms } = operations.find((row: { operation: string }) => row.operation === 'all');
  expect(code, err).toBe(p99Ms <= 1_000 ? 0 : 1);
  expect({ failures, rate }).toEqual({ failures: {}, rate: 40 });
  const names = ['get', 'set', 'list', 'subscribe', 'boot', 'deploy', 'crash', 'all'];
  expect(operations.map((row: { operation: string }) => row.operation).sort()).toEqual(
    names.sort(),
  );
  for (const { p50Ms, maxMs } of operations) expect(maxMs).toBeGreaterThanOrEqual(p50Ms);
  await expectNothingLeft();
});

test('`bench stress` reports progress, and cleans up when interrupted with Ctrl-C', async () => {
  const bench = processes.start('bench', 'stress', scenario, '--rate', '20', '--every', '1s');
  await until(() => bench.err.includes('none failed'), 'the first progress line');
  bench.kill('SIGINT');
  const { code, err } = await bench.ended;
  expect(code).toBe(130);
  expect(err).not.toContain('Warning');
  await expectNothingLeft();
});

test('`bench load` finds the highest sustainable request rate and names the bottleneck', async () => {
  const heavyScenario = join(dir, 'heavy.yaml');
  writeFileSync(heavyScenario, 'services: 1\ninstances: 1\nbytes: 1000000\nmix: { set: 1 }\n');
  const { code, out } = await processes.run(
    'bench',
    'load',
    heavyScenario,
    '--rate',
    '5',
    '--every',
    '1s',
  );
  expect(code).toBe(0);
  const summary = out.trimEnd().split('\n').slice(-2);
  expect(normalizeOutput(summary[0], { rate: /\d+/g })).toMatchInlineSnapshot(
    `"highest  <rate> req/s"`,
  );
  // The bottleneck depends on the machine, so check only the label.
  expect(/^(\S+) +\S/.exec(summary[1]!)?.[1]).toMatchInlineSnapshot(`"limit"`);
}, 120_000);

test('`bench` exits with code 2 when the scenario file cannot be read', async () => {
  const { code, err } = await processes.run('bench', 'load', join(dir, 'none.yaml'));
  expect(code).toBe(2);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "error: <tmp>/none.yaml: ENOENT: no such file or directory, open '<tmp>/none.yaml'
      hint: specify a YAML file that this user can read"
  `);
});
