/**
 * Tests operator commands with real processes: explaining why each instance left, showing the
 * impact of an action before and after it runs, and suggesting the intended name for a typo.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { until } from '../../support/drill.js';
import { mentioning } from '../../support/errors.js';
import { freePorts } from '../../support/ports.js';
import {
  DURATION,
  extractNumbers,
  MEMBER_NAME,
  normalizeOutput,
  OPERATOR,
} from '../../support/process-output.js';
import { type Process, Processes, type ProcessResult } from '../../support/processes.js';

const processes = new Processes();
const registrars = new Map<string, Process>();
let closeCluster: () => Promise<void>;
let ports: number[];

const IDS = ['closed', 'killed', 'hung', 'removed', 'taken-off', 'revoked', 'replaced', 'here'];

/** Short grace period and session timeout for the instances whose expiry a test waits for. */
const LIVENESS: Readonly<Record<string, readonly string[]>> = {
  killed: ['--grace', '300ms'],
  hung: ['--session-timeout', '4s'],
};

beforeAll(async () => {
  const cluster = await TestCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  ports = await freePorts(IDS.length + 1);
  // Start them one at a time, because processes that start together starve each other of CPU.
  for (const [i, id] of IDS.entries()) {
    const registrar = register(id, ports[i]!, ...(LIVENESS[id] ?? []));
    registrars.set(id, registrar);
    await registrar.until(({ lines }) => lines.find((line) => line.startsWith('registered')));
  }
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

function register(id: string, port: number, ...more: string[]): Process {
  const place = ['--id', id, '--port', String(port), '--address', '127.0.0.1'];
  return processes.start('register', 'web', ...place, ...more);
}

const run = (...args: string[]): Promise<ProcessResult> => processes.run(...args);

async function lines(...args: string[]): Promise<string[]> {
  const { code, out, err } = await run(...args);
  expect(err).toBe('');
  expect(code).toBe(0);
  return out.split('\n').slice(0, -1);
}

interface WhyRow {
  readonly onRoll: boolean;
  readonly explanation: string[];
  readonly departures: { readonly reason: string }[];
}

/** The result of `why` once `isReady` accepts it. */
function whyOnce(id: string, isReady: (row: WhyRow) => boolean): Promise<WhyRow> {
  return until(async () => {
    const row = JSON.parse((await lines('why', `web/${id}`, '-o', 'json')).join('\n')) as WhyRow;
    return isReady(row) && row;
  }, `the state of ${id}`);
}

/** Waits until the instance is deregistered, and returns the output of `rollcall why`. */
async function whyGone(id: string): Promise<string[]> {
  await whyOnce(id, ({ onRoll }) => !onRoll);
  return lines('why', `web/${id}`);
}

/** Replaces what varies in an explanation: ages, members, and the user and host of the operator. */
const explained = (line = ''): string =>
  normalizeOutput(line, { operator: OPERATOR, member: MEMBER_NAME, duration: DURATION });

async function sessionOf(id: string): Promise<string> {
  const { out } = await run('why', `web/${id}`);
  return /session (0x[0-9a-f]+)/.exec(out)![1]!;
}

it('`backup save` writes to stdout for both "-" and /dev/stdout, and prints its summary to stderr', async () => {
  for (const name of ['-', '/dev/stdout']) {
    const { code, out, err } = await run('backup', 'save', name);
    expect(code).toBe(0);
    expect(normalizeOutput(err, { n: /\d+(\.\d+)?( \w*B\b)?/g })).toMatchSnapshot(name);
    expect(out).not.toContain(err.trim());
  }
});

it('`backup save` exits on the first SIGTERM even when it is blocked on a full pipe', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'rollcall-pipe-'));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  await using client = connect(processes.endpoints);
  // More data than a pipe buffer holds.
  await client.create('/large', randomBytes(500_000));
  const reader = await open(pipe, constants.O_RDWR);
  const saving = processes.start('backup', 'save', pipe);
  await reader.read(Buffer.alloc(1), 0, 1);
  saving.kill('SIGTERM');
  expect((await saving.ended).code).toBe(143);
  await reader.close();
  await client.delete('/large');
  await rm(folder, { recursive: true });
});

