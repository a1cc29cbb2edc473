/**
 * What drain, undrain and deregister share: finding what they speak of, and saying what becomes of it and
 * whom it affects, before (`--dry-run`) or after. Invariant: nothing is changed before every name was found.
 */
import type { Client } from '../client/index.js';
import { SERVICES_ROOT } from '../codec/instance.js';
import { count } from '../format/units.js';
import { isHealthy } from '../model/instance.js';
import { Failure, UsageError } from './errors.js';
import { noSuchInstance } from './hints/not-found.js';
import { printText } from './output.js';
import { describeInstanceName, type InstanceName } from './parse.js';

/** Others will find it standing, and ask. */
export function checkReason({ reason, dryRun }: { reason?: string; dryRun?: true }): void {
  if (dryRun || (reason !== undefined && reason !== '')) return;
  throw new UsageError('a reason is missing', 'add one, such as --reason "new disk"');
}

/** When an override ends, milliseconds since 1970; 0: when it is lifted. */
export function endOf(span: number | 'forever' | undefined, now: number): number {
  return typeof span === 'number' ? now + span : 0;
}

/** Fails with near names when one was never heard of. */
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

/** Who left lately, and on whom an operator's word stands: they may come back. */
export async function rememberedIds(client: Client, service: string): Promise<string[]> {
  const [departures, overrides] = await Promise.all([
    client.admin.departures(service),
    client.admin.overrides({ service }),
  ]);
  return [...new Set([...departures, ...overrides].map(({ id }) => id))];
}

export interface Act {
  readonly names: readonly InstanceName[];
  /** As in "would be drained until 14:02:11" and "drained until 14:02:11". */
  readonly done: string;
  readonly dryRun: boolean;
  readonly impacts: readonly Impact[];
  /** Answers the revision. */
  readonly perform: (name: InstanceName) => Promise<number>;
}

/** A line for each name, then a line for each service. */
export async function carryOut({ names, done, dryRun, impacts, perform }: Act): Promise<void> {
  for (const name of names) {
    const what = dryRun ? `would be ${done}` : `${done}, revision ${await perform(name)}`;
    printText(`${describeInstanceName(name)} ${what}`);
  }
  for (const impact of impacts) printText(describeImpact(impact));
}

/**
 * Whom an act affects: of each service, how many instances that are UP remain, and how many look at it. The same words
 * before (`--dry-run`) and after.
 */
interface Impact {
  readonly service: string;
  /** Instances that are healthy now… */
  readonly up: number;
  /** …and once it is done. */
  readonly remaining: number;
  readonly subscribers: number;
}

/** Of taking `names` away from callers, a line for each service. */
export async function impactOf(client: Client, names: readonly InstanceName[]): Promise<Impact[]> {
  const services = [...new Set(names.map(({ service }) => service))];
  const impacts: Impact[] = [];
  // One after the other: an act on a whole branch may concern hundreds.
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

/** "web: 2 of 3 remain UP; 14 subscribers". */
export function describeImpact({ service, up, remaining, subscribers }: Impact): string {
  const left = up === 0 ? 'none was UP' : `${remaining} of ${up} remain UP`;
  return `${service}: ${left}; ${count(subscribers, 'subscriber')}`;
}

/** Callers of a service without anybody UP get NO_INSTANCE: an operator has to mean that. */
export function checkSomebodyRemains(impacts: readonly Impact[], act: string): void {
  const bare = impacts.find(({ up, remaining }) => up > 0 && remaining === 0);
  if (bare === undefined) return;
  const who = bare.up === 1 ? 'the only instance that is' : `all ${bare.up} instances that are`;
  const message = `this would ${act} ${who} UP: ${describeImpact(bare)}`;
  throw new Failure(message, 'start other instances first, or add --force');
}

/** The instances among paths of nodes. */
export function instancesAmong(paths: readonly string[]): InstanceName[] {
  return paths.flatMap((path) => {
    if (!path.startsWith(`${SERVICES_ROOT}/`)) return [];
    const [service, id, ...below] = path.slice(SERVICES_ROOT.length + 1).split('/');
    return service && id && below.length === 0 ? [{ service, id }] : [];
  });
}

export const REASON = 'shown by `rollcall events audit`';
