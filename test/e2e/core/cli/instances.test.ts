/**
 * Tests the CLI's guarantees about the catalog with real processes and signals: instances join in
 * order, leave on time with the right reason, keep their position across a restart, and have their
 * IDs protected.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestCluster } from '../../../support/cluster.js';
import { freePorts } from '../../../support/ports.js';
import { type Process, Processes } from '../../../support/processes.js';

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
const PATIENT = 'c';
const GRACE_MS = 6_000;

const processes = new Processes();
let closeCluster: () => Promise<void>;
let watch: Process;
let ports: number[];

beforeAll(async () => {
  const cluster = await TestCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  ports = await freePorts(4);
  watch = processes.start('watch', 'web', '-o', 'json');
  await seen((line) => line.type === 'snapshot');
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

function linesOf(process: Process): Line[] {
  return process.lines.map((text) => JSON.parse(text) as Line);
}

function seen(wanted: (line: Line) => boolean, after = 0): Promise<Line> {
  return watch.until((process) => linesOf(process).slice(after).find(wanted));
}

function linesAbout(id: string, after: number): string[] {
  return linesOf(watch)
    .slice(after)
    .filter((line) => line.instance?.id === id)
    .map((line) => line.type);
}

function register(id: string, port: number): Process {
  const options = ['--id', id, '--port', String(port)];
  // Use a longer grace period, because the restarted process must start within it even on a busy
  // machine.
  if (id === PATIENT) options.push('--grace', `${GRACE_MS}ms`);
  return processes.start('register', 'web', ...options, '--', 'sleep', '600');
}

describe('the instance list', () => {
  const registrars = new Map<string, Process>();

  it('`watch` starts with a snapshot, and then reports joins in order with the state STARTING', async () => {
    for (const [i, id] of ['a', 'b', 'c'].entries()) {
      registrars.set(id, register(id, ports[i]!));
      const join = await seen((line) => line.type === 'join' && line.instance?.id === id);
      expect(join.instance).toMatchObject({ id, port: ports[i], state: 'STARTING' });
    }
    const lines = linesOf(watch);
    expect(lines[0]).toMatchObject({ type: 'snapshot', instances: [] });
    const revisions = lines.map(({ revision }) => revision);
    expect(revisions).toEqual([...revisions].sort((x, y) => x - y));
    const { out } = await processes.run('instances', 'web', '-o', 'name');
    expect(out).toBe('a\nb\nc\n');
  });

  it('a second `register` with an ID in use fails with ID_IN_USE and suggests --takeover', async () => {
    const { code, err } = await register('c', ports[3]!).ended;
    expect(code).toBe(1);
    expect(err).toContain('ID_IN_USE');
    expect(err).toContain('--takeover');
  });

  it('an instance is deregistered within 2.6 seconds after its `register` process is killed', async () => {
    const before = linesOf(watch).length;
    const killed = performance.now();
    registrars.get('a')!.kill('SIGKILL');
    const leave = await seen((line) => line.type === 'leave', before);
    expect(performance.now() - killed).toBeLessThan(2_600);
    expect(leave).toMatchObject({ reason: 'disconnected', instance: { id: 'a' } });
  });

  it('a `register` process restarted within its grace period keeps its position and causes only one change event', async () => {
    const before = linesOf(watch).length;
    const killed = performance.now();
    registrars.get(PATIENT)!.kill('SIGKILL');
    registrars.set(PATIENT, register(PATIENT, ports[2]!));
    await seen((line) => line.type === 'change' && line.instance?.id === PATIENT, before);
    // Wait until the first process's grace period has passed. No further event may follow.
    const leftMs = killed + GRACE_MS + 500 - performance.now();
    await new Promise((resolve) => setTimeout(resolve, leftMs));
    expect(linesAbout(PATIENT, before)).toEqual(['change']);
  });

  it('an instance expires 9.3 to 10.6 seconds after its `register` process gets SIGSTOP', async () => {
    const before = linesOf(watch).length;
    const stopped = performance.now();
    registrars.get('b')!.kill('SIGSTOP');
    const leave = await seen((line) => line.type === 'leave', before);
    const took = performance.now() - stopped;
    expect(leave).toMatchObject({ reason: 'expired', instance: { id: 'b' } });
    expect(took).toBeGreaterThan(9_300);
    expect(took).toBeLessThan(10_600);
  });
});
