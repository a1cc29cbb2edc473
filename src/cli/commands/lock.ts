/**
 * `rollcall lock NAME -- COMMAND`: runs COMMAND under a distributed lock, with exit codes like
 * those of flock(1). Invariant: COMMAND exits before the lock is released, and before another
 * process can acquire it.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { InvalidArgumentError, Option } from 'commander';
import type { CallOptions, Client } from '../../client/index.js';
import { describeDuration } from '../../common/format/units.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { withTimeout } from '../../common/lib/time/timeout.js';
import { ANONYMOUS_IDENTITY } from '../../common/model/access.js';
import { isRollcallError } from '../../common/model/errors.js';
import { childPath, isWithin } from '../../common/model/path.js';
import { PERIOD_MS_MIN } from '../../common/model/periodic-run.js';
import { findQuorumError } from '../cluster-status.js';
import { type Command, diagnose, resolveEndpoints, withClient } from '../command-helpers.js';
import { CAUSES, describeFailure, EXIT, Exit } from '../errors.js';
import { type ProgramExit, runProgram } from '../exec/run-program.js';
import { execInitShellIfPid1, onSignals, terminationSignals } from '../exec/signals.js';
import { WrongAddressError } from '../hints/connection-failure.js';
import {
  LOCKS_ROOT,
  parseCount,
  parseDurationOption,
  parseLockPath,
  parsePositiveDuration,
  parsePositiveInteger,
} from '../option-parsers.js';
import { note, printable } from '../output.js';
import { acquirePeriod, type CommandLock, INTERRUPTED } from '../periodic-lock.js';
import { refuseOnWindows } from '../windows.js';

/**
 * Timeout for releasing the lock. An unreachable cluster must not block the exit: the lock is
 * released anyway when its session expires.
 */
const RELEASE_MS_MAX = 2_000;
const CONNECT_TIMEOUT_MS = 5_000;
const RETRY_INTERVAL_MS = 1_000;
const STATUS_MS_MAX = 2_000;
const EXIT_CODE_MAX = 255;

const LOCK_LOST_HINT =
  'its node was deleted, its session was closed, its permissions were revoked, or this machine was paused: see `rollcall events audit` and `rollcall events`';

const HELP = `
COMMAND runs while this command holds the lock; the lock is released when COMMAND exits. Other processes get the
lock in FIFO order. Without --timeout they wait forever, even if the cluster has no quorum.

With --once-per, a skipped COMMAND exits with 0, and a failed run counts too.

The exit code is that of COMMAND, or:
  1    another process holds the lock, after -n or the timeout: COMMAND did not run (-E changes this code)
  2    invalid command line
  3    no quorum: the lock holder is unknown; COMMAND did not run, or was terminated
  ${EXIT.lost}  the lock was lost: COMMAND was terminated before it finished
  ${EXIT.timeout}  the request to the cluster timed out: COMMAND did not run
  ${EXIT.notRun}  another failure, such as a missing role: COMMAND did not run
COMMAND has no controlling terminal, so it cannot prompt for a password as sudo and ssh do.
It inherits only standard input, output and error, and so not the jobserver of make.
Under systemd, set KillMode=mixed, or COMMAND gets SIGTERM twice.

When the cluster stops responding, COMMAND gets SIGTERM; before the lock can pass to another process, COMMAND
is killed with its children. If this process is killed, COMMAND exits too, and the next waiter gets the lock
after 10s. Children that outlive a terminated COMMAND get SIGTERM, and SIGKILL 2s later, before the lock is
released. For a virtual IP, see cluster/address/hold-ip.sh in the repository.

COMMAND gets the lock path in ROLLCALL_LOCK, and a number that increases with every holder in ROLLCALL_FENCING_TOKEN.
A store that rejects tokens lower than the highest it has seen is safe even from a suspended holder. With --limit
there is no fencing token, because several processes hold the lock at once.`;

