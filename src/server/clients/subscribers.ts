/**
 * Reports which clients watch services of the default namespace on this member, and whether they
 * are up to date. Scans every connection.
 */

import { ROOT } from '../../model/path.js';
import type { Caller, CallerCounts, CallerState, CallersPage } from '../../model/subscribers.js';
import type { State } from '../../state/state-machine.js';
import type { Service } from '../service.js';
import { serviceSeen, type WatchHub } from '../watches/watch-hub.js';
import type { ClientConnection } from './connection.js';

const SERVICES_SHOWN_MAX = 3;
/**
 * Maximum number of watches to scan per connection. Some clients watch 100,000 nodes and no
 * service.
 */
const WATCHES_LOOKED_AT_MAX = 1_000;

export function countCallers(connections: Iterable<ClientConnection>, nowMs: number): CallerCounts {
  const counts = { current: 0, behind: 0, stale: 0 };
  let behindMs = 0;
  for (const connection of connections) {
    if (connection.rollWatchCount === 0) continue;
    counts[stateOf(connection)]++;
    behindMs = Math.max(behindMs, behindMsOf(connection, nowMs));
  }
  return { ...counts, behindMs };
}

interface CallersPorts {
  readonly connections: Iterable<ClientConnection>;
  readonly watches: Pick<WatchHub, 'watchersOf'>;
  readonly state: State;
}

export function listCallers(
  { connections, watches, state }: CallersPorts,
  { service, limit }: Parameters<Service['callers']>[0],
  nowMs: number,
): CallersPage {
  const watchers = service === '' ? undefined : watches.watchersOf(service);
  const wanted = [...connections].filter(
    (one) => one.speaker.root === ROOT && (watchers?.has(one) ?? one.rollWatchCount > 0),
  );
  const behind = wanted
    .filter((one) => stateOf(one) === 'behind')
    .sort((a, b) => behindMsOf(b, nowMs) - behindMsOf(a, nowMs));
  const of = (wantedState: CallerState) => wanted.filter((one) => stateOf(one) === wantedState);
  const worst = [...of('stale'), ...behind, ...of('current')];
  const callers = worst.slice(0, limit).map((one) => describe(one, state, nowMs));
  return { counts: countCallers(wanted, nowMs), callers };
}

function stateOf({ isStale, behindSinceMs }: ClientConnection): CallerState {
  if (isStale) return 'stale';
  return behindSinceMs === undefined ? 'current' : 'behind';
}

function behindMsOf({ behindSinceMs = Number.POSITIVE_INFINITY }: ClientConnection, nowMs: number) {
  return Math.max(0, nowMs - behindSinceMs);
}

function servicesOf({ watches }: ClientConnection): ReadonlySet<string> {
  const services = new Set<string>();
  let looked = 0;
  for (const { channel } of watches.values()) {
    const service = serviceSeen(channel);
    if (service !== undefined) services.add(service);
    if (++looked >= WATCHES_LOOKED_AT_MAX) break;
  }
  return services;
}

function describe(connection: ClientConnection, { tree }: State, nowMs: number): Caller {
  const { identities, session } = connection.speaker;
  return {
    identities,
    session,
    label: tree.sessionInfo(session)?.label ?? '',
    state: stateOf(connection),
    behindMs: behindMsOf(connection, nowMs),
    services: [...servicesOf(connection)].slice(0, SERVICES_SHOWN_MAX),
    watches: connection.rollWatchCount,
  };
}
