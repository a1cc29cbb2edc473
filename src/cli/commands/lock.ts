/**
 * `rollcall lock NAME -- COMMAND`: runs COMMAND while nobody else in the cluster does, and as flock(1) ends. Invariant:
 * COMMAND has ended before the lock is given up, and before it can pass to another.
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

/** A cluster that does not answer must not keep us: the lock goes with its session. */
const RELEASE_MS_MAX = 2_000;
const ANSWER_MS_MAX = 5_000;
const AGAIN_MS = 1_000;
const STATUS_MS_MAX = 2_000;
const NUMBERS_MAX = 255;

const LOST =
  'somebody deleted its node, ended its session or took its rights, or this machine stood still: see `rollcall events audit` and `rollcall events`';

const HELP = `
COMMAND runs while this command holds the lock; the lock is released when COMMAND ends. Others wait, and get the
lock in the order in which they asked. Without --timeout they wait for ever, even if the cluster has no quorum:
so use -n or --timeout in cron jobs.

The exit code is that of COMMAND, or:
  1    another process holds the lock, after -n or --timeout: COMMAND did not run (-E asks for another code)
  2    the command line is wrong
  3    no quorum: nobody knows who holds the lock; COMMAND did not run, or was ended
  ${EXIT.lost}  the lock was lost: COMMAND was ended before it had finished
  ${EXIT.timeout}  the cluster did not answer in time: COMMAND did not run
  ${EXIT.notRun}  another failure, such as a missing role: COMMAND did not run
When cron runs it with -n on several machines, 1 is normal: another machine does the work.

When the cluster stops answering, COMMAND gets SIGTERM; before the lock can pass to another process, COMMAND
is killed with its children. If this process is killed, COMMAND ends too, and the next in line gets the lock
after 10s. For a virtual IP the folder cluster/address of the repository has hold-ip.sh.

COMMAND gets the path in ROLLCALL_LOCK, and in ROLLCALL_FENCING_TOKEN a number that rises with every holder.
A store that refuses lower numbers than it has seen is safe even from a holder that was suspended. With --limit
there is no such number: several hold the lock at once.`;

export function addLock(program: Command): void {
  const command: Command = program
    .child('lock', 'run a command while holding a lock, on one machine at a time')
    .argument(
      '<name>',
      'name of the lock, such as report or web/report, or path of its node',
      parseLock,
    )
    .argument('<command...>', 'after --: what to run while holding it')
    .option('--timeout <duration>', 'give up after this long; default: wait', parseSpanOption)
    .addOption(
      new Option('-n, --nonblock', 'fail at once if another holds it').conflicts('timeout'),
    )
    .option(
      '--limit <n>',
      'so many may hold it at once; the same number wherever it is used',
      parseAtLeastOne,
    )
    .option(
      '-E, --conflict-exit-code <n>',
      'exit code if another process holds it',
      (text) => Math.min(NUMBERS_MAX, parseCount(text)),
      1,
    )
    .action((path: string, commandLine: string[], flags: Wanted['flags']) =>
      runLock(command, { path, commandLine, flags }),
    )
    .examples([
      ['backup -- ./backup.sh', 'on one machine at a time; the others wait'],
      ['-n report -- ./report.sh', 'from cron on every machine: one runs it'],
      ['--timeout 1h index -- ./index.sh', 'from cron: each runs it, one after the other'],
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

/** Elsewhere -n says how many may hold it: whoever means that would hold a lock called 3, and run the name as a command. */
export function checkName({ path, flags }: Pick<Wanted, 'path' | 'flags'>): void {
  const [, number] = /^\/locks\/(\d+)$/.exec(path) ?? [];
  if (number === undefined || flags.nonblock !== true) return;
  throw new Exit(
    EXIT.usage,
    `-n ${number}: -n means "fail at once if another holds it"`,
    `for ${number} holders at a time write --limit ${number} NAME; a lock called ${number} is /locks/${number}`,
  );
}

/** The time that was given is for the lock; who waits for that without a limit waits for the cluster as well. */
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
        note(`rollcall: waiting for ${printable(path)}, and for the cluster: ${why}`);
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
    // Of several holders none has a token that is worth anything.
    ROLLCALL_FENCING_TOKEN: 'fencingToken' in held ? String(held.fencingToken) : undefined,
  };
  const end = await runProgram(commandLine, { environment, over: doubt.end, gone: doubt.kill });
  const isLost = doubt.end.aborted;
  await within(systemTime, RELEASE_MS_MAX, held.release()).catch(() => {});
  if (!isLost) return end;
  const what = `the lock ${printable(path)} may be lost: ${commandLine[0]} was ended`;
  if (await hasQuorum(client)) throw new Exit(EXIT.lost, what, LOST);
  throw new Exit(
    EXIT.noQuorum,
    what,
    'the cluster did not confirm it in time: see `rollcall status`',
  );
}

/** Of the members that answer; one that refuses us does, too. */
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

/** Waits shorter than this are not mentioned. */
const SILENT_MS = 500;
/** A cluster that is choosing its leader has one by then. */
const ELECTION_MS = 1_000;
/** Of a look at who holds it, once the time for the lock is over. */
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

/** Told to end while it waits, it leaves the line at once: the next one must not wait for our session. */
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
    // Without a quorum nobody knows whether it is held: whoever takes that for a conflict runs his work nowhere.
    // A cluster that has not answered the first look has had a part of its time.
    const timeoutMs = LOOK_MS_MAX - Math.max(0, performance.now() - silentSince);
    if (timeoutMs <= 0) throw error;
    const holder = await holderOf(client, path, { timeoutMs }).catch(() => Promise.reject(error));
    if (holder === undefined && !wasHeld) throw error;
    const { timeout } = flags;
    const when = timeout === undefined ? 'at once' : `in ${describeDuration(timeout)}`;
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

/** Whoever does not want to wait need not wait for a deadline when it is known that nobody can give an answer. */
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

/** What it waits for, on stderr, until `over` aborts. Answers whether somebody holds it; undefined: nobody could say. */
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
    if (!over.aborted) say('and for the cluster, which does not answer');
    return undefined;
  }
}