export function addLock(program: Command): void {
  const command: Command = program
    .child('lock', 'run a command while holding a lock, on one machine at a time')
    .argument(
      '<name>',
      'name of the lock, such as report or web/report, or path of its node',
      parseLockPath,
    )
    .argument('<command...>', 'after --: the command to run while holding the lock')
    .option(
      '--timeout <duration>',
      'stop waiting for the lock after this long; default: forever, or one period with --once-per',
      parsePositiveDuration,
    )
    .addOption(
      new Option('-n, --nonblock', 'fail immediately if the lock is held').conflicts('timeout'),
    )
    .option(
      '--limit <n>',
      'allow this many concurrent holders; where limits differ, the lowest applies',
      parsePositiveInteger,
    )
    .addOption(
      new Option(
        '--once-per <period>',
        'skip the command if it has run in this period, such as 1h or 1d',
      )
        .argParser(parsePeriod)
        .conflicts('limit'),
    )
    .option(
      '--retry-failed',
      'with --once-per: wait for a running command, and run it again if it fails',
    )
    .option(
      '-E, --conflict-exit-code <n>',
      'exit code if another process holds the lock',
      (text) => Math.min(EXIT_CODE_MAX, parseCount(text)),
      1,
    )
    .action((path: string, commandLine: string[], flags: LockRequest['flags']) =>
      runLock(command, { path, commandLine, flags }),
    )
    .examples([
      ['backup -- ./backup.sh', 'on one machine at a time; the others wait'],
      ['--once-per 1d report -- ./report.sh', 'from cron: one machine runs it each day'],
      ['-n report -- ./report.sh', 'skip it while another machine runs it'],
      ['--timeout 1h index -- ./index.sh', 'from cron: every machine runs it, one at a time'],
      ['--limit 3 render -- ./render.sh', 'three at a time in the whole cluster; the others wait'],
      [
        'vip -- ./hold-ip.sh 10.0.0.100/24 eth0',
        'a virtual IP on the machine that holds the lock; the others stand by',
      ],
    ])
    .addHelpText('after', HELP);
}

function parsePeriod(text: string): number {
  const periodMs = parseDurationOption(text);
  if (periodMs >= PERIOD_MS_MIN) return periodMs;
  throw new InvalidArgumentError('Expected a period of at least 1s: 5m, 1h, 1d.');
}

interface LockCommandRequest extends LockRequest {
  readonly commandLine: readonly string[];
}

async function runLock(command: Command, request: LockCommandRequest): Promise<void> {
  refuseOnWindows('lockCommand');
  rejectNumericLockName(request);
  if (request.flags.retryFailed && request.flags.oncePer === undefined)
    throw new Exit(
      EXIT.usage,
      '--retry-failed needs --once-per',
      'add the period, as in --once-per 1h',
    );
  execInitShellIfPid1();
  let identity: string | undefined;
  const { code, signal } = await withClient(command, async (client) => {
    try {
      await waitForCluster(command, client, request);
      const lock = await acquire(client, request);
      if (lock !== undefined) return await runWithLock(client, lock, request);
      // cron mails any output.
      if (process.stderr.isTTY) note(printable(`rollcall: ${request.path} has run in this period`));
      return { code: 0, signal: undefined };
    } catch (error) {
      identity = await findDeniedIdentity(client, error, request.path);
      throw error;
    }
  }).catch((error) => Promise.reject(toLockFailure(error, request.path, identity)));
  if (code !== 0) throw new Exit(code, '', '', signal);
}

/**
 * Rejects `-n 3 NAME`. In other tools -n sets the number of holders; here it would acquire a lock
 * named "3" and run NAME as the command.
 */
export function rejectNumericLockName({ path, flags }: Pick<LockRequest, 'path' | 'flags'>): void {
  const [, numericName] = /^\/locks\/(\d+)$/.exec(path) ?? [];
  if (numericName === undefined || flags.nonblock !== true) return;
  throw new Exit(
    EXIT.usage,
    `-n ${numericName}: -n takes no value and means "fail immediately if the lock is held"`,
    `for ${numericName} concurrent holders use --limit ${numericName} NAME; for a lock named ${numericName} use /locks/${numericName}`,
  );
}

/**
 * Waits until the client is connected. --timeout applies only to acquiring the lock. Without
 * --timeout or -n, connecting is retried too: for one period with --once-per, else indefinitely.
 */
async function waitForCluster(
  command: Command,
  client: Client,
  { path, flags }: LockRequest,
): Promise<void> {
  const isRetrying = flags.timeout === undefined && flags.nonblock !== true;
  const retryUntilMs = isRetrying ? performance.now() + (flags.oncePer ?? Infinity) : 0;
  for (let lastReason = ''; ;) {
    try {
      await client.ready({ timeoutMs: CONNECT_TIMEOUT_MS });
      return;
    } catch (error) {
      if (performance.now() >= retryUntilMs || !isRollcallError(error) || !error.retryable)
        throw error;
      const cause = await diagnose(command, client, error);
      if (cause instanceof WrongAddressError) throw cause;
      const reason = describeFailure(cause, resolveEndpoints(command).join(', ')).message;
      if (reason !== lastReason)
        note(`rollcall: waiting for ${printable(path)}; the cluster is unavailable: ${reason}`);
      lastReason = reason;
    }
    await sleep(RETRY_INTERVAL_MS);
  }
}

