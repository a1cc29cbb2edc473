/**
 * Runs a job once in each period, under a lock. Every caller waits for the lock until the record shows
 * that its period has had a run. A held lock alone is no reason to skip, because its holder may be
 * running the previous period, or die before it starts.
 *
 * Invariant: only the lock's holder writes the record, and it does so before the job starts.
 */
import { TIMER_MS_MAX } from '../../common/lib/time/system-clock.js';
import { check } from '../../common/model/check-options.js';
import { isRollcallError } from '../../common/model/errors.js';
import type { TreeNode } from '../../common/model/node.js';
import {
  getLastRunPath,
  PERIOD_MS_MIN,
  parseRunRecord,
  planRun,
  type RunRecord,
  type RunRequest,
} from '../../common/model/periodic-run.js';
import { toTransientLog } from '../core/log.js';
import { checkOptions, checkSignal } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { type AcquiredLock, acquire, type WaitOptions } from './acquire.js';
import { forwardAbort } from './forward-abort.js';
import { nodeDeletedError, type QueueNode, rejectIfLost } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';
import { MAX_TIMEOUT } from './wait-queue.js';

/** The record is listed in tables, so an error's code is cut to this length. */
const ERROR_LENGTH_MAX = 100;

interface Job<T> extends Omit<RunRequest, 'requestedAt'> {
  readonly deps: RecipeDeps;
  readonly waitOptions: WaitOptions;
  readonly fn: (queueNode: QueueNode) => Promise<T>;
}

export async function runOncePer<T>(
  { deps, waitOptions, periodMs, fn }: Omit<Job<T>, 'retryFailed'>,
  options: api.RunOncePerOptions,
): Promise<api.PeriodicRunResult<T>> {
  const isValidPeriod = Number.isSafeInteger(periodMs) && periodMs >= PERIOD_MS_MIN;
  check('periodMs', isValidPeriod, `an integer of at least ${PERIOD_MS_MIN}`);
  checkOptions('runOncePer', options);
  checkSignal(options.signal);
  const { retryFailed = false } = options;
  check('retryFailed', typeof retryFailed === 'boolean', 'true or false');
  const job = { deps, waitOptions, periodMs, retryFailed, fn };
  const lock = await acquireUnlessDone(job, options);
  if (lock === undefined) return { ran: false };
  return lock.run(() => runIfDue(job, lock.queueNode));
}

function plan(job: Job<unknown>, node: TreeNode | undefined, requestedAt: number) {
  return planRun(node && parseRunRecord(node.data), { ...job, requestedAt });
}

/** Resolves with undefined as soon as another client's run has used up the period. */
async function acquireUnlessDone(
  job: Job<unknown>,
  { timeoutMs, signal }: api.LockOptions,
): Promise<AcquiredLock | undefined> {
  const { deps, waitOptions, periodMs } = job;
  const done = new AbortController();
  const stopForwarding = forwardAbort(signal, done);
  let watch: api.Watch | undefined;
  const onJoined = ({ session, createTime }: QueueNode): void => {
    const onRecord = (node: TreeNode | undefined): void => {
      if (plan(job, node, createTime) === undefined) done.abort();
    };
    void watch?.close();
    watch = session.watch(getLastRunPath(waitOptions.path));
    watch.subscribe((event) => {
      if (event.type === 'snapshot') onRecord(event.nodes[0]);
      else if (event.type === 'change')
        for (const { type, node } of event.changes) if (type !== 'deleted') onRecord(node);
    });
  };
  try {
    return await acquire(
      deps,
      { ...waitOptions, onJoined },
      {
        // Calls must not pile up behind a job that hangs.
        timeoutMs: timeoutMs ?? Math.min(Math.max(periodMs, deps.timeoutMs), TIMER_MS_MAX),
        signal: done.signal,
      },
    );
  } catch (error) {
    if (isRollcallError(error, 'ABORTED') && !signal?.aborted) return undefined;
    throw error;
  } finally {
    stopForwarding();
    void watch?.close();
  }
}

async function runIfDue<T>(job: Job<T>, queueNode: QueueNode): Promise<api.PeriodicRunResult<T>> {
  const { deps, waitOptions, fn } = job;
  const { session, signal, createTime: requestedAt, createRevision: fencingToken } = queueNode;
  const path = getLastRunPath(waitOptions.path);
  const last = await session.get(path, MAX_TIMEOUT);
  const scheduledAt = plan(job, last, requestedAt);
  if (scheduledAt === undefined) return { ran: false };
  signal.throwIfAborted();
  const record = { scheduledAt, requestedAt, fencingToken, client: deps.label };
  const startedAt = await write(queueNode, path, { ...record, result: 'started' }, !last);
  const [outcome] = await Promise.allSettled([
    rejectIfLost(queueNode, () => {
      // A function that starts after the abort would wait for the event in vain.
      signal.throwIfAborted();
      return fn(queueNode);
    }),
  ]);
  const hasFailed = outcome.status === 'rejected';
  const isInterrupted = signal.aborted || (hasFailed && isRollcallError(outcome.reason, 'ABORTED'));
  const result = isInterrupted ? 'interrupted' : hasFailed ? 'failed' : 'succeeded';
  const error = result === 'failed' && hasFailed ? describeError(outcome.reason) : undefined;
  if (queueNode.lossError === undefined)
    await write(queueNode, path, { ...record, startedAt, result, error }, false).catch((error) =>
      toTransientLog(deps.log).warn({ path, error }, 'failed to record the result of a run'),
    );
  if (hasFailed) throw outcome.reason;
  return { ran: true, value: outcome.value };
}

/** Writes the record if the lock is still held. Returns the time of the write. */
async function write(
  { session, path: ownPath, createRevision }: QueueNode,
  path: string,
  record: RunRecord,
  isNew: boolean,
): Promise<number> {
  const data = JSON.stringify(record);
  const build = (t: api.Transaction): void => {
    t.check(ownPath, { createRevision });
    if (isNew) t.create(path, data);
    else t.set(path, data);
  };
  const { results } = await session.transact(build, MAX_TIMEOUT).catch((error) => {
    throw isRollcallError(error, 'GUARD_FAILED') ? nodeDeletedError(ownPath) : error;
  });
  return results.find((step) => step.type !== 'delete')!.stat.modifyTime;
}

function describeError(error: unknown): string {
  const { code, name } = Object(error);
  return String(code ?? name ?? 'unknown').slice(0, ERROR_LENGTH_MAX);
}