describe('rollcall why', () => {
  it('`why` explains a clean deregistration', async () => {
    registrars.get('closed')!.kill('SIGINT');
    const said = await whyGone('closed');
    expect(said[2]).toContain(`127.0.0.1:${ports[0]}`);
    expect(explained(said.join('\n'))).toMatchInlineSnapshot(`
      "web/closed is not registered.
      It left <duration> ago (<time>), revision <revision>: it deregistered itself or closed its session: its process was stopped, or the command that \`rollcall register\` ran has ended (session <session>, last attached through <member>).
      It was at 127.0.0.1:<port>, and had joined at revision <revision>.
      Advice: if that was not intended, look for a deploy, a scale-down or a crash: \`rollcall register\` says how its command ended."
    `);
  });

  it('`why` explains a killed process by its closed connection and expired grace period', async () => {
    registrars.get('killed')!.kill('SIGKILL');
    const [, left] = await whyGone('killed');
    expect(left).toContain('300ms');
    expect(explained(left)).toMatchInlineSnapshot(
      `"It left <duration> ago (<time>), revision <revision>: its connection closed and did not come back within its grace of <duration> (session <session>, last attached through <member>)."`,
    );
  });

  it('`why` explains a hung process by how long it missed heartbeats', async () => {
    registrars.get('hung')!.kill('SIGSTOP');
    const [, left] = await whyGone('hung');
    registrars.get('hung')!.kill('SIGKILL');
    expect(left).toMatch(/\b4s\b/);
    expect(explained(left)).toMatchInlineSnapshot(
      `"It left <duration> ago (<time>), revision <revision>: its session <session> expired: no heartbeat for <duration>, last attached through <member>."`,
    );
  });

  it('`why` explains a deregistration by another client', async () => {
    await using client = connect(processes.endpoints);
    await client.deregister('web', 'removed');
    const [, left] = await whyGone('removed');
    expect(explained(left)).toMatchInlineSnapshot(
      `"It left <duration> ago (<time>), revision <revision>: a client deregistered it."`,
    );
  });

  it('`why` names the operator who deregistered an instance, the reason, and how long its ID is blocked', async () => {
    const act = ['deregister', 'web/taken-off', '--for', '1h', '--reason', 'bad build'];
    const [would] = await lines(...act, '--dry-run');
    expect(would).toMatch(/\b1h\b/);
    expect(explained(would)).toMatchInlineSnapshot(
      `"web/taken-off would be deregistered; its ID is blocked until <time> (<duration>)"`,
    );
    await lines(...act);
    const [, word, left] = await whyGone('taken-off');
    expect(explained(word)).toMatchInlineSnapshot(
      `"An operator has blocked it from registering, until <time> (<duration>) (<operator>, "bad build", revision <revision>); undo it with \`rollcall undrain web/taken-off\`."`,
    );
    expect(explained(left)).toMatchInlineSnapshot(
      `"It left <duration> ago (<time>), revision <revision>: <operator> deregistered it: "bad build"."`,
    );
    const { code } = await register('taken-off', ports[4]!).ended;
    expect(code).not.toBe(0);
    const [lifted] = await lines('undrain', 'web/taken-off');
    expect(explained(lifted)).toMatchInlineSnapshot(
      `"web/taken-off may register again; its ID was blocked by <operator>: "bad build", revision <revision>"`,
    );
  });

  it('`why` reports the revoked session and the operator’s reason', async () => {
    const session = await sessionOf('revoked');
    const act = ['sessions', 'revoke', session, '--reason', 'runaway'];
    const [would, whom] = await lines(...act, '--dry-run');
    expect(normalizeOutput(would, { label: /\(.*\)/g })).toMatchInlineSnapshot(
      `"session <session> <label> would be revoked: 1 node goes, including 1 instance"`,
    );
    expect(whom).toMatch(/^web: \D*\d\D+\d\b.*UP\D+\d+/);
    const [done] = await lines(...act);
    expect(done).toContain(session);
    const [, left] = await whyGone('revoked');
    expect(left).toEqual(mentioning(session, '"runaway"'));
    expect(normalizeOutput((await run(...act)).err)).toMatchInlineSnapshot(`
      "error: session <session> not found: it has expired, was closed or never existed
        hint: list them with \`rollcall sessions\`"
    `);
  });

  it('`why` explains a takeover and notes that the instance kept its position', async () => {
    register('replaced', ports[IDS.length]!, '--takeover');
    const said = await until(async () => {
      const { departures, explanation } = await whyOnce('replaced', ({ onRoll }) => onRoll);
      // On a busy machine the first process may have re-registered by itself, which also counts as
      // a replacement.
      const isTakenOver = explanation[0]!.includes(`127.0.0.1:${ports[IDS.length]}`);
      return isTakenOver && departures.at(-1)?.reason === 'replaced' && explanation;
    }, 'the takeover');
    expect(explained(said.slice(0, 3).join('\n'))).toMatchInlineSnapshot(`
      "web/replaced is registered: UP at 127.0.0.1:<port>, for <duration> (since <time>), revision <revision>; session <session>.
      It was replaced <duration> ago (<time>), revision <revision>: another registration (at 127.0.0.1:<port>) took its id.
      It kept its position in the join order."
    `);
  });

  it('`why` reports that an instance came back, and lists its departures in JSON', async () => {
    registrars.set('closed', register('closed', ports[0]!));
    const row = await whyOnce('closed', ({ onRoll }) => onRoll);
    expect(explained(row.explanation[2])).toMatchInlineSnapshot(
      `"It registered again <duration> later, at <time>."`,
    );
    expect(row.onRoll).toBe(true);
    expect(row.departures.map(({ reason }) => reason)).toEqual(['closed']);
  });

  it('`why` for an unknown name suggests a similar one and states how far back the records go', async () => {
    const { code, err } = await run('why', 'web/kiled');
    expect(code).toBe(1);
    // How many departures are recorded depends on the load.
    expect(
      normalizeOutput(err, { duration: DURATION, n: /\b(?!50\b)\d+\b/g }),
    ).toMatchInlineSnapshot(`
      "error: no instance web/kiled; did you mean web/killed?
        The cluster records the last 50 departures of web; it has <n>, the oldest from <duration> ago.
        hint: list them with \`rollcall instances web\`, and who left with \`rollcall why web\`"
    `);
    expect(normalizeOutput((await run('why', 'wbe/here')).err)).toMatchInlineSnapshot(`
      "error: service 'wbe' not found; did you mean web?
        No instance has left wbe lately.
        hint: list them with \`rollcall services\`; a new one is there once its first server has registered"
    `);
  });

  it('`wait` reports an unknown service once, without suggesting to list its instances', async () => {
    const { code, err } = await run('wait', 'nope', '--timeout', '3s');
    expect(code).toBe(124);
    expect(normalizeOutput(err)).toMatchInlineSnapshot(`
      "nope: 0 of 1 UP
      error: service 'nope' not found, after 3s
        hint: list them with \`rollcall services\`; a new one is there once its first server has registered"
    `);
    expect(err).not.toContain('rollcall instances nope');
  });
});

