/**
 * Runs a member for `rollcall serve`. Prints one line when the member is ready, and shuts down
 * gracefully on a signal or, with `--exit-with-parent`, when the parent process exits. Exits with
 * code 1 if the member fails, and 4 if it must not be restarted on this data directory.
 */
import { Socket } from 'node:net';
import { type BackupPlan, BackupSchedule } from '../../backup/schedule.js';
import { requests } from '../../lifecycle/signals.js';
import type { Door } from '../../protocols/definitions.js';
import { type MemberConfig, type RunningMember, startMember } from '../../server/main.js';
import { EXIT, Exit, UsageError } from '../errors.js';
import { aborted, endingSignals, onSignals } from '../exec/signals.js';
import { printFailure, printLine } from '../output.js';
import { openTrust } from './config/peer-auth.js';
import { type MemberOptions, reachProblem } from './config/settings.js';
import { readSettings, type ServeFlags } from './config/sources.js';
import { createLogger, type MemberLogger } from './logger.js';
import {
  connectionsWithin,
  keepCompiledCode,
  keepMemoryOffDisk,
  setHeapGrowth,
} from './process.js';
import { openDataDir, startFailure } from './start-failure.js';

/**
 * How often an unprotected member repeats its warning. A warning every minute drowned out the rest
 * of the log.
 */
const EXPOSURE_REMINDER_MS = 24 * 3_600_000;

/**
 * Log a reduced connection limit only below this fraction of the requested one. The common
 * container limit of 20,000 open files allows slightly fewer connections than the default, which is
 * not worth reporting.
 */
const ROOM_SHARE_MIN = 0.9;

export async function runMember(flags: ServeFlags): Promise<void> {
  keepMemoryOffDisk();
  keepCompiledCode();
  const { options, isMeant } = await memberOptions(flags);
  const logger = createLogger(options);
  // Install the signal handlers before writing any file, because another process may signal the
  // member as soon as it sees those files.
  const stop = stopSignal(logger, flags.exitWithParent === true);
  await openDataDir(options.dataDir);
  const problem = reachProblem(options, isMeant);
  if (problem !== undefined) logger.warn({ event: 'config.unreachable' }, problem);
  remindOfExposure(options, logger);
  const member = await start(options, logger, stop);
  await serveUntilStopped(member, options, logger, stop);
}

/**
 * Loads and validates the member's settings. `isListenExplicit` is true if the operator set
 * `listen`.
 */
async function memberOptions(flags: ServeFlags) {
  const { parsed, sources } = await readSettings(flags, process.env);
  if (!parsed.ok) throw new UsageError(parsed.problems.join('\n'), 'see `rollcall serve --help`');
  return { options: parsed.options, isMeant: sources.listen !== undefined };
}

async function start(
  options: MemberOptions,
  logger: MemberLogger,
  stop: AbortSignal,
): Promise<RunningMember> {
  try {
    return await startMember(await memberConfig(options, logger, stop));
  } catch (error) {
    // The member was asked to stop while it was still waiting for the other initial members.
    if (stop.aborted) {
      logger.info({ cause: stop.reason }, 'stopping before startup completed');
      process.exit(EXIT.ok);
    }
    throw startFailure(error, options);
  }
}

async function memberConfig(
  options: MemberOptions,
  logger: MemberLogger,
  signal: AbortSignal,
): Promise<MemberConfig> {
  const { doors } = options;
  return {
    ...options,
    peerListen: doors.peer!.listen,
    peerAddress: doors.peer!.address,
    clientAddress: doors.client!.address,
    httpAddress: doors.http!.address,
    maxConnections: roomForClients(options, logger),
    logger,
    recentLog: logger,
    signal,
    ...(await openTrust(options, logger)),
    doors: await loadDoors(options),
  };
}

/**
 * Loads the modules of the enabled protocols, in the order in which their listeners start. This
 * runs before the member starts, because loading blocks the event loop and could make the member
 * miss an election.
 */
