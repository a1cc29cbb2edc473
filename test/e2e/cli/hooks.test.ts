/**
 * Tests the hooks of `rollcall watch`. They run in order, reflect the latest state, survive
 * failures, and never run on a stale instance list. Uses real commands that record their input.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { Registration } from '../../../src/client/index.js';
import { writeRelease } from '../../support/builders/release.js';
import { startHttpServer } from '../../support/cli/check/servers.js';
import { useSingleMemberCluster } from '../../support/clusters/one-member.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const POLL_OPTIONS = { timeout: 15_000, interval: 25 };

let dir: string;

const rig = useSingleMemberCluster();
const { processes } = rig;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-hooks-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
});

/** Returns the lines that the hook command has recorded so far, one per run. */
function readRuns(): string[] {
  const file = join(dir, 'runs');
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];
}

/**
 * Returns a shell script that records the event, ID, reason and URLs, and then runs the given extra
 * script.
 */
function recordingScript(extraScript = ''): string {
  const fields = '"$ROLLCALL_EVENT $ROLLCALL_ID $ROLLCALL_REASON [$ROLLCALL_URLS]"';
  return `echo ${fields} >> ${join(dir, 'runs')}; ${extraScript}`;
}

/** Returns a shell script that blocks until the test releases it. */
const waitForReleaseScript = (): string => `while [ ! -e ${join(dir, 'go')} ]; do sleep 0.02; done`;
const release = (): void => writeFileSync(join(dir, 'go'), '');

const addressAt = (port: number) => ({ address: '10.0.0.1', port });
const url = (port: number): string => `http://10.0.0.1:${port}`;

async function registerThree(service: string): Promise<Registration[]> {
  const registrations: Registration[] = [];
  for (const port of [1, 2, 3]) {
    registrations.push(await rig.client.register(service, addressAt(port), { id: `i${port}` }));
  }
  return registrations;
}

