/**
 * `rollcall wait SERVICE`: exits with 0 as soon as the condition is met, or with 124 on timeout.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type { Discovery, InstanceSet } from '../../client/index.js';
import { route } from '../../common/catalog/routing.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { describeDuration } from '../../common/format/units.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { RollcallError } from '../../common/model/errors.js';
import { getDisplayState, hasPort, isHealthy } from '../../common/model/instance.js';
import { LOCAL_REGION } from '../../common/model/regions.js';
import { type Command, withClient } from '../command-helpers.js';
import { EXIT, Exit, UsageError } from '../errors.js';
import { checkServiceExists } from '../hints/not-found.js';
import { parseName, parsePositiveInteger, parseTag } from '../option-parsers.js';
import { note } from '../output.js';

const TIMEOUT_MS_DEFAULT = 30_000;

const HELP = `
Without --tag or --id, only instances that get traffic count: not those of an idle version, or with weight 0.
In a service whose instances have no port, such as workers, all that are UP count.`;

interface WaitFlags {
  readonly min?: number;
  readonly until: 'up' | 'gone';
  readonly id?: string;
  readonly tag?: Readonly<Record<string, string>>;
  readonly timeout: number;
}

export function addWait(program: Command): void {
  const command: Command = program
    .child('wait', 'wait until enough instances of a service are UP, or until they are gone')
    .argument('<service>', 'name of the service', parseName)
    .option('--min <n>', 'number of instances to wait for; default: 1', parsePositiveInteger)
    .option('--id <id>', 'wait for this instance', parseName)
    .option('--tag <key=value>', 'count only instances with this tag, repeatable', parseTag)
    .duration('--timeout <duration>', 'maximum time to wait', TIMEOUT_MS_DEFAULT)
    .addOption(
      new Option('--until <what>', 'condition: up, or gone (no longer registered)')
        .choices(['up', 'gone'])
        .default('up'),
    )
    .action((service: string, flags: WaitFlags) => runWait(command, service, flags))
    .examples([
      ['web', 'until one instance is UP'],
      ['web --min 3 --timeout 2m', 'exit code 0 once three are UP, 124 on timeout'],
      ['web --id blue', 'until the instance blue is UP'],
      ['web --tag version=8 --min 2', 'until two instances of that version are UP'],
      ['web --until gone', 'until no instance is registered'],
      ['web --id blue --until gone', 'until blue is deregistered'],
      ['db && npm start', 'start once the database is UP'],
    ])
    .addHelpText('after', HELP);
}

async function runWait(command: Command, service: string, flags: WaitFlags): Promise<void> {
  const goal = parseGoal(flags);
  await withClient(command, async (client) => {
    await using discovery = client.discover(service, {
      filter: { tags: flags.tag, region: LOCAL_REGION },
    });
    const goalReached = waitForGoal(discovery, goal, flags.timeout);
    using _progress = discovery.subscribe(createProgressPrinter(discovery, goal));
    if (await goalReached) return;
    const isEmpty = isConfirmed(discovery) && discovery.instances.length === 0;
    const notFoundError = isEmpty ? await checkServiceExists(client, service) : undefined;
    if (notFoundError === undefined) throw createTimeoutError(discovery, goal, flags.timeout);
    const message = `${notFoundError.message}, after ${describeDuration(flags.timeout)}`;
    throw new Exit(EXIT.timeout, message, notFoundError.hint);
  });
}

function parseGoal({ min, until: condition, id, tag }: WaitFlags): WaitGoal {
  if (min !== undefined && (condition === 'gone' || id !== undefined)) {
    const conflictingFlag = condition === 'gone' ? '--until gone' : '--id';
    throw new UsageError(`--min and ${conflictingFlag} cannot be combined`, 'omit one of them');
  }
  if (condition === 'gone') return { type: 'gone', id };
  return { type: 'up', id, min: min ?? 1, needsTraffic: id === undefined && tag === undefined };
}

/**
 * Resolves to true once the service's instances meet the wait condition, or to false on timeout.
 * Rejects if watching the service fails.
 */
async function waitForGoal(
  discovery: Discovery,
  goal: WaitGoal,
  timeoutMs: number,
): Promise<boolean> {
  const timeoutController = new AbortController();
  const { signal } = timeoutController;
  const timeout = sleep(timeoutMs, false, { signal }).catch(() => false);
  return Promise.race([watchUntilReached(discovery, goal), timeout]).finally(() =>
    timeoutController.abort(),
  );
}

