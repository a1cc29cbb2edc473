/**
 * Tests that commands run under `rollcall lock` are mutually exclusive: each has exited before the
 * next starts, whatever happens to the cluster or to the lock holder. Uses real processes and
 * paused members.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { useSingleMemberCluster } from '../../support/clusters/one-member.js';
import type { Process } from '../../support/system/processes.js';

/** Timeout of the session that holds a lock. */
const SESSION_TIMEOUT_MS = 10_000;

const rig = useSingleMemberCluster();
const { processes } = rig;

const waitForLine = (process: Process, text: string): Promise<string> =>
  process.until(({ lines }) => lines.find((line) => line.includes(text)));

/**
 * Starts a command under the lock and waits until it prints that it holds the lock. If `onTerm` is
 * given, the command runs that script on SIGTERM from then on.
 */
const startLockHolder = async (name: string, onTerm?: string): Promise<Process> => {
  const script =
    onTerm === undefined
      ? 'echo mine $$; exec sleep 60'
      : `trap "${onTerm}" TERM; echo mine $$; while :; do sleep 0.1; done`;
  const process = processes.start('lock', name, '--', 'sh', '-c', script);
  await waitForLine(process, 'mine');
  return process;
};

const getQueueLength = async (name: string): Promise<number> =>
  (await rig.client.list(`/locks/${name}`)).nodes.length;

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

describe.each([
  ['a step', 'sh -c'],
  // timeout(1) moves to a process group of its own.
  ...(process.platform === 'linux' ? [['a step under timeout', 'timeout 60 sh -c']] : []),
])('%s of a script that dies of SIGTERM', (_, step) => {
  const script = `${step} 'trap "echo notified" TERM; echo mine $$; while :; do sleep 0.1; done'; echo next`;
  const lock = (path: string) => ['lock', path];
  const own = (path: string) => ['tree', 'create', path, '--ephemeral'];
  let count = 0;

  it.each([
    ['`lock` gets SIGTERM', lock, (holder: Process) => holder.kill('SIGTERM')],
    ['`lock` is killed', lock, (holder: Process) => holder.kill('SIGKILL')],
    [
      'the lock is lost',
      lock,
      (_: Process, path: string) => rig.client.delete(path, { recursive: true }),
    ],
    ['`tree create` gets SIGTERM', own, (holder: Process) => holder.kill('SIGTERM')],
  ])('is notified and then killed when %s', async (_name, toArgs, stop) => {
    const path = `/step-${step.length}-${count++}`;
    const holder = processes.start(...toArgs(path), '--', 'sh', '-c', script);
    const pid = Number((await waitForLine(holder, 'mine')).split(' ')[1]);
    onTestFinished(() => void (isAlive(pid) && process.kill(pid, 'SIGKILL')));
    await stop(holder, path);
    await expect.poll(() => isAlive(pid), { timeout: 15_000 }).toBe(false);
    await waitForLine(holder, 'notified');
  });

  it('has exited when the next holder starts', async () => {
    const path = `/handover-${step.length}`;
    const holder = processes.start('lock', path, '--', 'sh', '-c', script);
    const pid = Number((await waitForLine(holder, 'mine')).split(' ')[1]);
    onTestFinished(() => void (isAlive(pid) && process.kill(pid, 'SIGKILL')));
    // A zombie may wait for its new parent.
    const check = `ps -o stat= -p ${pid} | grep -v Z || echo gone`;
    const next = processes.start('lock', path, '--', 'sh', '-c', check);
    await next.until(({ err }) => (err.includes('held by') ? true : undefined));
    holder.kill('SIGTERM');
    expect((await next.ended).out).toBe('gone\n');
  });
});