async function runWithLock(
  client: Client,
  lock: CommandLock,
  request: LockCommandRequest,
): Promise<ProgramExit> {
  const { path, commandLine } = request;
  using lockMonitor = monitorLock(client, lock.signal);
  const environment = {
    ...process.env,
    ROLLCALL_LOCK: path,
    // A semaphore has no fencing token, because a token is meaningless with several concurrent
    // holders.
    ROLLCALL_FENCING_TOKEN: lock.fencingToken?.toString(),
  };
  const release = (failure: string | undefined) =>
    withTimeout(systemTime, RELEASE_MS_MAX, lock.release(failure)).catch(() => {});
  let isSignalled = false;
  const programEnd = await runProgram(commandLine, {
    environment,
    beforeTerminate: async () => {
      isSignalled = true;
    },
    terminateSignal: lockMonitor.end,
    killSignal: lockMonitor.kill,
    terminatesChildren: true,
  }).catch((error) => release('not started').then(() => Promise.reject(error)));
  const isLost = lockMonitor.end.aborted;
  if (isLost || isSignalled) await release(INTERRUPTED);
  else await release(programEnd.code === 0 ? undefined : `exit code ${programEnd.code}`);
  if (!isLost) return programEnd;
  const message = `the lock ${printable(path)} may have been lost: ${commandLine[0]} was terminated`;
  if (await hasQuorum(client)) throw new Exit(EXIT.lost, message, LOCK_LOST_HINT);
  throw new Exit(
    EXIT.noQuorum,
    message,
    'the cluster did not confirm the lock in time: see `rollcall status`',
  );
}

/**
 * Returns whether a reachable member reports a quorum. An authentication or permission error counts
 * as true, because the member did respond.
 */
async function hasQuorum(client: Client): Promise<boolean> {
  try {
    return (await client.status({ timeoutMs: STATUS_MS_MAX })).hasQuorum;
  } catch (error) {
    return isRollcallError(error, 'UNAUTHENTICATED') || isRollcallError(error, 'DENIED');
  }
}

/** Delay before telling the user that the command is waiting for the lock. */
const WAIT_NOTICE_DELAY_MS = 500;
/** Delay between two quorum checks, long enough for a leader election to complete. */
const ELECTION_MS = 1_000;
/** Timeout for looking up the lock holder after the acquire timeout has expired. */
const HOLDER_LOOKUP_MS_MAX = 2_000;

interface LockRequest {
  readonly path: string;
  readonly flags: {
    readonly timeout?: number;
    readonly nonblock?: true;
    readonly limit?: number;
    readonly oncePer?: number;
    readonly retryFailed?: true;
    readonly conflictExitCode: number;
  };
}

/**
 * Acquires the lock or a semaphore permit. On a termination signal it leaves the wait queue
 * immediately, so that the next waiter does not have to wait for this session to expire. Resolves
 * with undefined if the period of --once-per has had its run.
 */
