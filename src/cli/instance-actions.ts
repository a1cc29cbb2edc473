/**
 * Shared logic of `drain`, `undrain` and `deregister`: resolving the named instances, and reporting
 * the action and its impact, either as a `--dry-run` preview or afterwards.
 *
 * Invariant: nothing is changed until every name has been resolved.
 */
import type { Client } from '../client/index.js';
import { SERVICES_ROOT } from '../codec/instance.js';
import { count } from '../format/units.js';
import { isHealthy } from '../model/instance.js';
import { Failure, UsageError } from './errors.js';
import { noSuchInstance } from './hints/not-found.js';
import { printText } from './output.js';
import { describeInstanceName, type InstanceName } from './parse.js';

/**
 * Requires a `--reason` except in a dry run, because other operators will see the override and need
 * to know why it exists.
 */
export function checkReason({ reason, dryRun }: { reason?: string; dryRun?: true }): void {
  if (dryRun || (reason !== undefined && reason !== '')) return;
  throw new UsageError('--reason is required', 'add one, such as --reason "new disk"');
}

/**
 * Returns when an override expires, in milliseconds since the Unix epoch, or 0 if it lasts until it
 * is deleted.
 */
export function endOf(span: number | 'forever' | undefined, now: number): number {
  return typeof span === 'number' ? now + span : 0;
}

/**
 * Throws, suggesting similar names, if any of the instances is neither registered nor remembered.
 */
export async function checkKnown(client: Client, names: readonly InstanceName[]): Promise<void> {
  for (const name of names) {
    if (await isOnRoll(client, name)) continue;
    const known = await rememberedIds(client, name.service);
    if (!known.includes(name.id)) throw await noSuchInstance(client, name, known);
  }
}

export async function isOnRoll(client: Client, { service, id }: InstanceName): Promise<boolean> {
  const { instances } = await client.instances(service);
  return instances.some((instance) => instance.id === id);
}

/**
 * Returns the IDs of instances that departed recently or have an operator override. These instances
 * may register again.
 */
export async function rememberedIds(client: Client, service: string): Promise<string[]> {
  const [departures, overrides] = await Promise.all([
    client.admin.departures(service),
    client.admin.overrides({ service }),
  ]);
  return [...new Set([...departures, ...overrides].map(({ id }) => id))];
}

export interface Act {
  readonly names: readonly InstanceName[];
  /**
   * The result in the past tense, such as "drained until 14:02:11". A dry run prefixes it with
   * "would be".
   */
  readonly done: string;
  readonly dryRun: boolean;
  readonly impacts: readonly Impact[];
  /** Performs the action on one instance and returns the revision of the write. */
  readonly perform: (name: InstanceName) => Promise<number>;
}

/**
 * Performs an action, unless it is a dry run. Prints one line per instance, then the impact on each
 * service.
 */
export async function carryOut({ names, done, dryRun, impacts, perform }: Act): Promise<void> {
  for (const name of names) {
    const what = dryRun ? `would be ${done}` : `${done}, revision ${await perform(name)}`;
    printText(`${describeInstanceName(name)} ${what}`);
  }
  for (const impact of impacts) printText(describeImpact(impact));
}

/**
 * The impact of an operator action on one service: how many UP instances remain, and how many
 * clients subscribe to it. It is reported in the same form for `--dry-run` and for the real action.
 */
interface Impact {
  readonly service: string;
  /** Number of healthy instances before the action. */
  readonly up: number;
  /** Number of healthy instances after the action. */
  readonly remaining: number;
  readonly subscribers: number;
}

/**
 * Computes, for each affected service, the impact of taking the named instances out of rotation.
 */
export async function impactOf(client: Client, names: readonly InstanceName[]): Promise<Impact[]> {
  const services = [...new Set(names.map(({ service }) => service))];
  const impacts: Impact[] = [];
  // Query the services sequentially, because an action on a whole subtree may affect hundreds of
  // them.
  for (const service of services) {
    const [{ instances }, { subscribers }] = await Promise.all([
      client.instances(service),
      client.admin.service(service),
    ]);
    const gone = new Set(names.filter((name) => name.service === service).map(({ id }) => id));
    const up = instances.filter(isHealthy);
    const remaining = up.filter(({ id }) => !gone.has(id)).length;
    impacts.push({ service, up: up.length, remaining, subscribers });
  }
  return impacts;
}

/** Formats an impact, for example "web: 2 of 3 remain UP; 14 subscribers". */
export function describeImpact({ service, up, remaining, subscribers }: Impact): string {
  const left = up === 0 ? 'none was UP' : `${remaining} of ${up} remain UP`;
  return `${service}: ${left}; ${count(subscribers, 'subscriber')}`;
}

/**
 * Throws if the action would leave a service without any UP instance. Its callers would get
 * NO_INSTANCE, so the operator must confirm with `--force`.
 */
export function checkSomebodyRemains(impacts: readonly Impact[], act: string): void {
  const bare = impacts.find(({ up, remaining }) => up > 0 && remaining === 0);
  if (bare === undefined) return;
  const who = bare.up === 1 ? 'the only instance that is' : `all ${bare.up} instances that are`;
  const message = `this would ${act} ${who} UP: ${describeImpact(bare)}`;
  throw new Failure(message, 'start other instances first, or add --force');
}

/** Returns the names of the instances whose nodes are among the given paths. */
export function instancesAmong(paths: readonly string[]): InstanceName[] {
  return paths.flatMap((path) => {
    if (!path.startsWith(`${SERVICES_ROOT}/`)) return [];
    const [service, id, ...below] = path.slice(SERVICES_ROOT.length + 1).split('/');
    return service && id && below.length === 0 ? [{ service, id }] : [];
  });
}

export const REASON = 'shown by `rollcall events audit`';
