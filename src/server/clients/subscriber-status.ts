/**
 * Reports which clients watch services of the default namespace on this member, and whether they
 * are up to date. Scans every connection.
 */

import { ROOT } from '../../model/path.js';
import type { Caller, CallerCounts, CallerState, CallersPage } from '../../model/subscribers.js';
import type { State } from '../../state/state-machine.js';
import type { Service } from '../member-api.js';
import { getWatchedService, type WatchHub } from '../watches/watch-dispatcher.js';
import type { ClientConnection } from './connection.js';

const LISTED_SERVICES_MAX = 3;
/**
 * Maximum number of watches to scan per connection. Some clients watch 100,000 nodes and no
 * service.
 */
const SCANNED_WATCHES_MAX = 1_000;

export function countSubscribers(
  connections: Iterable<ClientConnection>,
  nowMs: number,
): CallerCounts {
  const counts = { current: 0, behind: 0, stale: 0 };
  let behindMs = 0;
  for (const connection of connections) {
    if (connection.instanceWatchCount === 0) continue;
    counts[getSubscriberState(connection)]++;
    behindMs = Math.max(behindMs, getLagMs(connection, nowMs));
  }
  return { ...counts, behindMs };
}

interface SubscriberListDeps {
  readonly connections: Iterable<ClientConnection>;
  readonly watches: Pick<WatchHub, 'watchersOf'>;
  readonly state: State;
}

export function listSubscribers(
  { connections, watches, state }: SubscriberListDeps,
  { service, limit }: Parameters<Service['callers']>[0],
  nowMs: number,
): CallersPage {
  const watchers = service === '' ? undefined : watches.watchersOf(service);
  const matchingConnections = [...connections].filter(
    (connection) =>
      connection.binding.root === ROOT &&
      (watchers?.has(connection) ?? connection.instanceWatchCount > 0),
  );
  const laggingConnections = matchingConnections
    .filter((connection) => getSubscriberState(connection) === 'behind')
    .sort((a, b) => getLagMs(b, nowMs) - getLagMs(a, nowMs));
  const withState = (callerState: CallerState) =>
    matchingConnections.filter((connection) => getSubscriberState(connection) === callerState);
  const worstFirst = [...withState('stale'), ...laggingConnections, ...withState('current')];
  const callers = worstFirst
    .slice(0, limit)
    .map((connection) => toSubscriberInfo(connection, state, nowMs));
  return { counts: countSubscribers(matchingConnections, nowMs), callers };
}

function getSubscriberState({ isStale, behindSinceMs }: ClientConnection): CallerState {
  if (isStale) return 'stale';
  return behindSinceMs === undefined ? 'current' : 'behind';
}

function getLagMs({ behindSinceMs = Number.POSITIVE_INFINITY }: ClientConnection, nowMs: number) {
  return Math.max(0, nowMs - behindSinceMs);
}

function listWatchedServices({ watches }: ClientConnection): ReadonlySet<string> {
  const services = new Set<string>();
  let scannedCount = 0;
  for (const { channel } of watches.values()) {
    const service = getWatchedService(channel);
    if (service !== undefined) services.add(service);
    if (++scannedCount >= SCANNED_WATCHES_MAX) break;
  }
  return services;
}

function toSubscriberInfo(connection: ClientConnection, { tree }: State, nowMs: number): Caller {
  const { identities, session } = connection.binding;
  return {
    identities,
    session,
    label: tree.sessionInfo(session)?.label ?? '',
    state: getSubscriberState(connection),
    behindMs: getLagMs(connection, nowMs),
    services: [...listWatchedServices(connection)].slice(0, LISTED_SERVICES_MAX),
    watches: connection.instanceWatchCount,
  };
}
