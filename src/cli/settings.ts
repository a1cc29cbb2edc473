/**
 * Reads and updates the settings of a service, including its traffic split. Updates use
 * compare-and-set, because other clients may change the settings concurrently.
 */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { route } from '../catalog/routing.js';
import { settingsOf } from '../catalog/service-view.js';
import { fieldsOf, isOfNew, type Side, sideOf, splitOf } from '../catalog/split.js';
import type {
  Client,
  Instance,
  RememberedSuspect,
  ServiceDetails,
  ServiceSettingsView,
} from '../client/index.js';
import { ROLLOUT, SPLIT } from '../codec/balancing-fields.js';
import { servicePath } from '../codec/instance.js';
import { count } from '../format/units.js';
import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { isRollcallError } from '../model/errors.js';
import { isHealthy } from '../model/instance.js';
import type { Split } from '../model/split.js';
import { Failure } from './errors.js';
import { noSuchService } from './hints/not-found.js';

export type Settings = Pick<ServiceSettingsView, 'policy' | 'minimumHealthy' | 'fields'>;

/**
 * Reads a service's settings from a single member. `admin.service` would query all members to count
 * subscribers, and wait a second for one that hangs.
 */
export async function readSettings(client: Client, service: string): Promise<ServiceSettingsView> {
  return settingsOf(await client.get(servicePath(service)));
}

/** Reads a service's settings, and fails the command if the service does not exist. */
export async function requireSettings(
  client: Client,
  service: string,
): Promise<ServiceSettingsView> {
  const node = await client.get(servicePath(service));
  if (node === undefined) throw await noSuchService(client, service);
  return settingsOf(node);
}

interface Change {
  /**
   * Computes the new settings. It is called again after a conflicting write. An error that it
   * throws fails the command.
   */
  readonly change: (settings: Settings) => Settings;
  readonly reason?: string | undefined;
  /** If set, the update applies only when the settings are at this version. */
  readonly version?: number | undefined;
}

/**
 * Maximum number of compare-and-set attempts when other clients change the settings concurrently.
 */
const ATTEMPTS_MAX = 10;

/**
 * Updates a service's settings with a read-modify-write loop that retries on version conflicts.
 * Skips the write if nothing changes.
 */
export async function changeSettings(
  client: Client,
  { service, settings }: Pick<ServiceDetails, 'service' | 'settings'>,
  { change, reason, version: wanted }: Change,
): Promise<{ readonly before: ServiceSettingsView; readonly after: ServiceSettingsView }> {
  let before = settings;
  for (let attempt = 1; ; attempt++) {
    const changed = plain(change(before));
    const version = wanted ?? before.version;
    const isSame = isDeepStrictEqual(plain(before), changed);
    if (isSame && version === before.version) return { before, after: before };
    try {
      const after = await client.admin.setService(service, changed, { version, reason });
      return { before, after };
    } catch (error) {
      const isTheirs = wanted !== undefined || attempt === ATTEMPTS_MAX;
      if (!isRollcallError(error, 'BAD_VERSION') || isTheirs) throw error;
      before = await readSettings(client, service);
    }
  }
}

function plain({ policy, minimumHealthy, fields }: Settings): Settings {
  return { policy, minimumHealthy, fields: { ...fields } };
}

export interface Served {
  readonly service: string;
  readonly settings: ServiceSettingsView;
  readonly instances: readonly Instance[];
  /** The instances that timed out, whether or not they are also listed in `instances`. */
  readonly suspects: readonly RememberedSuspect[];
}

export async function readServed(client: Client, service: string): Promise<Served> {
  const [settings, { instances }, suspects] = await Promise.all([
    requireSettings(client, service),
    client.instances(service),
    client.admin.suspects(service),
  ]);
  return { service, settings, instances, suspects };
}

/**
 * Computes the new split from the current one, or returns undefined to remove the split. Throws an
 * `Exit` with the reason if the change is not possible.
 */
export type Next = (served: Served, before: Split | undefined) => Split | undefined;

export function settingsWith(served: Served, settings: Settings, next: Next): Settings {
  const split = next(served, splitOf(settings));
  const fields: Record<string, string> = { ...settings.fields };
  // Drop the rollout fields too, because the progress of a rollout does not apply to a different
  // split.
  for (const name of [...SPLIT, ...ROLLOUT]) delete fields[name];
  const { policy, minimumHealthy } = settings;
  return { policy, minimumHealthy, fields: { ...fields, ...(split && fieldsOf(split)) } };
}

export async function changeSplit(
  client: Client,
  served: Served,
  { next, reason }: { readonly next: Next; readonly reason?: string | undefined },
): Promise<ServiceSettingsView> {
  const change = (settings: Settings): Settings => settingsWith(served, settings, next);
  return (await changeSettings(client, served, { change, reason })).after;
}

/**
 * Returns an update that gives the version `TAG=VALUE` the given weight. The same version keeps its
 * seed, so its users stay on it as the weight changes. A new version gets a new seed, so that
 * different users receive it first.
 */