/** By its own words; undefined: nobody has it. Rejects when the cluster does not confirm that. */
export async function holderOf(
  client: Client,
  path: string,
  options?: CallOptions,
): Promise<string | undefined> {
  const holder = await client.election(path).leader(options);
  return holder && Buffer.from(holder.value).toString();
}

/** Of the session's timeout: a new leader is found several times over by then. */
const DOUBT_SHARE = 2 / 3;
const LOOK_MS = 100;
/** To tidy up after a lock that was taken away by force: somebody else may have it already. */
const FORCED_MS = 1_000;

/**
 * Whether a lock is still ours, in time for COMMAND to end before somebody else can have it. A lock goes with its
 * session, and the session when the cluster has heard nothing of it for its timeout. So COMMAND is told to end well
 * before, while there is time to tidy up, and killed when the lock is no longer certain: then `held` aborts.
 */
function watchDoubt(client: Client, held: AbortSignal) {
  const end = new AbortController();
  const kill = new AbortController();
  let forced: NodeJS.Timeout | undefined;
  const look = setInterval(() => {
    const { sessions } = client.describe();
    // A process that stood still has no time to tidy up: then `held` aborts at the same moment.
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
    /** COMMAND is to end. */
    end: end.signal,
    /** COMMAND must have ended by now: it is killed. */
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

/** The client's identity if `error` is DENIED because a grant for the lock is missing. */
export async function deniedIdentity(
  client: Client,
  error: unknown,
  path: string,
): Promise<string | undefined> {
  if (!isRollcallError(error, 'DENIED')) return undefined;
  // A node that does not exist has no access list, so only grants decide the verdict.
  const probe = childPath(grantPath(path), 'lock-');
  const explain = (verb: 'read' | 'write') =>
    client.admin.access.explain({ verb, path: probe }, { timeoutMs: STATUS_MS_MAX });
  const verdicts = await Promise.all([explain('read'), explain('write')]).catch(() => []);
  const denied = verdicts.find(({ isAllowed, mode }) => !isAllowed && mode === 'enforce');
  return denied && (denied.identities.at(-1) ?? ANYBODY);
}

/**
 * Cron jobs ignore the exit code that says that another holds the lock, so no other failure may end with it.
 * `identity` is the result of `deniedIdentity`.
 */
export function lockFailure(error: unknown, path: string, identity?: string): unknown {
  if (error instanceof HeldElsewhere) return error;
  // Only a failure with a code of its own names where we looked.
  const { message, hint, exitCode } = describeFailure(error, '');
  // The message of this error includes its hint.
  if (isRollcallError(error) && error.reason === 'LIMIT_MISMATCH')
    return new Exit(exitCode, message);
  if (exitCode !== EXIT.failure) return error;
  if (identity === undefined || !isRollcallError(error, 'DENIED'))
    return new Exit(EXIT.notRun, message, hint);
  const fix = NAMELESS.test(identity) ? CAUSES.showedNothing.hint : allow(identity, path);
  return new Exit(EXIT.notRun, `${identity} may not hold the lock ${path}`, fix);
}

/** Not for the node in the line: that has another name each time. */
function grantPath(path: string): string {
  return isWithin(path, LOCKS) ? LOCKS : path;
}

function allow(who: string, path: string): string {
  const place = grantPath(path);
  return (
    `an admin allows it: \`rollcall access role locker "read ${place}" "write ${place}"\`, then \`rollcall access grant ` +
    `${who} ROLE locker\`, with the role that it has now for ROLE: those that are not named are taken away`
  );
}
