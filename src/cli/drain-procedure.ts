/**
 * `rollcall drain TARGET -- COMMAND`: drains, waits for the callers, runs COMMAND, undrains, and waits
 * until the instances are healthy again.
 *
 * Invariant: it succeeds only if all of that has, so that a loop over hosts stops at the first
 * failure. After a failure of COMMAND, the drain stays.
 */

import type { Client, Instance, Override } from '../client/index.js';
import { describeDuration } from '../common/format/units.js';
import { groupBy } from '../common/lib/collections/group-by.js';
import { shellQuote } from '../common/lib/shell-quote.js';
import { sleep } from '../common/lib/time/timeout.js';
import { isRollcallError } from '../common/model/errors.js';
import { canRecheck, isProbe } from '../common/model/health-check.js';
import { namesOtherHost } from '../common/model/hosts.js';
import { getDisplayState, isHealthy } from '../common/model/instance.js';
import { hasReason } from '../common/model/instance-status.js';
import { LOCAL_ONLY } from '../common/model/regions.js';
import { getCommandDeps } from './command-deps.js';
import { EXIT, Exit, Failure } from './errors.js';
import { runInForeground } from './exec/guarded-command.js';
import { describeAuthor } from './instance-actions.js';
import { describeInstanceName, type InstanceName } from './option-parsers.js';
import { note, printable, printText } from './output.js';

const POLL_INTERVAL_MS = 250;

/** What is drained: some instances, or a host. */
export interface DrainSelection {
  /** The arguments that select it in `rollcall undrain`. */
  readonly args: readonly string[];
  /** Reads the drains that `undrain` would lift. */
  readDrains(): Promise<readonly Pick<Override, 'actor' | 'reason'>[]>;
  readInstances(): Promise<readonly Instance[]>;
  /** Returns the instances that must be healthy afterwards, given those from before COMMAND. */
  listGoals(before: readonly Instance[]): readonly Goal[];
  undrain(reason: string): Promise<unknown>;
}

/** A number of healthy instances of a service, or one instance if `id` is set. */
interface Goal {
  readonly service: string;
  readonly id?: string;
  readonly count: number;
}

export interface DrainProcedure {
  readonly commandLine: readonly string[];
  readonly reason: string;
  readonly force: boolean;
  readonly dryRun: boolean;
  /** How long the instances may take to be healthy after COMMAND. */
  readonly waitMs: number;
  /** Drains the selection, and resolves once its callers know. */
  drain(): Promise<void>;
}

export function selectInstances(client: Client, names: readonly InstanceName[]): DrainSelection {
  const services = [...new Set(names.map(({ service }) => service))];
  const args = names.map(describeInstanceName);
  const isNamed = (name: InstanceName) => args.includes(describeInstanceName(name));
  return {
    args,
    readDrains: async () => (await client.admin.overrides()).filter(isNamed),
    readInstances: async () => {
      const lists = await Promise.all(services.map((it) => client.instances(it, LOCAL_ONLY)));
      return lists.flatMap(({ instances }) => instances.filter(isNamed));
    },
    listGoals: () => names.map((name) => ({ ...name, count: 1 })),
    undrain: async (reason) => {
      for (const { service, id } of names) await client.admin.undrain(service, id, { reason });
    },
  };
}

/** Instances of a host are counted by service, because a new container has a new ID. */
export function selectHost(client: Client, name: string): DrainSelection {
  const isKeptOut = (it: Instance) => hasReason(it, 'drained') || hasReason(it, 'maintenance');
  return {
    args: ['--host', name],
    readDrains: async () => {
      const drain = (await client.admin.host(name))?.drain;
      return drain === undefined ? [] : [drain];
    },
    readInstances: async () => {
      const host = await client.admin.host(name);
      return host?.instances.filter((it) => !namesOtherHost(it, host) && !isKeptOut(it)) ?? [];
    },
    listGoals: (before) =>
      [...groupBy(before, ({ service }) => service)].map(([service, { length }]) => ({
        service,
        count: length,
      })),
    undrain: (reason) => client.admin.undrainHost(name, { reason }),
  };
}

