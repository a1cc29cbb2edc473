/** Turns `Lock.runOncePer` into a lock that `rollcall lock` acquires and releases like any other. */
import type { Lock, RunOncePerOptions } from '../client/index.js';
import { RollcallError } from '../common/model/errors.js';

/** The failure of a command that was terminated. Its exit code does not say whether it finished. */
export const INTERRUPTED = 'interrupted';

/** A lock or permit that is held for a command. */
export interface CommandLock {
  readonly signal: AbortSignal;
  readonly fencingToken?: number;
  /** `failure` says how the command has failed, such as "exit code 3". */
  release(failure?: string): Promise<void>;
}

/** Resolves with undefined if the period has had its run. */
export function acquirePeriod(
  lock: Lock,
  periodMs: number,
  options: RunOncePerOptions,
): Promise<CommandLock | undefined> {
  const acquired = Promise.withResolvers<CommandLock | undefined>();
  const ended = Promise.withResolvers<void>();
  const release = async (failure?: string): Promise<void> => {
    if (failure === undefined) ended.resolve();
    else if (failure === INTERRUPTED)
      ended.reject(new RollcallError('ABORTED', 'the command was terminated'));
    else ended.reject(Object.assign(new Error('the command has failed'), { code: failure }));
    await settled;
  };
  const run = (held: Omit<CommandLock, 'release'>): Promise<void> => {
    acquired.resolve({ ...held, release });
    return ended.promise;
  };
  const settled = lock
    .runOncePer(periodMs, run, options)
    .then(() => acquired.resolve(undefined), acquired.reject);
  return acquired.promise;
}