export async function acquire(
  client: Client,
  { path, flags }: LockRequest,
): Promise<CommandLock | undefined> {
  const interruptController = new AbortController();
  const removeSignalHandlers = onSignals(terminationSignals(), (signal) =>
    interruptController.abort(signal),
  );
  const noQuorumController = new AbortController();
  const doneController = new AbortController();
  let wasHeld = false;
  let lookupStartedAtMs = Number.POSITIVE_INFINITY;
  const noticeTimer = setTimeout(async () => {
    lookupStartedAtMs = performance.now();
    if (flags.nonblock) return abortIfNoQuorum(client, noQuorumController, doneController.signal);
    const isHeld = await reportLockHolder(client, path, doneController.signal);
    if (isHeld !== undefined) lookupStartedAtMs = Number.POSITIVE_INFINITY;
    if (isHeld === true) wasHeld = true;
  }, WAIT_NOTICE_DELAY_MS);
  try {
    const timeoutMs = flags.nonblock ? 0 : flags.timeout;
    const signal = AbortSignal.any([interruptController.signal, noQuorumController.signal]);
    const { limit, oncePer, retryFailed } = flags;
    if (oncePer !== undefined)
      return await acquirePeriod(client.lock(path), oncePer, { timeoutMs, signal, retryFailed });
    const lock = limit === undefined ? client.lock(path) : client.semaphore(path, { limit });
    return await lock.acquire({ timeoutMs, signal });
  } catch (error) {
    if (interruptController.signal.aborted)
      throw new Exit(EXIT.interrupted, '', '', interruptController.signal.reason);
    if (noQuorumController.signal.aborted) throw noQuorumController.signal.reason;
    // The SDK reports a try-lock without a response as UNAVAILABLE, but a timeout has its own exit code.
    const isUnanswered = flags.nonblock && isRollcallError(error, 'UNAVAILABLE');
    if (isUnanswered && isRollcallError(error.cause, 'TIMEOUT')) throw error.cause;
    if (!isRollcallError(error, 'TIMEOUT')) throw error;
    if (error.reason === 'LOCK_HELD') throw lockHeldError({ path, flags });
    // Report a lock conflict only if the lock is known to be held, because a false conflict could
    // make every machine skip its cron job. So look up the holder, within the time that an earlier
    // unanswered lookup has left.
    const timeoutMs = HOLDER_LOOKUP_MS_MAX - Math.max(0, performance.now() - lookupStartedAtMs);
    if (timeoutMs <= 0) throw error;
    const holder = await getLockHolder(client, path, { timeoutMs }).catch(() =>
      Promise.reject(error),
    );
    if (holder === undefined && !wasHeld) throw error;
    throw lockHeldError({ path, flags });
  } finally {
    clearTimeout(noticeTimer);
    doneController.abort();
    removeSignalHandlers();
  }
}

/**
 * For -n: aborts the acquisition when two consecutive checks, an election timeout apart, find no
 * quorum, instead of waiting for the request deadline.
 */
async function abortIfNoQuorum(
  client: Client,
  noQuorumController: AbortController,
  doneSignal: AbortSignal,
): Promise<void> {
  const firstError = await findQuorumError(client);
  const recheck = async (): Promise<void> => {
    if (doneSignal.aborted) return;
    const confirmedError = firstError && (await findQuorumError(client));
    if (confirmedError === undefined) await abortIfNoQuorum(client, noQuorumController, doneSignal);
    else noQuorumController.abort(confirmedError);
  };
  setTimeout(recheck, ELECTION_MS).unref();
}

/**
 * Prints to stderr what the command is waiting for, unless `doneSignal` aborts first. Returns
 * whether the lock is held, or undefined if the cluster did not respond.
 */
async function reportLockHolder(
  client: Client,
  path: string,
  doneSignal: AbortSignal,
): Promise<boolean | undefined> {
  const report = (reason: string) => note(printable(`rollcall: waiting for ${path}, ${reason}`));
  try {
    const holder = await getLockHolder(client, path, { signal: doneSignal });
    if (holder !== undefined) report(`held by ${holder}`);
    return holder !== undefined;
  } catch {
    if (!doneSignal.aborted) report('but the cluster is not responding');
    return undefined;
  }
}

/**
 * Returns the description that the lock's holder stored in its node, or undefined if the lock is
 * free. Rejects if the cluster does not respond.
 */
async function getLockHolder(
  client: Client,
  path: string,
  options?: CallOptions,
): Promise<string | undefined> {
  const holder = await client.election(path).leader(options);
  return holder && Buffer.from(holder.value).toString();
}

/**
 * The command run under the lock is terminated when this fraction of the session timeout passes
 * without a confirmed heartbeat. That leaves enough time for several leader elections.
 */
const SESSION_AT_RISK_FRACTION = 2 / 3;
const SESSION_POLL_MS = 100;
/**
 * Time that COMMAND gets to clean up after the lock was forcibly released. It is short because
 * another process may already hold the lock.
 */
const FORCED_RELEASE_GRACE_MS = 1_000;

/**
 * Monitors the lock so that COMMAND exits before another process can acquire it. The lock is lost
 * with its session, which expires when the cluster receives no heartbeat for the session timeout.
 * COMMAND is therefore asked to terminate well before that, while it can still clean up, and is
 * killed when `lockSignal` aborts because ownership is no longer certain.
 */