describe('a command run under `rollcall lock`', () => {
  it('may leave a daemon behind when it ends by itself', async () => {
    const script = 'sleep 60 >/dev/null 2>&1 & echo $!';
    const pid = Number((await processes.run('lock', 'daemon', '--', 'sh', '-c', script)).out);
    expect(isAlive(pid)).toBe(true);
    process.kill(pid);
  });

  it('`lock` waits for the previous holder to exit, and returns its own command’s exit code', async () => {
    const first = await startLockHolder('turns', 'date +%s%N; exit 7');
    const second = processes.start('lock', 'turns', '--', 'date', '+%s%N');
    await second.until(({ err }) => (err.includes('/locks/turns') ? true : undefined));
    first.kill('SIGTERM');
    const [firstResult, secondResult] = [await first.ended, await second.ended];
    expect([firstResult.code, secondResult.code]).toEqual([7, 0]);
    expect(BigInt(secondResult.out)).toBeGreaterThan(BigInt(firstResult.out.split('\n')[1]!));
  });

  it('`lock` skips the command when the lock is not acquired in time, exiting with 1 or the code given by -E', async () => {
    const holder = await startLockHolder('busy');
    const [nonBlockingRun, timedOutRun] = await Promise.all([
      processes.run('lock', '-n', 'busy', '--', 'echo', 'never'),
      processes.run('lock', 'busy', '--timeout', '1', '-E', '99', '--', 'echo', 'never'),
    ]);
    expect([nonBlockingRun.code, timedOutRun.code, nonBlockingRun.out + timedOutRun.out]).toEqual([
      1,
      99,
      '',
    ]);
    expect(normalizeOutput(timedOutRun.err).split('\n').at(-1)).toMatchInlineSnapshot(
      `"error: /locks/busy was not acquired within 1s: another process holds it"`,
    );
    holder.kill('SIGTERM');
    expect((await holder.ended).code).toBe(143);
  });

  it('`lock` passes the path and an increasing fencing token to the command, and releases on exit', async () => {
    const script = 'echo $ROLLCALL_LOCK $ROLLCALL_FENCING_TOKEN';
    const outputs = [];
    for (let i = 0; i < 2; i++) {
      const { out } = await processes.run('lock', '/own/place', '--', 'sh', '-c', script);
      outputs.push(out.trim().split(' '));
    }
    expect(outputs.map(([path]) => path)).toEqual(['/own/place', '/own/place']);
    expect(Number(outputs[1]![1])).toBeGreaterThan(Number(outputs[0]![1]));
  });

  it('`lock` leaves the queue when it gets SIGTERM while waiting', async () => {
    const holder = await startLockHolder('line');
    const waiter = processes.start('lock', 'line', '--', 'true');
    await expect.poll(() => getQueueLength('line'), { timeout: 15_000 }).toBe(2);
    waiter.kill('SIGTERM');
    await waiter.ended;
    expect(await getQueueLength('line')).toBe(1);
    holder.kill('SIGTERM');
    await holder.ended;
  });

  it('when `lock` is killed, its command exits before the next waiter gets the lock', async () => {
    const holder = await startLockHolder('killed');
    const pid = Number(holder.lines[0]!.split(' ')[1]);
    holder.kill('SIGKILL');
    const next = processes.start('lock', 'killed', '--', 'sh', '-c', `kill -0 ${pid} || echo gone`);
    expect((await next.ended).out).toBe('gone\n');
  });

  it('`lock` terminates its command and exits with 123 when the lock node is deleted', async () => {
    const holder = await startLockHolder('taken', 'echo notified; exit 0');
    await rig.client.delete('/locks/taken', { recursive: true });
    const { code, out, err } = await holder.ended;
    expect([code, out]).toEqual([123, expect.stringContaining('notified')]);
    expect(normalizeOutput(err).split('\n').at(-2)).toMatchInlineSnapshot(
      `"error: the lock /locks/taken may have been lost: sh was terminated"`,
    );
  });

  it('`lock` waits while the cluster hangs, and runs the command once it responds', async () => {
    rig.cluster.signal('r1', 'SIGSTOP');
    const waiter = processes.start('lock', 'patient', '--', 'echo', 'ran');
    try {
      await waiter.until(({ err }) =>
        /waiting for .*; the cluster is unavailable: .*a hung or overloaded member/.test(err)
          ? true
          : undefined,
      );
    } finally {
      rig.cluster.signal('r1', 'SIGCONT');
    }
    expect(await waiter.ended).toMatchObject({ code: 0, out: 'ran\n' });
  });

  it('when the cluster hangs, `lock` sends SIGTERM and then SIGKILL to its command before the session can expire', async () => {
    const holder = await startLockHolder('deaf', 'echo notified');
    const pid = Number(holder.lines[0]!.split(' ')[1]);
    rig.cluster.signal('r1', 'SIGSTOP');
    const startMs = performance.now();
    try {
      await waitForLine(holder, 'notified');
      expect(isAlive(pid)).toBe(true);
      while (isAlive(pid)) await sleep(20);
      expect(performance.now() - startMs).toBeLessThan(SESSION_TIMEOUT_MS);
      expect((await holder.ended).code).toBe(3);
    } finally {
      rig.cluster.signal('r1', 'SIGCONT');
    }
  });
});
