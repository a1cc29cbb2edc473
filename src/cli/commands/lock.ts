/**
 * `rollcall lock NAME -- COMMAND`: runs COMMAND under a distributed lock, with exit codes like
 * those of flock(1). Invariant: COMMAND exits before the lock is released, and before another
 * process can acquire it.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type { CallOptions, Client, HeldLock, Permit } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { within } from '../../lib/time/timeout.js';
import { ANYBODY } from '../../model/access.js';
import { isRollcallError } from '../../model/errors.js';
import { childPath, isWithin, ROOT } from '../../model/path.js';
import { missingQuorum } from '../cluster-status.js';
import { askedEndpoints, type Command, diagnose, withClient } from '../context.js';
import { CAUSES, describeFailure, EXIT, Exit } from '../errors.js';
import { type ProgramEnd, runProgram } from '../exec/run.js';
import { endingSignals, leaveInitToShell, onSignals } from '../exec/signals.js';
import { WrongAddress } from '../hints/connection-failure.js';
import { note, printable } from '../output.js';
import { parseAtLeastOne, parseCount, parseName, parsePath, parseSpanOption } from '../parse.js';

/**
 * Timeout for releasing the lock. An unreachable cluster must not block the exit: the lock is
 * released anyway when its session expires.
 */
const RELEASE_MS_MAX = 2_000;
const ANSWER_MS_MAX = 5_000;
const AGAIN_MS = 1_000;
const STATUS_MS_MAX = 2_000;
const NUMBERS_MAX = 255;

const LOST =
  'its node was deleted, its session was closed, its permissions were revoked, or this machine was paused: see `rollcall events audit` and `rollcall events`';

const HELP = `
COMMAND runs while this command holds the lock; the lock is released when COMMAND exits. Other processes get the
lock in FIFO order. Without --timeout they wait forever, even if the cluster has no quorum,
so use -n or --timeout in cron jobs.

The exit code is that of COMMAND, or:
  1    another process holds the lock, after -n or --timeout: COMMAND did not run (-E changes this code)
  2    invalid command line
  3    no quorum: the lock holder is unknown; COMMAND did not run, or was terminated
  ${EXIT.lost}  the lock was lost: COMMAND was terminated before it finished
  ${EXIT.timeout}  the request to the cluster timed out: COMMAND did not run
  ${EXIT.notRun}  another failure, such as a missing role: COMMAND did not run
When cron runs it with -n on several machines, 1 is normal: another machine does the work.

When the cluster stops responding, COMMAND gets SIGTERM; before the lock can pass to another process, COMMAND
is killed with its children. If this process is killed, COMMAND exits too, and the next waiter gets the lock
after 10s. For a virtual IP, see cluster/address/hold-ip.sh in the repository.

COMMAND gets the lock path in ROLLCALL_LOCK, and a number that increases with every holder in ROLLCALL_FENCING_TOKEN.
A store that rejects tokens lower than the highest it has seen is safe even from a suspended holder. With --limit
there is no fencing token, because several processes hold the lock at once.`;

export function addLock(program: Command): void {
  const command: Command = program
    .child('lock', 'run a command while holding a lock, on one machine at a time')
    .argument(
      '<name>',
      'name of the lock, such as report or web/report, or path of its node',
      parseLock,
    )
    .argument('<command...>', 'after --: the command to run while holding the lock')
    .option('--timeout <duration>', 'stop waiting for the lock after this long; default: wait forever', parseSpanOption)
    .addOption(
      new Option('-n, --nonblock', 'fail immediately if the lock is held').conflicts('timeout'),
    )
    .option(
      '--limit <n>',
      'allow this many concurrent holders; all must use the same limit',
      parseAtLeastOne,
    )
    .option(
      '-E, --conflict-exit-code <n>',
      'exit code if another process holds the lock',
      (text) => Math.min(NUMBERS_MAX, parseCount(text)),
      1,
    )
    .action((path: string, commandLine: string[], flags: Wanted['flags']) =>
      runLock(command, { path, commandLine, flags }),
    )
    .examples([
      ['backup -- ./backup.sh', 'on one machine at a time; the others wait'],
      ['-n report -- ./report.sh', 'from cron on every machine: only one runs it'],
      ['--timeout 1h index -- ./index.sh', 'from cron: every machine runs it, one at a time'],
      ['--limit 3 render -- ./render.sh', 'three at a time in the whole cluster; the others wait'],
      [
        'vip -- ./hold-ip.sh 10.0.0.100/24 eth0',
        'a virtual IP on the machine that holds the lock; the others stand by',
      ],
    ])
    .addHelpText('after', HELP);
}