describe('an --exec hook', () => {
  it('`watch --exec` runs for the initial snapshot and then for each change, with the details in environment variables', async () => {
    processes.start('watch', 'notified', '--exec', '--', 'sh', '-c', recordingScript());
    await expect.poll(readRuns, POLL_OPTIONS).toEqual(['snapshot   []']);
    const registration = await rig.client.register('notified', addressAt(1), { id: 'a' });
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(2);
    await registration.setState('DRAINING');
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(3);
    await registration.close();
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(4);
    const expectedRuns = [`join a  [${url(1)}]`, 'change a  []', 'leave a closed []'];
    expect(readRuns().slice(1)).toEqual(expectedRuns);
  });

  it('`watch --exec` runs its command again when a traffic split moves all traffic to different instances', async () => {
    const versionOptions = (version: number) => ({
      id: `v${version}`,
      tags: { version: `${version}` },
    });
    for (const version of [7, 8])
      await rig.client.register('split', addressAt(version), versionOptions(version));
    const setWeight = (weight: number) => {
      const split = {
        tag: 'version',
        value: '8',
        oldValues: ['7'],
        weight,
        seed: 's',
      };
      return writeRelease(rig.client, 'split', { split });
    };
    await setWeight(0);
    processes.start('watch', 'split', '--exec', recordingScript());
    await expect.poll(readRuns, POLL_OPTIONS).toEqual([`snapshot   [${url(7)}]`]);
    // A 5% traffic split changes only the weights, not the list of URLs, so the hook command does
    // not run.
    await setWeight(5);
    await setWeight(100);
    await expect
      .poll(readRuns, POLL_OPTIONS)
      .toEqual([`snapshot   [${url(7)}]`, `split   [${url(8)}]`]);
  });

  it('`watch --exec` coalesces the changes that occur during a run into one run with the final list', async () => {
    processes.start('watch', 'busy', '--exec', recordingScript(waitForReleaseScript()));
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(1);
    await registerThree('busy');
    // Wait until a second client sees all three instances. By then the `rollcall watch` process has
    // received them too, or is about to.
    await rig.client.discover('busy').ready({ min: 3 });
    release();
    await expect
      .poll(() => readRuns().at(-1), POLL_OPTIONS)
      .toContain(`[${url(1)} ${url(2)} ${url(3)}]`);
    expect(readRuns().length).toBeLessThanOrEqual(3);
    expect(readRuns()[1]).toMatch(/^changes {3}\[|^join i\d {2}\[/);
  });

  it('`watch --each --exec` runs once per change, in order', async () => {
    processes.start('watch', 'each', '--each', '--exec', recordingScript(waitForReleaseScript()));
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(1);
    const [first] = await registerThree('each');
    await first!.close();
    release();
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(5);
    const events = readRuns().map((line) => line.split(' ').slice(0, 2).join(' '));
    expect(events).toEqual(['snapshot ', 'join i1', 'join i2', 'join i3', 'leave i1']);
  });

  it('`watch --exec` reports a failing command and keeps watching', async () => {
    const watch = processes.start('watch', 'fails', '--exec', recordingScript('exit 3'));
    await watch.until(({ err }) => (err.includes('exited with code 3') ? true : undefined));
    await rig.client.register('fails', addressAt(1), { id: 'a' });
    await watch.until(({ err }) => (err.includes('join fails/a') ? true : undefined));
    const events = readRuns().map((line) => line.split(' ')[0]);
    expect([...new Set(events)]).toEqual(['snapshot', 'join']);
  });

  it('`watch --exec` repeats a failed run without a further change', async () => {
    const marker = join(dir, 'failed');
    const script = recordingScript(`test -e ${marker} || { touch ${marker}; exit 3; }`);
    processes.start('watch', 'retried', '--exec', script);
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(2);
    expect(readRuns()[1]).toBe(readRuns()[0]);
  });

  it('`watch --exec` lets a running command finish after SIGTERM', async () => {
    const script = recordingScript(`${waitForReleaseScript()}; echo done >> ${join(dir, 'runs')}`);
    const watch = processes.start('watch', 'ends', '--exec', script);
    await expect.poll(readRuns, POLL_OPTIONS).toHaveLength(1);
    watch.kill('SIGTERM');
    release();
    expect((await watch.ended).code).toBe(143);
    expect(readRuns().at(-1)).toBe('done');
  });

  it.each([
    ['killed', ['SIGKILL']],
    ['sent a second SIGTERM', ['SIGTERM', 'SIGTERM']],
  ] as const)(
    'a running hook command is terminated when `watch` is %s',
    { timeout: 40_000 },
    async (description, signals) => {
      const script = recordingScript(`echo $$ > ${join(dir, 'pid')}; exec sleep 600`);
      const watch = processes.start('watch', 'cut-short', '--exec', script);
      const file = join(dir, 'pid');
      const pid = () => (existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0);
      await expect.poll(pid, { ...POLL_OPTIONS, message: description }).toBeGreaterThan(0);
      for (const signal of signals) {
        watch.kill(signal);
        // Space the signals apart, because two in quick succession count as one Ctrl-C.
        await sleep(600);
      }
      await watch.ended;
      await expect.poll(() => existsSync(`/proc/${pid()}`), POLL_OPTIONS).toBe(false);
    },
  );

  it('`watch --exec` never runs with an empty list just because the connection was lost', async () => {
    await rig.client.register('kept', addressAt(1), { id: 'a', static: true });
    processes.start('watch', 'kept', '--exec', recordingScript());
    await expect.poll(readRuns, POLL_OPTIONS).toEqual([`snapshot   [${url(1)}]`]);
    await rig.cluster.kill('r1');
    // Keep the member down long enough for the watcher's cached instance list to become STALE.
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    rig.cluster.start('r1');
    await rig.cluster.untilReady('r1');
    await rig.client.register('kept', addressAt(2), { id: 'b', static: true });
    await expect.poll(() => readRuns().at(-1), POLL_OPTIONS).toContain(`${url(1)} ${url(2)}`);
    expect(readRuns().every((line) => line.includes(url(1)))).toBe(true);
  });
});

it('`watch --each --exec` with curl posts every change in order, retrying failed deliveries', async (context) => {
  skipIfMissing(context, spawnSync('curl', ['--version']).error && 'needs curl');
  const accepted: { readonly type: string; readonly revision: number }[] = [];
  let requestCount = 0;
  const port = await startHttpServer((request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (text: string) => (body += text));
    request.on('end', () => {
      if (++requestCount % 2 === 1) return void response.writeHead(503).end();
      accepted.push(JSON.parse(body));
      response.end();
    });
  });
  const curl = `curl -fsS --retry 5 --json @- --noproxy 127.0.0.1 http://127.0.0.1:${port}/`;
  processes.start('watch', 'hook', '--each', '--exec', '--', ...curl.split(' '));
  await expect.poll(() => accepted.length, POLL_OPTIONS).toBe(1);
  const [first] = await registerThree('hook');
  await first!.close();
  await expect.poll(() => accepted.length, POLL_OPTIONS).toBe(5);
  expect(accepted.map(({ type }) => type)).toEqual(['snapshot', 'join', 'join', 'join', 'leave']);
  const revisions = accepted.map(({ revision }) => revision);
  expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b));
});
