/**
 * `rollcall wait SERVICE`: exits with 0 as soon as the condition is met, or with 124 on timeout.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type { Discovery, InstanceSet } from '../../client/index.js';
import { shownState } from '../../format/names.js';
import { describeDuration } from '../../format/units.js';
import { RollcallError } from '../../model/errors.js';
import { isHealthy } from '../../model/instance.js';
import { type Command, withClient } from '../context.js';
import { EXIT, Exit, UsageError } from '../errors.js';
import { missingService } from '../hints/not-found.js';
import { note } from '../output.js';
import { parseAtLeastOne, parseName } from '../parse.js';

const TIMEOUT_MS_DEFAULT = 30_000;

interface WaitFlags {
  readonly min?: number;
  readonly for: 'up' | 'gone';
  readonly id?: string;
  readonly timeout: number;
}

export function addWait(program: Command): void {
  const command: Command = program
    .child('wait', 'wait until enough instances of a service are UP, or are deregistered')
    .argument('<service>', 'name of the service', parseName)
    .option('--min <n>', 'number of UP instances to wait for; default: 1', parseAtLeastOne)
    .option('--id <id>', 'wait for this instance', parseName)
    .duration('--timeout <duration>', 'maximum time to wait', TIMEOUT_MS_DEFAULT)
    .renamed(
      new Option('--until <what>', 'condition: up, or gone (no longer registered)')
        .choices(['up', 'gone'])
        .default('up'),
      '--for <what>',
    )
    .action((service: string, flags: WaitFlags) => runWait(command, service, flags))
    .examples([
      ['web', 'until one instance is UP'],
      ['web --min 3 --timeout 2m', 'exit code 0 once three are UP, 124 on timeout'],
      ['web --id blue', 'until the instance blue is UP'],
      ['web --until gone', 'until no instance is registered'],
      ['web --id blue --until gone', 'until blue is deregistered'],
      ['db && npm start', 'start once the database is UP'],
    ]);
}

async function runWait(command: Command, service: string, flags: WaitFlags): Promise<void> {
  const goal = goalOf(flags);
  await withClient(command, async (client) => {
    await using discovery = client.discover(service);
    const reached = untilReached(discovery, goal, flags.timeout);
    using _progress = discovery.subscribe(progress(service, goal));
    if (await reached) return;
    const isEmpty = isCertain(discovery) && discovery.instances.length === 0;
    const missing = isEmpty ? await missingService(client, service) : undefined;
    if (missing === undefined) throw tookTooLong(discovery, goal, flags.timeout);
    const message = `${missing.message}, after ${describeDuration(flags.timeout)}`;
    throw new Exit(EXIT.timeout, message, missing.hint);
  });
}

function goalOf({ min, for: what, id }: WaitFlags): Goal {
  if (min !== undefined && (what === 'gone' || id !== undefined)) {
    const other = what === 'gone' ? '--until gone' : '--id';
    throw new UsageError(`--min and ${other} cannot be combined`, 'omit one of them');
  }
  return what === 'gone' ? { type: 'gone', id } : { type: 'up', id, min: min ?? 1 };
}

/** Resolves to true once the goal is reached, or to false on timeout. Rejects if the view fails. */
async function untilReached(discovery: Discovery, goal: Goal, timeoutMs: number): Promise<boolean> {
  const reached = new AbortController();
  const { signal } = reached;
  const patience = sleep(timeoutMs, false, { signal }).catch(() => false);
  return Promise.race([follow(discovery, goal), patience]).finally(() => reached.abort());
}

async function follow(discovery: Discovery, goal: Goal): Promise<boolean> {
  for await (const set of discovery) if (isReached(goal, set)) return true;
  return false;
}

/** Returns a listener that prints a progress line whenever its text changes. */
function progress(service: string, goal: Goal): (set: InstanceSet) => void {
  let shown = '';
  return (set) => {
    const line = `${service}: ${describeFound(goal, set)}`;
    if (line !== shown) note(line);
    shown = line;
  };
}

const isCertain = ({ state }: Discovery): boolean => state !== 'PENDING' && state !== 'STALE';

/**
 * Creates the timeout error. If the view is unconfirmed, returns a TIMEOUT `RollcallError`, so that
 * the CLI goes on to diagnose the cluster, which is the more important cause.
 */
function tookTooLong(discovery: Discovery, goal: Goal, timeoutMs: number): Error {
  const { service } = discovery;
  const waited = describeDuration(timeoutMs);
  if (discovery.state === 'PENDING')
    return new RollcallError('TIMEOUT', `no response from the cluster within ${waited}`);
  const message = `${service}: ${describeFound(goal, discovery)} after ${waited}`;
  if (!isCertain(discovery)) return new RollcallError('TIMEOUT', message);
  return new Exit(EXIT.timeout, message, `see \`rollcall instances ${service}\`, or wait longer`);
}

export type Goal =
  | { readonly type: 'up'; readonly id: string | undefined; readonly min: number }
  /** Without an `id`, waits until all instances are gone. */
  | { readonly type: 'gone'; readonly id: string | undefined };

type View = Pick<InstanceSet, 'instances' | 'state'>;

/**
 * Returns whether the goal is reached. "Gone" is never concluded from a stale view, or from an
 * empty view that the cluster has not confirmed.
 */
export function isReached(goal: Goal, view: View): boolean {
  if (goal.type === 'up') return countUp(goal.id, view) >= goal.min;
  if (view.instances.length === 0) return view.state === 'CONFIRMED_EMPTY';
  return view.state === 'LIVE' && goal.id !== undefined && find(goal.id, view) === undefined;
}

/**
 * Describes the progress, for example "1 of 3 UP", "3 UP", "2 still registered" or "blue is
 * STARTING".
 */
export function describeFound(goal: Goal, view: View): string {
  const doubt = view.state === 'STALE' ? ', possibly stale' : '';
  return `${describeCertain(goal, view)}${doubt}`;
}

function describeCertain(goal: Goal, view: View): string {
  if (goal.id !== undefined) {
    const found = find(goal.id, view);
    return `${goal.id} is ${found === undefined ? 'not registered' : shownState(found)}`;
  }
  if (goal.type === 'gone') return `${view.instances.length} still registered`;
  const up = countUp(undefined, view);
  return up < goal.min ? `${up} of ${goal.min} UP` : `${up} UP`;
}

function countUp(id: string | undefined, { instances }: View): number {
  const wanted = instances.filter(
    (instance) => isHealthy(instance) && (id === undefined || instance.id === id),
  );
  return wanted.length;
}

function find(id: string, { instances }: View) {
  return instances.find((instance) => instance.id === id);
}
