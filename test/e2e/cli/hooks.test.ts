/**
 * Tests the hooks of `rollcall watch`. They run in order, reflect the latest state, survive
 * failures, and never run on a stale instance list. Uses real commands that record their input, and
 * a real webhook receiver.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { toSplitFields } from '../../../src/catalog/split.js';
import type { Registration } from '../../../src/client/index.js';
import { startHttpServer } from '../../support/cli/check/servers.js';
import { useSingleMemberCluster } from '../../support/one-member.js';

const PATIENCE = { timeout: 15_000, interval: 25 };

let folder: string;

const rig = useSingleMemberCluster();
const { processes } = rig;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-hooks-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
});

/** Returns the lines that the hook command has recorded so far, one per run. */
function runs(): string[] {
  const file = join(folder, 'runs');
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];
}

/**
 * Returns a shell script that records the event, ID, reason and URLs, and then runs the given extra
 * script.
 */
function noting(then = ''): string {
  const what = '"$ROLLCALL_EVENT $ROLLCALL_ID $ROLLCALL_REASON [$ROLLCALL_URLS]"';
  return `echo ${what} >> ${join(folder, 'runs')}; ${then}`;
}

/** Returns a shell script that blocks until the test releases it. */
const untilGo = (): string => `while [ ! -e ${join(folder, 'go')} ]; do sleep 0.02; done`;
const go = (): void => writeFileSync(join(folder, 'go'), '');

const place = (port: number) => ({ address: '10.0.0.1', port });
const url = (port: number): string => `http://10.0.0.1:${port}`;

async function join3(service: string): Promise<Registration[]> {
  const made: Registration[] = [];
  for (const port of [1, 2, 3]) {
    made.push(await rig.client.register(service, place(port), { id: `i${port}` }));
  }
  return made;
}