interface Request extends Wanted {
  readonly commandLine: readonly string[];
}

async function runLock(command: Command, request: Request): Promise<void> {
  checkName(request);
  leaveInitToShell();
  let identity: string | undefined;
  const { code, signal } = await withClient(command, async (client) => {
    try {
      await reachCluster(command, client, request);
      return await runHeld(client, await acquire(client, request), request);
    } catch (error) {
      identity = await deniedIdentity(client, error, request.path);
      throw error;
    }
  }).catch((error) => Promise.reject(lockFailure(error, request.path, identity)));
  if (code !== 0) throw new Exit(code, '', '', signal);
}

/**
 * Rejects `-n 3 NAME`. In other tools -n sets the number of holders; here it would acquire a lock
 * named "3" and run NAME as the command.
 */
export function checkName({ path, flags }: Pick<Wanted, 'path' | 'flags'>): void {
  const [, number] = /^\/locks\/(\d+)$/.exec(path) ?? [];
  if (number === undefined || flags.nonblock !== true) return;
  throw new Exit(
    EXIT.usage,
    `-n ${number}: -n takes no value and means "fail immediately if the lock is held"`,
    `for ${number} concurrent holders use --limit ${number} NAME; for a lock named ${number} use /locks/${number}`,
  );
}

/**
 * Waits until the client is connected. --timeout applies only to acquiring the lock. Without
 * --timeout or -n, connecting is retried indefinitely too.
 */
async function reachCluster(
  command: Command,
  client: Client,
  { path, flags }: Wanted,
): Promise<void> {
  const isPatient = flags.timeout === undefined && flags.nonblock !== true;
  for (let said = ''; ; ) {
    try {
      await client.ready({ timeoutMs: ANSWER_MS_MAX });
      return;
    } catch (error) {
      if (!isPatient || !isRollcallError(error) || !error.retryable) throw error;
      const cause = await diagnose(command, client, error);
      if (cause instanceof WrongAddress) throw cause;
      const why = describeFailure(cause, askedEndpoints(command).join(', ')).message;
      if (why !== said)
        note(`rollcall: waiting for ${printable(path)}; the cluster is unavailable: ${why}`);
      said = why;
    }
    await sleep(AGAIN_MS);
  }
}