export async function runDrainProcedure(
  selection: DrainSelection,
  procedure: DrainProcedure,
): Promise<void> {
  const { commandLine, reason, waitMs } = procedure;
  const subject = selection.args.join(' ').replace(/^--/, '');
  const undrainLine = `\`rollcall undrain ${selection.args.map(shellQuote).join(' ')}\``;
  const commandText = printable(commandLine.map(shellQuote).join(' '));
  // A drain with the same reason is that of an earlier attempt.
  const other = (await selection.readDrains()).find((drain) => drain.reason !== reason);
  if (other !== undefined && !procedure.force)
    throw new Failure(
      `${subject} is already drained by ${describeAuthor(other)}, and this command would lift that drain`,
      `run ${undrainLine} first, or add --force`,
    );
  await procedure.drain();
  if (procedure.dryRun) return printText(`would run ${commandText}, and then undrain ${subject}`);

  const before = await selection.readInstances();
  note(`running ${commandText}`);
  const code = await runInForeground(commandLine);
  if (code !== 0)
    throw new Exit(
      code,
      `${commandLine[0]} exited with ${code}; ${subject} stays drained`,
      `repeat this command, or run ${undrainLine}`,
    );

  const deadlineMs = getCommandDeps().time.nowMs() + waitMs;
  const readInstances = () => retryUntil(deadlineMs, () => selection.readInstances());
  const unconfirmed = (await readInstances()).filter((it) => isUnconfirmed(it, before));
  const outdated = unconfirmed.find(({ checks }) => checks?.some(isProbe));
  if (outdated !== undefined)
    throw new Failure(
      `${subject} stays drained: the checks of ${describeInstanceName(outdated)} are not repeated after a drain, so their results may be those of the previous process`,
      `test the server, and run ${undrainLine}; to avoid this, upgrade the cluster and the program that runs the checks`,
    );
  for (const name of unconfirmed.map(describeInstanceName))
    note(printable(`warning: no check confirms that ${name} has started, so it gets traffic now`));
  await retryUntil(deadlineMs, () => selection.undrain(reason));
  printText(`${subject} undrained`);

  const unmet = await waitForGoals(selection.listGoals(before), readInstances, deadlineMs);
  if (unmet !== '')
    throw new Exit(
      EXIT.timeout,
      `${unmet} after ${describeDuration(waitMs)}`,
      'see `rollcall why SERVICE/ID`; a slow server needs a longer --wait, and one that gets a new ID needs --host',
    );
  printText(`${subject} serves again`);
}

/** Returns whether neither a new registration nor a check will show that the server has started. */
function isUnconfirmed(
  { service, id, incarnation, checks }: Instance,
  before: readonly Instance[],
) {
  const previous = before.find((it) => it.service === service && it.id === id);
  return previous?.incarnation === incarnation && !checks?.some(canRecheck);
}

/** Returns an empty string once the goals are met, or a description of the others at the deadline. */
async function waitForGoals(
  goals: readonly Goal[],
  readInstances: () => Promise<readonly Instance[]>,
  deadlineMs: number,
): Promise<string> {
  const { time } = getCommandDeps();
  for (let lastText = ''; ; await sleep(time, POLL_INTERVAL_MS)) {
    const instances = await readInstances();
    const text = goals.flatMap((goal) => describeUnmet(goal, instances)).join(', ');
    if (text === '' || time.nowMs() >= deadlineMs) return text;
    if (text !== lastText) note(printable(`waiting: ${text}`));
    lastText = text;
  }
}

function describeUnmet({ service, id, count }: Goal, instances: readonly Instance[]): string[] {
  const matching = instances.filter((it) => it.service === service && it.id === (id ?? it.id));
  const unhealthy = matching.filter((it) => !isHealthy(it));
  if (matching.length - unhealthy.length >= count) return [];
  if (matching.length >= count)
    return unhealthy.map((it) => `${describeInstanceName(it)} is ${getDisplayState(it)}`);
  if (id !== undefined) return [`${service}/${id} is not registered`];
  return [`${service} has ${matching.length} of ${count} instances`];
}

/** COMMAND may have restarted a member too, so an outage of the cluster does not end the wait. */
async function retryUntil<T>(deadlineMs: number, request: () => Promise<T>): Promise<T> {
  const { time } = getCommandDeps();
  for (; ; await sleep(time, POLL_INTERVAL_MS)) {
    try {
      return await request();
    } catch (error) {
      if (!isRollcallError(error) || !error.retryable || time.nowMs() >= deadlineMs) throw error;
    }
  }
}