export function shareOf(wanted: string, weight: number): Next {
  const at = wanted.indexOf('=');
  const version = { tag: wanted.slice(0, at), value: wanted.slice(at + 1) };
  return (served, before) => {
    if (before?.tag === version.tag && before.value === version.value) return { ...before, weight };
    const split = { ...version, weight, seed: newSeed() };
    // Weight 0 is allowed without instances: operators set it before the first instance registers,
    // which would otherwise get traffic immediately. A version that has only suspects needs a
    // confirmation instead (`describeSuspectRisk`).
    if (weight > 0 && onlySuspects(served, split, 'new') === 0) checkServed(served, split);
    if (before !== undefined) checkSettled(served, before, split);
    return split;
  };
}

export const newSeed = (): string => randomUUID().slice(0, 8);

const NAMED_MAX = 5;

/** Throws unless the new version of the split has a healthy instance to serve its users. */
export function checkServed({ service, instances }: Served, split: Split): void {
  const its = instances.filter((each) => isOfNew(each, split));
  if (its.some(isHealthy)) return;
  const wanted = nameOf(split);
  const see = `see \`rollcall instances ${service} -o wide\``;
  if (its.length > 0)
    throw new Failure(`no instance of ${service} with the tag ${wanted} is UP`, see);
  const message = `no instance of ${service} has the tag ${wanted}`;
  const tags = instances.flatMap((each) => Object.entries(each.tags));
  const names = [...new Set(tags.map(([tag, value]) => `${tag}=${value}`))];
  const others = names.filter((name) => name.startsWith(`${split.tag}=`));
  if (others.length === 0) {
    const near = nearNames(wanted, names);
    throw new Failure(`${message}${describeNear(near)}`, see);
  }
  // The tag most likely names the next version, which is not running yet, so do not suggest the
  // current version as a correction.
  const named = others.slice(0, NAMED_MAX).join(', ') + (others.length > NAMED_MAX ? ', …' : '');
  const first = `run \`rollcall split ${service} ${wanted} --weight 0\` so that the version gets no traffic yet, then start an instance of it`;
  throw new Failure(`${message}; its instances have ${named}`, first);
}

/**
 * Returns the number of suspects that could be served on one side of the split, or 0 if that side
 * has a healthy instance.
 */
function onlySuspects({ instances, suspects }: Served, split: Split, side: Side): number {
  const all = [...instances, ...suspects.map(({ instance }) => instance)];
  const own = all.filter((instance) => sideOf(instance, split) === side);
  if (own.some(isHealthy)) return 0;
  return new Set(route(own).endpoints.map(({ id }) => id)).size;
}

/** Describes the risk if `after` raises the share of a side that has only suspects. */
export function suspectRisk(
  served: Served,
  before: Split | undefined,
  after: Split | undefined,
): string | undefined {
  if (after === undefined) return undefined;
  const isSame = before !== undefined && nameOf(before) === nameOf(after);
  for (const side of ['old', 'new'] as const) {
    // A new split moves traffic to a side only if the other side has been receiving some.
    const isMoved = isSame
      ? percentOf(after, side) > percentOf(before, side)
      : percentOf(after, side) > 0 &&
        route(served.instances, before).endpoints.some((each) => sideOf(each, after) !== side);
    const suspects = isMoved ? onlySuspects(served, after, side) : 0;
    if (suspects === 0) continue;
    const which = `${side === 'new' ? 'with' : 'without'} ${nameOf(after)}`;
    const only = `only ${count(suspects, 'suspect')}, which may be dead`;
    return `${served.service} has no healthy instance ${which}: ${only}`;
  }
  return undefined;
}

function percentOf({ weight }: Split, side: Side): number {
  return side === 'new' ? weight : 100 - weight;
}

export function end(served: Served, split?: Split): undefined {
  if (split === undefined)
    throw new Failure(`${served.service} has no split`, 'there is no split to end');
  checkSettled(served, split);
}

/**
 * Throws if ending the split would send traffic to instances that it currently keeps idle. `next`
 * is the split that replaces it, if any; the instances of that split's new version are exempt.
 */
function checkSettled({ service, instances }: Served, split: Split, next?: Split): void {
  const { sides, idle } = route(instances, split);
  const [name, { weight }] = [nameOf(split), split];
  if (sides !== undefined) {
    const message = `${service} is still split: ${weight} % of its users are on ${name}`;
    const finish = `finish that split first: \`rollcall split ${service} ${name} --weight 100\`, or \`--weight 0\``;
    throw new Failure(message, finish);
  }
  const unused = route(instances).endpoints.filter(
    (each) =>
      isHealthy(each) &&
      sideOf(each, split) === idle &&
      (next === undefined || !isOfNew(each, next)),
  );
  if (unused.length === 0) return;
  const who = `${count(unused.length, 'server')} ${weight === 0 ? 'with' : 'without'} ${name}`;
  const message = `${who} would receive traffic again: ${unused.map(({ id }) => id).join(', ')}`;
  // An operator who requests the next version may not know about the previous split, so describe
  // it.
  const why = `${weight === 0 ? 'no users are on' : 'all users are on'} ${name}`;
  const said = next === undefined ? message : `cannot split traffic to ${nameOf(next)} yet: ${why}, and ${message}`;
  throw new Failure(said, `stop ${unused.length === 1 ? 'it' : 'them'} first`);
}

export const nameOf = ({ tag, value }: Split): string => `${tag}=${value}`;
