/**
 * The updates of a service for `rollcall render` and `rollcall watch --exec`. The instance list is
 * that of the SDK's `Discovery`, so they treat outages and restores as every other caller does.
 *
 * Invariant: a list is empty only if the log recorded the departure of its last instance, or a
 * linearizable read confirmed it. A lost connection or a lagging member never empties it.
 */

import { isDeepStrictEqual } from 'node:util';
import { Notifier } from '../../../client/core/observable.js';
import type { Client, InstanceList, InstanceSet } from '../../../client/index.js';
import type { InstanceChange } from '../../../common/catalog/instance-changes.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import { QUEUED_INSTANCES_MAX, QUEUED_UPDATES_MAX } from '../../limits.js';
import { note } from '../../output.js';

export type ServiceEvent =
  | InstanceChange
  /** The whole list. `resync` is set unless it is the first, since changes may have been missed. */
  | { readonly type: 'snapshot'; readonly resync: boolean }
  /** Only the version policy has changed: the split, or the approved version. */
  | { readonly type: 'split' };

export interface ServiceUpdate extends InstanceList {
  /** The events that led to this list. There is at least one. */
  readonly events: readonly ServiceEvent[];
  /** The service's version policy, or undefined if it has none. */
  readonly versions: VersionPolicy | undefined;
  /** When the update was received, in Unix milliseconds. */
  readonly time: number;
}

/** How long the list may be missing or stale before the user is notified. */
const NOTE_DELAY_MS = 3_000;
const OUTDATED_TEXT =
  'the instance list may be outdated, because no member confirms it: run `rollcall status` with the same endpoints and credentials';
const RESYNC: ServiceEvent = { type: 'snapshot', resync: true };

/**
 * Yields the instances and the traffic split of a service, and then every change to either. A
 * consumer that falls too far behind gets a resync snapshot instead of the changes that it missed.
 * Ends when `signal` aborts. Throws a RollcallError, such as DENIED, if the service cannot be read.
 */
export async function* watchService(
  client: Pick<Client, 'discover'>,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<ServiceUpdate, void, undefined> {
  await using discovery = client.discover(service, { signal, withChanges: true });
  const notifier = new Notifier();
  let queue: ServiceUpdate[] = [];
  let latest: ServiceUpdate | undefined;
  let error: InstanceSet['error'];
  let hasStartedEmpty = false;
  let isOutdated = false;
  const noteTimer = setTimeout(() => {
    if (latest === undefined)
      return note(`rollcall: ${service}: waiting for the cluster to confirm the instance list`);
    if (discovery.state !== 'STALE' || isOutdated) return;
    isOutdated = true;
    note(`rollcall: ${service}: ${OUTDATED_TEXT}`);
  }, NOTE_DELAY_MS);
  discovery.subscribe((instanceSet) => {
    // An expired token may be replaced in its file at any moment.
    if (latest === undefined || instanceSet.error?.code !== 'UNAUTHENTICATED')
      error ??= instanceSet.error;
    notifier.notify();
    if (latest !== undefined && instanceSet.state === 'STALE') noteTimer.refresh();
    else if (isOutdated && instanceSet.state !== 'CLOSED') {
      isOutdated = false;
      note(`rollcall: ${service}: the instance list is current again`);
    }
    if (latest === undefined) {
      // A member that starts without the instances has partial lists until it has caught up.
      hasStartedEmpty ||= instanceSet.instances.length === 0;
      if (hasStartedEmpty && instanceSet.state === 'STALE') return;
    }
    const versions = getVersionPolicy(discovery.settings?.release);
    const events = getEvents(latest, instanceSet, versions);
    const { instances, revision, clusterEpoch } = instanceSet;
    if (events.length === 0) {
      latest &&= { ...latest, instances };
      return;
    }
    latest = { instances, revision, clusterEpoch, events, versions, time: Date.now() };
    const isFull =
      queue.length >= QUEUED_UPDATES_MAX || queue.length * instances.length > QUEUED_INSTANCES_MAX;
    if (isFull) queue = [{ ...latest, events: [RESYNC] }];
    else queue.push(latest);
  });
  try {
    while (!signal.aborted) {
      if (queue.length > 0) yield queue.shift()!;
      else if (error !== undefined) throw error;
      // A closed view reports its failure only through `ready`.
      else if (discovery.state === 'CLOSED') await discovery.ready({ min: 0 });
      else await notifier.wait();
    }
  } finally {
    clearTimeout(noteTimer);
  }
}

/** Returns the events between two updates. There are none if only the freshness has changed. */
function getEvents(
  previous: ServiceUpdate | undefined,
  { instances, state, changes = [] }: InstanceSet,
  versions: VersionPolicy | undefined,
): readonly ServiceEvent[] {
  const isConfirmedEmpty = state === 'CONFIRMED_EMPTY';
  // A member that has just started has no instances either.
  if (previous === undefined)
    return instances.length > 0 || isConfirmedEmpty ? [{ type: 'snapshot', resync: false }] : [];
  if (changes.length > 0) return changes;
  // The read that confirms an empty list replaces it with another empty one.
  const isStillEmpty = isConfirmedEmpty && previous.instances.length === 0;
  if (instances !== previous.instances && !isStillEmpty) return [RESYNC];
  return isDeepStrictEqual(versions, previous.versions) ? [] : [{ type: 'split' }];
}