async function runHeld(
  client: Client,
  held: HeldLock | Permit,
  request: Request,
): Promise<ProgramEnd> {
  const { path, commandLine } = request;
  using doubt = watchDoubt(client, held.signal);
  const environment = {
    ...process.env,
    ROLLCALL_LOCK: path,
    // A semaphore has no fencing token, because a token is meaningless with several concurrent
    // holders.
    ROLLCALL_FENCING_TOKEN: 'fencingToken' in held ? String(held.fencingToken) : undefined,
  };
  const end = await runProgram(commandLine, { environment, over: doubt.end, gone: doubt.kill });
  const isLost = doubt.end.aborted;
  await within(systemTime, RELEASE_MS_MAX, held.release()).catch(() => {});
  if (!isLost) return end;
  const what = `the lock ${printable(path)} may have been lost: ${commandLine[0]} was terminated`;
  if (await hasQuorum(client)) throw new Exit(EXIT.lost, what, LOST);
  throw new Exit(
    EXIT.noQuorum,
    what,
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

/** A relative name is below /locks. It may have several segments, as in `web/report`. */
function parseLock(text: string): string {
  if (text.startsWith(ROOT)) return parsePath(text);
  return text.split('/').reduce((path, name) => childPath(path, parseName(name)), LOCKS);
}

/** Delay before telling the user that the command is waiting for the lock. */
const SILENT_MS = 500;
/** Long enough for a leader election to complete. */
const ELECTION_MS = 1_000;
/** Timeout for looking up the lock holder after the acquire timeout has expired. */
const LOOK_MS_MAX = 2_000;

interface Wanted {
  readonly path: string;
  readonly flags: {
    readonly timeout?: number;
    readonly nonblock?: true;
    readonly limit?: number;
    readonly conflictExitCode: number;
  };
}

/**
 * Acquires the lock or a semaphore permit. On a termination signal it leaves the wait queue
 * immediately, so that the next waiter does not have to wait for this session to expire.
 */
export async function acquire(client: Client, { path, flags }: Wanted): Promise<HeldLock | Permit> {
  const told = new AbortController();
  const release = onSignals(endingSignals(), (signal) => told.abort(signal));
  const inVain = new AbortController();
  const over = new AbortController();
  let wasHeld = flags.nonblock === true;
  let silentSince = Number.POSITIVE_INFINITY;
  const waiting = setTimeout(async () => {
    silentSince = performance.now();
    if (flags.nonblock) return giveUpWithoutQuorum(client, inVain, over.signal);
    const isHeld = await sayWhy(client, path, over.signal);
    if (isHeld !== undefined) silentSince = Number.POSITIVE_INFINITY;
    if (isHeld === true) wasHeld = true;
  }, SILENT_MS);
  try {
    const timeoutMs = flags.nonblock ? 0 : flags.timeout;
    const signal = AbortSignal.any([told.signal, inVain.signal]);
    const { limit } = flags;
    const lock = limit === undefined ? client.lock(path) : client.semaphore(path, { limit });
    return await lock.acquire({ timeoutMs, signal });
  } catch (error) {
    if (told.signal.aborted) throw new Exit(EXIT.interrupted, '', '', told.signal.reason);
    if (inVain.signal.aborted) throw inVain.signal.reason;
    if (!isRollcallError(error, 'TIMEOUT')) throw error;
    // Report a conflict only if the lock is known to be held. Without a quorum that is unknown, and
    // a false conflict could make every machine skip the job. Time spent on an unanswered first
    // lookup counts against this lookup's timeout.
    const timeoutMs = LOOK_MS_MAX - Math.max(0, performance.now() - silentSince);
    if (timeoutMs <= 0) throw error;
    const holder = await holderOf(client, path, { timeoutMs }).catch(() => Promise.reject(error));
    if (holder === undefined && !wasHeld) throw error;
    const { timeout } = flags;
    const when = timeout === undefined ? 'immediately' : `within ${describeDuration(timeout)}`;
    throw new HeldElsewhere(
      flags.conflictExitCode,
      `${printable(path)} was not acquired ${when}: another process holds it`,
    );
  } finally {
    clearTimeout(waiting);
    over.abort();
    release();
  }
}

/**
 * For -n: aborts the acquisition when two consecutive checks, an election timeout apart, find no
 * quorum, instead of waiting for the request deadline.
 */
async function giveUpWithoutQuorum(
  client: Client,
  inVain: AbortController,
  over: AbortSignal,
): Promise<void> {
  const before = await missingQuorum(client);
  const again = async (): Promise<void> => {
    if (over.aborted) return;
    const still = before && (await missingQuorum(client));
    if (still === undefined) await giveUpWithoutQuorum(client, inVain, over);
    else inVain.abort(still);
  };
  setTimeout(again, ELECTION_MS).unref();
}

/**
 * Prints to stderr what the command is waiting for, unless `finished` aborts first. Returns whether
 * the lock is held, or undefined if the cluster did not respond.
 */
async function sayWhy(
  client: Client,
  path: string,
  over: AbortSignal,
): Promise<boolean | undefined> {
  const say = (why: string) => note(printable(`rollcall: waiting for ${path}, ${why}`));
  try {
    const holder = await holderOf(client, path, { signal: over });
    if (holder !== undefined) say(`held by ${holder}`);
    return holder !== undefined;
  } catch {
    if (!over.aborted) say('but the cluster is not responding');
    return undefined;
  }
}

/**
 * Returns the lock holder's self-description, or undefined if the lock is free. Rejects if the
 * cluster cannot confirm either.
 */
export async function holderOf(
  client: Client,
  path: string,
  options?: CallOptions,
): Promise<string | undefined> {
  const holder = await client.election(path).leader(options);
  return holder && Buffer.from(holder.value).toString();
}

/**
 * Fraction of the session timeout without confirmation after which COMMAND is terminated. That is
 * enough time for several leader elections.
 */
const DOUBT_SHARE = 2 / 3;
const LOOK_MS = 100;
/**
 * Time that COMMAND gets to clean up after the lock was forcibly released. It is short because
 * another process may already hold the lock.
 */
const FORCED_MS = 1_000;

/**
 * Monitors the lock so that COMMAND exits before another process can acquire it. The lock is lost
 * with its session, which expires when the cluster receives no heartbeat for the session timeout.
 * COMMAND is therefore asked to terminate well before that, while it can still clean up, and is
 * killed when `lockSignal` aborts because ownership is no longer certain.
 */
function watchDoubt(client: Client, held: AbortSignal) {
  const end = new AbortController();
  const kill = new AbortController();
  let forced: NodeJS.Timeout | undefined;
  const look = setInterval(() => {
    const { sessions } = client.describe();
    // If this process was paused, there is no time to clean up: `lockSignal` aborts at the same
    // moment.
    if (sessions.some(({ ageMs, timeoutMs }) => ageMs > timeoutMs * DOUBT_SHARE)) end.abort();
  }, LOOK_MS);
  const lost = (): void => {
    const wasTold = end.signal.aborted;
    end.abort();
    if (wasTold) kill.abort();
    else forced = setTimeout(() => kill.abort(), FORCED_MS);
  };
  held.addEventListener('abort', lost, { once: true });
  return {
    /** Aborted when COMMAND should terminate gracefully. */
    end: end.signal,
    /** Aborted when COMMAND must be killed. */
    kill: kill.signal,
    [Symbol.dispose]: () => {
      clearInterval(look);
      clearTimeout(forced);
      held.removeEventListener('abort', lost);
    },
  };
}

const LOCKS = '/locks';

export class HeldElsewhere extends Exit {}

/** Identities of a caller without credentials, which must authenticate before it can get a role. */
const NAMELESS = /^(ip:|anonymous$)/;

/** Returns the client's identity if `error` is DENIED because a grant for the lock is missing. */
export async function deniedIdentity(
  client: Client,
  error: unknown,
  path: string,
): Promise<string | undefined> {
  if (!isRollcallError(error, 'DENIED')) return undefined;
  // Probe a path that does not exist: it has no ACL, so only role grants affect the decision.
  const probe = childPath(grantPath(path), 'lock-');
  const explain = (verb: 'read' | 'write') =>
    client.admin.access.explain({ verb, path: probe }, { timeoutMs: STATUS_MS_MAX });
  const verdicts = await Promise.all([explain('read'), explain('write')]).catch(() => []);
  const denied = verdicts.find(({ isAllowed, mode }) => !isAllowed && mode === 'enforce');
  return denied && (denied.identities.at(-1) ?? ANYBODY);
}

/**
 * Maps errors to exit codes so that only a lock conflict uses the conflict exit code, which cron
 * jobs ignore. `identity` is the result of `findDeniedIdentity`.
 */
export function lockFailure(error: unknown, path: string, identity?: string): unknown {
  if (error instanceof HeldElsewhere) return error;
  // The endpoints can be left empty: only failures with a dedicated exit code mention them, and
  // those are returned unchanged.
  const { message, hint, exitCode } = describeFailure(error, '');
  // The message of this error already includes its hint.
  if (isRollcallError(error) && error.reason === 'LIMIT_MISMATCH')
    return new Exit(exitCode, message);
  if (exitCode !== EXIT.failure) return error;
  if (identity === undefined || !isRollcallError(error, 'DENIED'))
    return new Exit(EXIT.notRun, message, hint);
  const fix = NAMELESS.test(identity) ? CAUSES.showedNothing.hint : allow(identity, path);
  return new Exit(EXIT.notRun, `permission denied: ${identity} may not hold the lock ${path}`, fix);
}

/**
 * Returns the path that a grant for this lock should cover. The waiter's own node is unsuitable,
 * because its name changes every time.
 */
function grantPath(path: string): string {
  return isWithin(path, LOCKS) ? LOCKS : path;
}

function allow(who: string, path: string): string {
  const place = grantPath(path);
  return (
    `an admin can allow it: \`rollcall access role locker "read ${place}" "write ${place}"\`, then \`rollcall access grant ` + `${who} ROLE locker\`, where ROLE is its current role: roles that are not listed are revoked`
  );
}