function loadDoors({ doors }: MemberOptions): Promise<MemberConfig['doors']> {
  const inOrder = Object.values(doors).sort((a, b) => rankOf(a) - rankOf(b));
  const beside = Object.keys(doors);
  const loading = inOrder.flatMap(({ listen, choices, load }) =>
    load === undefined ? [] : [load().then((open) => ({ listen, choices, beside, open }))],
  );
  return Promise.all(loading);
}

const rankOf = ({ isLast }: Door): number => (isLast ? 1 : 0);

function roomForClients({ maxConnections: wanted }: MemberOptions, logger: MemberLogger): number {
  const connections = connectionsWithin(wanted);
  if (connections >= ROOM_SHARE_MIN * wanted) return connections;
  const text = 'the open file limit is too low for the configured number of connections: raise the limit';
  logger.info({ wanted, connections }, text);
  return connections;
}

async function serveUntilStopped(
  member: RunningMember,
  options: MemberOptions,
  logger: MemberLogger,
  stop: AbortSignal,
): Promise<never> {
  printLine(readyLine(options));
  setHeapGrowth();
  if (options.backups !== undefined)
    void backupsOf(member, options.backups, options.name, logger).run(stop);
  const failure = await Promise.race([member.failed, aborted(stop)]);
  if (failure === undefined) {
    logger.info({ cause: stop.reason }, 'stopping');
    await member.close();
    process.exit(EXIT.ok);
  }
  const known = startFailure(failure, options);
  if (!(known instanceof Exit)) {
    logger.error({ event: 'member.failed', err: failure }, 'the member failed and is stopping');
    process.exit(EXIT.failure);
  }
  printFailure(known.message, known.hint);
  process.exit(known.code);
}

/**
 * Creates the schedule for automatic backups. Each backup uses the member's current service, which
 * changes when the member restarts in-process.
 */
function backupsOf(
  member: RunningMember,
  plan: BackupPlan,
  name: string,
  logger: MemberLogger,
): BackupSchedule {
  const take = () => member.service.backup();
  const { cluster, history } = member.service.status();
  const whose = { member: name, cluster, history };
  const schedule = new BackupSchedule({ ...plan, ...whose, take, logger });
  member.metrics.backups(schedule);
  return schedule;
}

export function readyLine({ name, doors }: MemberOptions): string {
  const places = Object.values(doors).map(({ name, address }) => `${name} ${address}`);
  return ['ready', name, ...places].join('  ');
}

/**
 * Returns a signal that aborts, with the cause as its reason, when the process is asked to stop. It
 * handles every signal that would otherwise terminate the process silently, except SIGUSR1, which
 * starts the Node.js debugger. A second signal exits immediately.
 */
function stopSignal(logger: MemberLogger, withParent: boolean): AbortSignal {
  const controller = new AbortController();
  const isAgain = requests();
  const names = endingSignals().filter((name) => name !== 'SIGUSR1');
  onSignals(names, (signal) => {
    if (isAgain()) {
      logger.warn(
        { event: 'member.forced_exit', cause: signal },
        'received a second stop signal: exiting immediately',
      );
      process.exit(EXIT.failure);
    }
    controller.abort(signal);
  });
  if (!withParent) return controller.signal;
  for (const event of ['end', 'close', 'error']) {
    process.stdin.once(event, () => controller.abort('the parent process exited'));
  }
  process.stdin.resume();
  // Unreference stdin so that watching the parent does not keep a member alive after it failed to
  // start. If stdin is a file, it reaches EOF without this.
  if (process.stdin instanceof Socket) process.stdin.unref();
  return controller.signal;
}

function remindOfExposure(options: MemberOptions, logger: MemberLogger): void {
  const { exposed, doors } = options;
  if (exposed.length === 0) return;
  const open = Object.fromEntries(exposed.map((name) => [name, doors[name]!.listen]));
  const remind = () =>
    logger.warn(
      { event: 'listener.insecure', open },
      'these ports are unprotected: anyone who can reach them has full control of the member',
    );
  remind();
  setInterval(remind, EXPOSURE_REMINDER_MS).unref();
}