describe('an --exec hook', () => {
  it('`watch --exec` runs for the initial snapshot and then for each change, with the details in environment variables', async () => {
    processes.start('watch', 'told', '--exec', '--', 'sh', '-c', noting());
    await expect.poll(runs, PATIENCE).toEqual(['snapshot   []']);
    const registration = await rig.client.register('told', place(1), { id: 'a' });
    await expect.poll(runs, PATIENCE).toHaveLength(2);
    await registration.setState('DRAINING');
    await expect.poll(runs, PATIENCE).toHaveLength(3);
    await registration.close();
    await expect.poll(runs, PATIENCE).toHaveLength(4);
    const then = [`join a  [${url(1)}]`, 'change a  []', 'leave a closed []'];
    expect(runs().slice(1)).toEqual(then);
  });

  it('`watch --exec` runs with the new URLs when a traffic split changes the list', async () => {
    const tagged = (version: number) => ({ id: `v${version}`, tags: { version: `${version}` } });
    for (const version of [7, 8])
      await rig.client.register('split', place(version), tagged(version));
    const setWeight = (weight: number) => {
      const fields = toSplitFields({ tag: 'version', value: '8', weight, seed: 's' });
      return rig.client.admin.setService('split', { fields });
    };
    await setWeight(0);
    processes.start('watch', 'split', '--exec', noting());
    await expect.poll(runs, PATIENCE).toEqual([`snapshot   [${url(7)}]`]);
    // At 5 % the unweighted URL list stays the same, so the command does not run.
    await setWeight(5);
    await setWeight(100);
    await expect.poll(runs, PATIENCE).toEqual([`snapshot   [${url(7)}]`, `split   [${url(8)}]`]);
  });

  it('`watch --exec` coalesces the changes that occur during a run into one run with the final list', async () => {
    processes.start('watch', 'busy', '--exec', noting(untilGo()));
    await expect.poll(runs, PATIENCE).toHaveLength(1);
    await join3('busy');
    // Once another client's watch has seen all three instances, this watch has seen them too or is
    // about to.
    await rig.client.discover('busy').ready({ min: 3 });
    go();
    await expect.poll(() => runs().at(-1), PATIENCE).toContain(`[${url(1)} ${url(2)} ${url(3)}]`);
    expect(runs().length).toBeLessThanOrEqual(3);
    expect(runs()[1]).toMatch(/^changes {3}\[|^join i\d {2}\[/);
  });

  it('`watch --each --exec` runs once per change, in order', async () => {
    processes.start('watch', 'each', '--each', '--exec', noting(untilGo()));
    await expect.poll(runs, PATIENCE).toHaveLength(1);
    const [first] = await join3('each');
    await first!.close();
    go();
    await expect.poll(runs, PATIENCE).toHaveLength(5);
    const events = runs().map((line) => line.split(' ').slice(0, 2).join(' '));
    expect(events).toEqual(['snapshot ', 'join i1', 'join i2', 'join i3', 'leave i1']);
  });

  it('`watch --exec` reports a failing command and keeps watching', async () => {
    const watch = processes.start('watch', 'fails', '--exec', noting('exit 3'));
    await watch.until(({ err }) => (err.includes('ended with 3') ? true : undefined));
    await rig.client.register('fails', place(1), { id: 'a' });
    await watch.until(({ err }) => (err.includes('join fails/a') ? true : undefined));
    expect(runs()).toHaveLength(2);
  });

  it('`watch --exec` lets a running command finish after SIGTERM', async () => {
    const script = noting(`${untilGo()}; echo done >> ${join(folder, 'runs')}`);
    const watch = processes.start('watch', 'ends', '--exec', script);
    await expect.poll(runs, PATIENCE).toHaveLength(1);
    watch.kill('SIGTERM');
    go();
    expect((await watch.ended).code).toBe(143);
    expect(runs().at(-1)).toBe('done');
  });

  it.each([
    ['killed', ['SIGKILL']],
    ['sent a second SIGTERM', ['SIGTERM', 'SIGTERM']],
  ] as const)('a running hook command is terminated when `watch` is %s', { timeout: 40_000 }, async (how, signals) => {
    const script = noting(`echo $$ > ${join(folder, 'pid')}; exec sleep 600`);
    const watch = processes.start('watch', 'cut-short', '--exec', script);
    const file = join(folder, 'pid');
    const pid = () => (existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0);
    await expect.poll(pid, { ...PATIENCE, message: how }).toBeGreaterThan(0);
    for (const signal of signals) {
      watch.kill(signal);
      // Space the signals apart, because two in quick succession count as one Ctrl-C.
      await sleep(600);
    }
    await watch.ended;
    await expect.poll(() => existsSync(`/proc/${pid()}`), PATIENCE).toBe(false);
  });

  it('`watch --exec` never runs with an empty list just because the connection was lost', async () => {
    await rig.client.register('kept', place(1), { id: 'a', static: true });
    processes.start('watch', 'kept', '--exec', noting());
    await expect.poll(runs, PATIENCE).toEqual([`snapshot   [${url(1)}]`]);
    await rig.cluster.kill('r1');
    // Wait until the discovery has turned STALE.
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    rig.cluster.start('r1');
    await rig.cluster.untilReady('r1');
    await rig.client.register('kept', place(2), { id: 'b', static: true });
    await expect.poll(() => runs().at(-1), PATIENCE).toContain(`${url(1)} ${url(2)}`);
    expect(runs().every((line) => line.includes(url(1)))).toBe(true);
  });
});

interface Post {
  readonly revision: number;
  readonly key: string;
  readonly type: string;
}

describe('a webhook', () => {
  it('`watch --webhook` delivers every change in order, retrying failed deliveries', async () => {
    const taken: Post[] = [];
    let asked = 0;
    const port = await startHttpServer((request, response) => {
      let body = '';
      request.setEncoding('utf8').on('data', (text: string) => (body += text));
      request.on('end', () => {
        if (++asked % 2 === 1) return void response.writeHead(503).end();
        const { type } = JSON.parse(body) as Post;
        const key = String(request.headers['idempotency-key']);
        taken.push({ type, key, revision: Number(request.headers['rollcall-revision']) });
        response.end();
      });
    });
    processes.start('watch', 'hook', '--webhook', `http://127.0.0.1:${port}/roll`);
    await expect.poll(() => taken.length, PATIENCE).toBe(1);
    const [first] = await join3('hook');
    await first!.close();
    await expect.poll(() => taken.length, PATIENCE).toBe(5);
    expect(taken.map(({ type }) => type)).toEqual(['snapshot', 'join', 'join', 'join', 'leave']);
    const revisions = taken.map(({ revision }) => revision);
    expect(revisions).toEqual([...revisions].sort((a, b) => a - b));
    expect(new Set(taken.map(({ key }) => key)).size).toBe(5);
  });

  it('`watch --webhook` drops and reports a change that the receiver rejects with 410', async () => {
    const port = await startHttpServer((_, response) => response.writeHead(410).end());
    const watch = processes.start('watch', 'gone', '--webhook', `http://127.0.0.1:${port}/`);
    await watch.until(({ err }) => (/webhook.*\b410\b/.test(err) ? true : undefined));
  });
});
