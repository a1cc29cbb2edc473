/**
 * Shared logic of `drain`, `undrain` and `deregister`: resolving the named instances, and reporting
 * the action and its impact, either as a `--dry-run` preview or afterwards.
 *
 * Invariant: nothing is changed until every name has been resolved.
 */

import type { Client, DrainImpact, OverrideView, ServiceDetails } from '../client/index.js';
import { describeRemedy } from '../common/catalog/capacity-guard.js';
import { SERVICES_ROOT } from '../common/codec/instance.js';
import { describeActor } from '../common/format/actors.js';
import { count, describeDuration } from '../common/format/units.js';
import { sleep } from '../common/lib/time/timeout.js';
import { LOCAL_ONLY } from '../common/model/regions.js';
import { getCommandDeps } from './command-deps.js';
import { Failure, rethrowWithHint, UsageError } from './errors.js';
import { instanceNotFoundError } from './hints/not-found.js';
import { describeInstanceName, type InstanceName } from './option-parsers.js';
import { note, printText } from './output.js';

/**
 * Requires a `--reason` except in a dry run, because other operators will see the drain or block
 * and need to know why it exists.
 */
export function checkReason({ reason, dryRun }: { reason?: string; dryRun?: true }): void {
  if (dryRun || (reason !== undefined && reason !== '')) return;
  throw new UsageError('--reason is required', 'add one, such as --reason "new disk"');
}

/**
 * Returns when a drain or block of an instance expires, in Unix milliseconds, or 0 if it lasts
 * until it is removed.
 */
export function getOverrideExpiry(duration: number | 'forever' | undefined, now: number): number {
  return typeof duration === 'number' ? now + duration : 0;
}

/**
 * Throws a "not found" error with similar names if any of the instances is unknown: not registered,
 * not recently deregistered, and not drained or blocked.
 */
export async function checkInstancesKnown(
  client: Client,
  names: readonly InstanceName[],
): Promise<void> {
  for (const name of names) {
    if (await isRegistered(client, name)) continue;
    const knownIds = await listRememberedIds(client, name.service);
    if (!knownIds.includes(name.id)) throw await instanceNotFoundError(client, name, knownIds);
  }
}

export async function isRegistered(
  client: Client,
  { service, id }: InstanceName,
): Promise<boolean> {
  const { instances } = await client.instances(service, LOCAL_ONLY);
  return instances.some((instance) => instance.id === id);
}

/**
 * Returns the IDs of instances that departed recently or have an operator override. These instances
 * may register again.
 */
async function listRememberedIds(client: Client, service: string): Promise<string[]> {
  const [departures, overrides] = await Promise.all([
    client.admin.departures(service),
    client.admin.overrides({ service }),
  ]);
  return [...new Set([...departures, ...overrides].map(({ id }) => id))];
}

export interface InstanceAction {
  readonly names: readonly InstanceName[];
  /**
   * The result in the past tense, such as "drained until 14:02:11". A dry run prefixes it with
   * "would be".
   */
  readonly resultText: string;
  readonly dryRun: boolean;
  readonly impacts: readonly Impact[];
  /** Performs the action on one instance and returns the revision of the write. */
  readonly perform: (name: InstanceName) => Promise<number>;
}

/**
 * Performs an action, unless it is a dry run. Prints one line per instance, then the impact on each
 * service.
 */
export async function runInstanceAction(
  client: Client,
  { names, resultText, dryRun, impacts, perform }: InstanceAction,
): Promise<void> {
  for (const name of names) {
    const outcome = dryRun
      ? `would be ${resultText}`
      : `${resultText}, revision ${await perform(name)}`;
    printText(`${describeInstanceName(name)} ${outcome}`);
  }
  await printImpacts(client, impacts, dryRun);
}

/**
 * The impact of an operator action on one service: how many UP instances remain, and how many
 * clients subscribe to it. It is reported in the same form for `--dry-run` and for the real action.
 */
type Impact = DrainImpact & Pick<ServiceDetails, 'subscribers' | 'drainWaitMs' | 'drainWaitCause'>;

/**
 * Computes, for each affected service, the impact of taking the named instances out of rotation.
 */