function monitorLock(client: Client, lockSignal: AbortSignal) {
  const terminateController = new AbortController();
  const killController = new AbortController();
  let killTimer: NodeJS.Timeout | undefined;
  const pollTimer = setInterval(() => {
    const { sessions } = client.describe();
    // Ask the command to terminate while its session is still valid. If this process was paused
    // past the timeout, the lock is lost at the same moment, and the command gets no time to clean
    // up.
    if (sessions.some(({ ageMs, timeoutMs }) => ageMs > timeoutMs * SESSION_AT_RISK_FRACTION))
      terminateController.abort();
  }, SESSION_POLL_MS);
  const onLockLost = (): void => {
    const wasTerminated = terminateController.signal.aborted;
    terminateController.abort();
    if (wasTerminated) killController.abort();
    else killTimer = setTimeout(() => killController.abort(), FORCED_RELEASE_GRACE_MS);
  };
  lockSignal.addEventListener('abort', onLockLost, { once: true });
  return {
    /** Aborted when COMMAND should terminate gracefully. */
    end: terminateController.signal,
    /** Aborted when COMMAND must be killed. */
    kill: killController.signal,
    [Symbol.dispose]: () => {
      clearInterval(pollTimer);
      clearTimeout(killTimer);
      lockSignal.removeEventListener('abort', onLockLost);
    },
  };
}

export class LockHeldError extends Exit {}

function lockHeldError({ path, flags }: LockRequest): LockHeldError {
  const timeout = flags.nonblock ? undefined : (flags.timeout ?? flags.oncePer);
  const timeLimit = timeout === undefined ? 'immediately' : `within ${describeDuration(timeout)}`;
  return new LockHeldError(
    flags.conflictExitCode,
    `${printable(path)} was not acquired ${timeLimit}: another process holds it`,
  );
}

/** Identities of a caller without credentials, which must authenticate before it can get a role. */
const UNAUTHENTICATED_IDENTITY = /^(ip:|anonymous$)/;

/** Returns the client's identity if `error` is DENIED because a grant for the lock is missing. */
export async function findDeniedIdentity(
  client: Client,
  error: unknown,
  path: string,
): Promise<string | undefined> {
  if (!isRollcallError(error, 'DENIED')) return undefined;
  // Probe a path that does not exist: it has no ACL, so only role grants affect the decision.
  const probePath = childPath(grantPath(path), 'lock-');
  const explain = (verb: 'read' | 'write') =>
    client.admin.access.explain({ verb, path: probePath }, { timeoutMs: STATUS_MS_MAX });
  const decisions = await Promise.all([explain('read'), explain('write')]).catch(() => []);
  const denial = decisions.find(({ isAllowed, mode }) => !isAllowed && mode === 'enforce');
  return denial && (denial.identities.at(-1) ?? ANONYMOUS_IDENTITY);
}

/**
 * Maps errors to exit codes so that only a lock conflict uses the conflict exit code, which cron
 * jobs ignore. `identity` is the result of `findDeniedIdentity`.
 */
export function toLockFailure(error: unknown, path: string, identity?: string): unknown {
  if (error instanceof LockHeldError) return error;
  // Pass no endpoints: the only failures that mention them have their own exit code, and are
  // returned unchanged below.
  const { message, hint, exitCode } = describeFailure(error, '');
  if (exitCode !== EXIT.failure) return error;
  if (identity === undefined || !isRollcallError(error, 'DENIED'))
    return new Exit(EXIT.notRun, message, hint);
  const accessHint = UNAUTHENTICATED_IDENTITY.test(identity)
    ? CAUSES.noCredentials.hint
    : formatGrantHint(identity, path);
  return new Exit(
    EXIT.notRun,
    `permission denied: ${identity} may not hold the lock ${path}`,
    accessHint,
  );
}

/**
 * Returns the path that a grant for this lock should cover. The waiter's own node is unsuitable,
 * because its name changes every time.
 */
function grantPath(path: string): string {
  return isWithin(path, LOCKS_ROOT) ? LOCKS_ROOT : path;
}

function formatGrantHint(identity: string, path: string): string {
  const resource = grantPath(path);
  const rules = [`read ${resource}`, `write ${resource}`];
  // `role set` replaces the grants of a role, so the role of each path has a name of its own.
  const role = `locker${resource.replaceAll('/', ':')}`;
  const define = inlineCommand`rollcall access role set ${role} ${rules}`;
  const grant = inlineCommand`rollcall access grant ${identity} ${role} --add`;
  return `an admin can allow it: ${define}, then ${grant}`;
}
