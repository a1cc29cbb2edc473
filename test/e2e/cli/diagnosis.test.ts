import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { MEMBER_NAME, normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

const INSTANCES = 60;
const SECRET = 'what-a-node-holds';
const TIMEOUT_MS = 60_000;

const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;

interface EventRow {
  readonly time: string;
  readonly type: string;
  readonly text: string;
  readonly count?: number;
}

beforeAll(async () => {
  cluster = await ProcessCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

async function listEvents(type: string): Promise<EventRow[]> {
  const { out, code } = await processes.run('events', '-o', 'json');
  expect(code).toBe(0);
  return (JSON.parse(out) as EventRow[]).filter((event) => event.type === type);
}

test(
  '`events` shows the loss of a whole zone as one row that names the zone, even after all members restart',
  async () => {
    const client = connect(cluster.endpoints);
    const ids = Array.from({ length: INSTANCES }, (_, i) => i);
    await Promise.all(
      ids.map((i) => {
        const target = { port: 1_000 + i, address: `10.0.0.${i % 4}`, zone: 'b' };
        return client.register(i < 40 ? 'web' : 'api', target, { id: `i${i}` });
      }),
    );
    expect((await listEvents('joined')).map(({ count }) => count)).toEqual([INSTANCES]);
    await client.close();
    const [departureEvent, ...otherEvents] = await until(async () => {
      const events = await listEvents('left');
      return events[0]?.count === INSTANCES && events;
    }, 'all instances are deregistered');
    expect(otherEvents).toEqual([]);
    expect(
      normalizeOutput(departureEvent!.text, { member: MEMBER_NAME }).replace(
        /^(\d+ \w+).*?:/,
        '$1:',
      ),
    ).toMatchInlineSnapshot(
      `"60 instances: zone b (no other of these services stayed); attached through <member>; closed; web 40, api 20"`,
    );

    await cluster.killAll();
    await cluster.startAll();
    const eventsAfterRestart = await listEvents('left');
    expect(eventsAfterRestart.map(({ count }) => count)).toEqual([INSTANCES]);
    expect(await listEvents('start')).toHaveLength(3);
  },
  TIMEOUT_MS,
);

test(
  'the CLI lists the clients that discover a service, the largest requests, and warnings about an unreachable member',
  async () => {
    await using client = connect(cluster.endpoints);
    await client.discover('web').ready({ min: 0 });
    const { out } = await processes.run('services', 'subscribers', 'web', '-o', 'json');
    expect(JSON.parse(out)).toMatchObject([{ state: 'current', services: ['web'] }]);
    await client.create('/large', 'x'.repeat(10_000));
    const slow = await processes.run('events', 'slow', '-o', 'json');
    expect(JSON.parse(slow.out)).toMatchObject({ byBytes: [{ path: '/large', bytes: 10_000 }] });
    await cluster.kill('r3');
    await until(async () => {
      const warnings = await listEvents('warning');
      return warnings.some(({ text }) =>
        /^r[12](, r2)?: a member is unreachable \(peer r3\)/.test(text),
      );
    }, 'a warning from the other members');
    cluster.start('r3');
    await cluster.untilReady('r3');
  },
  TIMEOUT_MS,
);

test(
  '`doctor --bundle` includes metrics but no node data, and never overwrites an existing file',
  async () => {
    await using client = connect(cluster.endpoints);
    await client.create('/secret', SECRET);
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-bundle-'));
    const file = join(dir, 'trouble.json');
    try {
      expect((await processes.run('doctor', '--bundle', file)).err).toContain(file);
      const text = readFileSync(file, 'utf8');
      expect(text).not.toContain(SECRET);
      expect(text).not.toContain(Buffer.from(SECRET).toString('base64'));
      const bundle = JSON.parse(text) as { members: { metrics: string[] }[] };
      for (const { metrics } of bundle.members)
        expect(metrics).toContainEqual(expect.stringContaining('rollcall_raft_term '));
      const secondRun = await processes.run('doctor', '--bundle', file);
      expect(secondRun.err).toContain('EEXIST');
      expect(secondRun.code).toBe(1);
    } finally {
      rmSync(dir, { recursive: true });
    }
  },
  TIMEOUT_MS,
);