export async function computeImpact(
  client: Client,
  names: readonly InstanceName[],
): Promise<Impact[]> {
  const impacts: DrainImpact[] = [];
  // Query the services sequentially, because an action on a whole subtree may affect hundreds of
  // them.
  for (const [service, instances] of Map.groupBy(names, (name) => name.service)) {
    const ids = instances.map(({ id }) => id);
    impacts.push(...(await client.admin.previewDrain({ service, ids })).impacts);
  }
  return addSubscribers(client, impacts);
}

export async function addSubscribers(
  client: Client,
  drainImpacts: readonly DrainImpact[],
): Promise<Impact[]> {
  const impacts: Impact[] = [];
  for (const impact of drainImpacts) {
    const { subscribers, drainWaitMs, drainWaitCause } = await client.admin.service(impact.service);
    impacts.push({ ...impact, subscribers, drainWaitMs, drainWaitCause });
  }
  return impacts;
}

/**
 * Prints the impacts that were computed before an action. After a real action, it counts the
 * remaining instances again, because another operator may have drained some meanwhile.
 */
export async function printImpacts(
  client: Client,
  impacts: readonly Impact[],
  dryRun: boolean,
): Promise<void> {
  for (const impact of impacts) {
    const { service } = impact;
    const current = dryRun ? undefined : await client.admin.previewDrain({ service, ids: [] });
    // A deregistered instance may already be back.
    const remaining = Math.min(impact.remaining, current?.impacts[0]?.up ?? impact.remaining);
    const { withoutTraffic } = current?.impacts[0] ?? impact;
    printText(
      describeImpact({ ...impact, remaining, withoutTraffic: Math.min(withoutTraffic, remaining) }),
    );
  }
}

/** Waits for the time that the cluster needs to notify all callers of a drain. */
export async function waitUntilNotified(waitMs: number): Promise<void> {
  if (waitMs === 0) return;
  note(`waiting ${describeDuration(waitMs)} until all callers are notified`);
  await sleep(getCommandDeps().time, waitMs);
}

/** Formats an impact, for example "web: 2 of 3 remain UP; 14 subscribers". */
export function describeImpact(impact: Impact): string {
  const { service, up, remaining, withoutTraffic, subscribers } = impact;
  const trafficText = withoutTraffic > 0 ? `, ${withoutTraffic} of them without traffic` : '';
  const remainingText = up === 0 ? 'none was UP' : `${remaining} of ${up} remain UP${trafficText}`;
  const waitText = impact.drainWaitCause ? `; drain wait ${describeDrainWait(impact)}` : '';
  return `${service}: ${remainingText}; ${count(subscribers, 'subscriber')}${waitText}`;
}

/** Formats a drain wait, for example "8s, set by DNS client at 10.0.0.5". */
export function describeDrainWait({
  drainWaitMs,
  drainWaitCause,
}: Pick<ServiceDetails, 'drainWaitMs' | 'drainWaitCause'>): string {
  return `${describeDuration(drainWaitMs)}${drainWaitCause ? `, set by ${drainWaitCause}` : ''}`;
}

/**
 * Throws if the cluster would reject the drain as a whole, so that none of several instances is
 * drained. The cluster checks each write again.
 */
export function checkForce(
  impacts: readonly DrainImpact[],
  { force }: { readonly force?: true },
): void {
  const warnings = impacts.flatMap(({ warning }) => (warning === '' ? [] : warning));
  if (force || warnings.length === 0) return;
  throw new Failure(warnings.join('; '), `${describeRemedy(warnings)}, or add --force`);
}

export const explainCapacityRejection = rethrowWithHint({
  code: 'CONFIRMATION_REQUIRED',
  hint: 'see `rollcall instances SERVICE`, or add --force',
});

/** Formats who set a drain or block and why, for example `ann: "new disk"`. */
export function describeAuthor({ actor, reason }: Pick<OverrideView, 'actor' | 'reason'>): string {
  return `${describeActor(actor) || 'an unknown user'}${reason === '' ? '' : `: "${reason}"`}`;
}

/** Returns the names of the instances whose nodes are among the given paths. */
export function toInstanceNames(paths: readonly string[]): InstanceName[] {
  return paths.flatMap((path) => {
    if (!path.startsWith(`${SERVICES_ROOT}/`)) return [];
    const [service, id, ...extraSegments] = path.slice(SERVICES_ROOT.length + 1).split('/');
    return service && id && extraSegments.length === 0 ? [{ service, id }] : [];
  });
}

export const REASON_HELP = 'shown by `rollcall events audit`';
