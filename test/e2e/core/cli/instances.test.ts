/**
 * Tests the CLI's guarantees about the catalog with real processes and signals: instances join in
 * order, leave on time with the right reason, keep their position across a restart, and have their
 * IDs protected.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { freePorts } from '../../../support/network/ports.js';
import { type Process, Processes } from '../../../support/system/processes.js';

interface Line {
  readonly type: string;
  readonly time: string;
  readonly revision: number;
  readonly instance?: { readonly id: string; readonly state: string; readonly port: number };
  readonly instances?: readonly { readonly id: string }[];
  readonly reason?: string;
}

/**
 * The instance whose `register` process is restarted within its grace period. The other instances
 * use the default grace period.
 */
const LONG_GRACE_ID = 'c';
const GRACE_MS = 6_000;

const processes = new Processes();
let closeCluster: () => Promise<void>;
let watch: Process;
let ports: number[];

beforeAll(async () => {
  const cluster = await ProcessCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  ports = await freePorts(4);
  watch = processes.start('watch', 'web', '-o', 'json');
  await waitForEvent((line) => line.type === 'snapshot');
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

function parseLines(process: Process): Line[] {
  return process.lines.map((text) => JSON.parse(text) as Line);
}

function waitForEvent(predicate: (line: Line) => boolean, after = 0): Promise<Line> {
  return watch.until((process) => parseLines(process).slice(after).find(predicate));
}

function listEventTypes(id: string, after: number): string[] {
  return parseLines(watch)
    .slice(after)
    .filter((line) => line.instance?.id === id)
    .map((line) => line.type);
}

function register(id: string, port: number): Process {
  const options = ['--id', id, '--port', String(port)];
  // Use a longer grace period, because the restarted process must start within it even on a busy
  // machine.
  if (id === LONG_GRACE_ID) options.push('--grace', `${GRACE_MS}ms`);
  return processes.start('register', 'web', ...options, '--', 'sleep', '600');
}

describe('the instance list', () => {
  const registrars = new Map<string, Process>();

  it('`watch` starts with a snapshot, and then reports joins in order with the state STARTING', async () => {
    for (const [i, id] of ['a', 'b', 'c'].entries()) {
      registrars.set(id, register(id, ports[i]!));
      const join = await waitForEvent((line) => line.type === 'join' && line.instance?.id === id);
      expect(join.instance).toMatchObject({ id, port: ports[i], state: 'STARTING' });
    }
    const lines = parseLines(watch);
    expect(lines[0]).toMatchObject({ type: 'snapshot', instances: [] });
    const revisions = lines.map(({ revision }) => revision);
    expect(revisions).toEqual([...revisions].sort((x, y) => x - y));
    const { out } = await processes.run('instances', 'web', '-o', 'name');
    expect(out).toBe('a\nb\nc\n');
  });

  it('a second `register` with an ID in use fails with ID_IN_USE, names the holder and suggests --takeover', async () => {
    const { code, err } = await register('c', ports[3]!).ended;
    expect(code).toBe(1);
    expect(err).toContain('ID_IN_USE');
    expect(err).toContain(`127.0.0.1:${ports[2]}`);
    expect(err).toContain('--takeover');
  });

  it('an instance is deregistered within 2.6 seconds after its `register` process is killed', async () => {
    const linesBefore = parseLines(watch).length;
    const killedAtMs = performance.now();
    registrars.get('a')!.kill('SIGKILL');
    const leave = await waitForEvent((line) => line.type === 'leave', linesBefore);
    expect(performance.now() - killedAtMs).toBeLessThan(2_600);
    expect(leave).toMatchObject({ reason: 'disconnected', instance: { id: 'a' } });
  });

  it('an instance whose `rollcall register` process is restarted within the disconnect grace period keeps its position in the list and emits one change event', async () => {
    const linesBefore = parseLines(watch).length;
    const killedAtMs = performance.now();
    registrars.get(LONG_GRACE_ID)!.kill('SIGKILL');
    registrars.set(LONG_GRACE_ID, register(LONG_GRACE_ID, ports[2]!));
    await waitForEvent(
      (line) => line.type === 'change' && line.instance?.id === LONG_GRACE_ID,
      linesBefore,
    );
    // Wait until the killed process's disconnect grace period has passed, to check that its session
    // expiry causes no further event.
    const remainingMs = killedAtMs + GRACE_MS + 500 - performance.now();
    await new Promise((resolve) => setTimeout(resolve, remainingMs));
    expect(listEventTypes(LONG_GRACE_ID, linesBefore)).toEqual(['change']);
  });

  it('an instance expires 6.6 to 10.6 seconds after its `register` process gets SIGSTOP', async () => {
    const linesBefore = parseLines(watch).length;
    const stoppedAtMs = performance.now();
    registrars.get('b')!.kill('SIGSTOP');
    const leave = await waitForEvent((line) => line.type === 'leave', linesBefore);
    const elapsedMs = performance.now() - stoppedAtMs;
    expect(leave).toMatchObject({ reason: 'expired', instance: { id: 'b' } });
    // The timeout counts from the last heartbeat, which is up to a third of it earlier.
    expect(elapsedMs).toBeGreaterThan(6_600);
    expect(elapsedMs).toBeLessThan(10_600);
  });
});