async function watchUntilReached(discovery: Discovery, goal: WaitGoal): Promise<boolean> {
  for await (const instanceSet of discovery)
    if (isReached(goal, { ...instanceSet, settings: discovery.settings })) return true;
  return false;
}

/** Returns a listener that prints a progress line whenever its text changes. */
function createProgressPrinter(
  discovery: Discovery,
  goal: WaitGoal,
): (instanceSet: InstanceSet) => void {
  let lastLine = '';
  return (instanceSet) => {
    const { service, settings } = discovery;
    const line = `${service}: ${describeProgress(goal, { ...instanceSet, settings })}`;
    if (line !== lastLine) note(line);
    lastLine = line;
  };
}

const isConfirmed = ({ state }: Discovery): boolean => state !== 'PENDING' && state !== 'STALE';

/**
 * Creates the timeout error of `rollcall wait`. If the cluster has not confirmed the instance list,
 * the error is a TIMEOUT `RollcallError`, which makes the CLI diagnose the cluster itself.
 */
function createTimeoutError(discovery: Discovery, goal: WaitGoal, timeoutMs: number): Error {
  const { service } = discovery;
  const waitedText = describeDuration(timeoutMs);
  if (discovery.state === 'PENDING')
    return new RollcallError('TIMEOUT', `no response from the cluster within ${waitedText}`);
  const message = `${service}: ${describeProgress(goal, discovery)} after ${waitedText}`;
  if (!isConfirmed(discovery)) return new RollcallError('TIMEOUT', message);
  return new Exit(
    EXIT.timeout,
    message,
    `see ${inlineCommand`rollcall instances ${service}`}, or wait longer`,
  );
}

export type WaitGoal =
  | {
      readonly type: 'up';
      readonly id: string | undefined;
      readonly min: number;
      /** If true, an instance that is UP counts only if it gets traffic. */
      readonly needsTraffic?: boolean;
    }
  /** Without an `id`, waits until all instances are gone. */
  | { readonly type: 'gone'; readonly id: string | undefined };

type ViewSnapshot = Pick<InstanceSet, 'instances' | 'state'> & Partial<Pick<Discovery, 'settings'>>;

/**
 * Returns whether the wait condition is met. Instances count as gone only if the instance list is
 * up to date and confirmed by the cluster.
 */
export function isReached(goal: WaitGoal, view: ViewSnapshot): boolean {
  if (goal.type === 'up') return countUp(goal, view) >= goal.min;
  if (view.instances.length === 0) return view.state === 'CONFIRMED_EMPTY';
  return (
    view.state === 'LIVE' && goal.id !== undefined && findInstance(goal.id, view) === undefined
  );
}

/**
 * Describes the progress, for example "1 of 3 UP", "3 UP", "2 still registered" or "blue is
 * STARTING".
 */
export function describeProgress(goal: WaitGoal, view: ViewSnapshot): string {
  const staleSuffix = view.state === 'STALE' ? ', possibly stale' : '';
  return `${describeViewState(goal, view)}${staleSuffix}`;
}

function describeViewState(goal: WaitGoal, view: ViewSnapshot): string {
  if (goal.id !== undefined) {
    const instance = findInstance(goal.id, view);
    return `${goal.id} is ${instance === undefined ? 'not registered' : getDisplayState(instance)}`;
  }
  if (goal.type === 'gone') return `${view.instances.length} still registered`;
  const upCount = countUp(goal, view);
  const idleCount = view.instances.filter(isHealthy).length - upCount;
  const idleSuffix = idleCount > 0 ? ` (and ${idleCount} without traffic)` : '';
  return `${upCount}${upCount < goal.min ? ` of ${goal.min}` : ''} UP${idleSuffix}`;
}

function countUp(
  { id, needsTraffic }: WaitGoal & { readonly type: 'up' },
  { instances, settings }: ViewSnapshot,
): number {
  const candidates =
    needsTraffic && instances.some(hasPort)
      ? route(instances, getVersionPolicy(settings?.release)).endpoints
      : instances;
  const upInstances = candidates.filter(
    (instance) => isHealthy(instance) && (id === undefined || instance.id === id),
  );
  return upInstances.length;
}

function findInstance(id: string, { instances }: ViewSnapshot) {
  return instances.find((instance) => instance.id === id);
}