describe('drain', () => {
  it('`drain` reports its impact, is visible in `watch` and `why`, and is undone by `undrain`', async () => {
    const watch = processes.start('watch', 'web', '-o', 'json');
    await watch.until(({ lines: shown }) => shown[0]);
    const act = ['drain', 'web/here', '--reason', 'new disk', '--for', '10m'];
    const [would, whom] = await lines(...act, '--dry-run');
    expect(would).toMatch(/\b10m\b/);
    expect(explained(would)).toMatchInlineSnapshot(
      `"web/here would be drained until <time> (<duration>)"`,
    );
    expect(whom).toMatchInlineSnapshot(`"web: 2 of 3 remain UP; 1 subscriber"`);
    const [done, then] = await lines(...act);
    expect(done).toMatch(/\b10m\b/);
    expect(explained(done)).toMatchInlineSnapshot(
      `"web/here drained until <time> (<duration>), revision <revision>"`,
    );
    expect(then).toBe(whom);
    await watch.until(({ lines: shown }) => shown.find((line) => line.includes('DRAINING')));
    expect(explained((await lines('why', 'web/here'))[0])).toMatchInlineSnapshot(
      `"web/here is registered: DRAINING (set by an operator) at 127.0.0.1:<port>; its self-reported state is UP, for <duration> (since <time>), revision <revision>; session <session>."`,
    );
    expect(explained((await lines('undrain', 'web/here'))[0])).toMatchInlineSnapshot(
      `"web/here undrained; it was drained by <operator>: "new disk", revision <revision>"`,
    );
    const again = await run('undrain', 'web/here');
    expect(again.code).toBe(1);
    expect(normalizeOutput(again.err)).toMatchInlineSnapshot(`
      "error: web/here is not drained: nothing to undo
        hint: see \`rollcall services show web\`"
    `);
  });

  it('`drain` refuses to drain all UP instances without --force', async () => {
    const all = ['web/here', 'web/closed', 'web/replaced'];
    const { code, err } = await run('drain', ...all, '--reason', 'x');
    expect(code).toBe(1);
    expect(normalizeOutput(err)).toMatchInlineSnapshot(`
      "error: this would drain all 3 instances that are UP: web: 0 of 3 remain UP; 1 subscriber
        hint: start other instances first, or add --force"
    `);
    expect(err).toContain('--force');
    const forced = await lines('drain', ...all, '--reason', 'x', '--force');
    expect(extractNumbers(forced.at(-1)).slice(0, 2)).toEqual([0, 3]);
    await lines('undrain', ...all);
  });

  it('`drain` changes nothing when one of its targets is unknown', async () => {
    const { code, err } = await run('drain', 'web/here', 'web/her', '--reason', 'x');
    expect(code).toBe(1);
    expect(err).toMatch(/web\/her\b.*web\/here\b/);
    const why = await whyOnce('here', () => true);
    expect(why).toMatchObject({ instance: { state: 'UP' }, override: null });
  });
});

describe('services and sessions', () => {
  it('`services set` shows a diff, skips unchanged settings and checks --version', async () => {
    const set = ['services', 'set', 'web', '--minimum-healthy', '50%', '--field', 'x-owner=ann'];
    const would = await lines(...set, '--dry-run');
    expect(would.slice(0, 2)).toMatchInlineSnapshot(`
      [
        "minimum healthy: none -> 50%",
        "field x-owner: unset -> "ann"",
      ]
    `);
    // The watch of an earlier test is the subscriber.
    expect(normalizeOutput((await lines(...set)).at(-1))).toMatchInlineSnapshot(
      `"web: 1 subscriber is told; version 1, revision <revision>"`,
    );
    // Unchanged settings are not written again: no new version, no audit entry and no notification.
    expect(await lines(...set)).toMatchInlineSnapshot(`
      [
        "web: nothing to change; still version 1",
      ]
    `);
    const { code, err } = await run(
      'services',
      'set',
      'web',
      '--policy',
      'p2c',
      '--version',
      '999',
    );
    expect(code).toBe(1);
    expect(err).toContain('BAD_VERSION');
    await lines('services', 'set', 'web', '--unset', 'x-owner');
    const shown = await lines('services', 'show', 'web');
    expect(shown.find((line) => line.includes('50%'))?.replace(/ +/g, ' ')).toMatchInlineSnapshot(
      `"minimum healthy 50%"`,
    );
    expect(shown.join('\n')).toMatch(/\d+ closed/);
  });

  it('concurrent `services set` commands on different fields all take effect', async () => {
    const keys = ['a', 'b', 'c'];
    await Promise.all(keys.map((key) => run('services', 'set', 'web', '--field', `x-${key}=1`)));
    const { out } = await run('services', 'show', 'web', '-o', 'json');
    const { settings } = JSON.parse(out) as { settings: { fields: Record<string, string> } };
    expect(settings.fields).toMatchObject({ 'x-a': '1', 'x-b': '1', 'x-c': '1' });
  });

  it('`sessions` filters by service and label, and `sessions show` lists the session’s ephemeral nodes', async () => {
    const ids = await lines('sessions', '--service', 'web', '-o', 'name');
    expect(ids).toHaveLength(3);
    const decimal = String(Number(ids[0]));
    const shown = await lines('sessions', 'show', decimal);
    expect(shown[0]).toMatch(new RegExp(`^session +${ids[0]}$`));
    expect(shown.at(-1)).toMatch(/^ {2}\/services\/web\//);
    expect(await lines('sessions', '--label', 'nobody of that name', '-o', 'json')).toEqual(['[]']);
  });

  it('`events audit` lists all operator actions, newest first', async () => {
    const { out } = await run('events', 'audit', '-o', 'json');
    const acts = (JSON.parse(out) as { action: string; reason: string }[]).reverse();
    expect(acts.map(({ action }) => action)).toEqual([
      'deregister',
      'undrain',
      'revoke',
      'drain',
      'undrain',
      'drain',
      'drain',
      'drain',
      'undrain',
      'undrain',
      'undrain',
      ...Array.from({ length: 5 }, () => 'settings'),
    ]);
    expect(acts[0]!.reason).toBe('bad build');
    expect(await lines('events', 'audit', '--limit', '1')).toHaveLength(2);
  });
});
