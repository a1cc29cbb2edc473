/**
 * Detects that another service has taken the address and port of a dead instance, whose probe would
 * pass again. One process may also serve several services, so the rule needs a history: the services
 * that were at the endpoint while the instance responded share its process. Any other that appears
 * after it has stopped responding is another process.
 */

import { decodeSpec, isInstancePath } from '../../codec/instance.js';
import { groupBy } from '../../lib/collections/group-by.js';
import type { TreeEvent } from '../../model/event.js';
import { type HealthCheck, hasNoResponse, isProbe } from '../../model/health-check.js';
import type { EndpointHistory } from '../../model/instance-extension.js';
import { comparePaths, lastPathSegment, parentPath } from '../../model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { needsEndpointHistory } from '../instance-extensions.js';
import { ENDPOINT_SERVICES_MAX } from '../limits.js';
import { isInstance } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { addressKey } from '../suspect-instances.js';
import { EndpointIndex } from './endpoint-index.js';

/** A new process can pass the probe this long before it registers its own service. */
const REGISTRATION_DELAY_MS = 60_000;
const UNTIL_RESPONSE = Number.MAX_SAFE_INTEGER;

const indexes = new WeakMap<TreeState, EndpointIndex>();

export function annotateReusedAddresses(context: ApplyContext): void {
  const { state } = context;
  if (!state.extensions.hasEndpointHistories && !indexes.has(state)) return;
  const index = indexes.get(state) ?? new EndpointIndex(state, isInstance);
  indexes.set(state, index);
  const events = context.events.filter(({ path }) => isInstancePath(path));
  const writes = events.filter(({ type }) => type !== 'healthChanged' && type !== 'overridden');
  for (const { path } of writes) index.update(path);
  // The earlier users of an endpoint come first, so that a new one does not share with the dead.
  for (const path of listNeighbors(writes, index)) evaluate(path, index, context);
  for (const { path } of events) evaluate(path, index, context);
}

/** Returns the instances that share an endpoint, other than a gateway, with a write to another service. */
function listNeighbors(writes: readonly TreeEvent[], index: EndpointIndex): string[] {
  const byEndpoint = groupBy(writes, (event) => index.getKey(event.path) ?? addressKey(event));
  const neighbors = [...byEndpoint].flatMap(([endpoint, events]) => {
    const users = index.getUsers(endpoint);
    if (users.size > ENDPOINT_SERVICES_MAX + 1) return [];
    return [...users].flatMap(([service, paths]) =>
      events.some(({ path }) => getService(path) !== service) ? [...paths] : [],
    );
  });
  return neighbors.sort(comparePaths);
}

function getService(path: string): string {
  return lastPathSegment(parentPath(path)!);
}

function evaluate(path: string, index: EndpointIndex, context: ApplyContext): void {
  const { nodes, extensions } = context.state;
  const extension = extensions.get(path);
  if (extension === undefined || !needsEndpointHistory(extension)) return;
  const node = nodes.get(path)!;
  const { endpointHistory: previous, ...others } = extension;
  const { checks } = extension.health;
  const endpoint = index.getKey(path);
  if (endpoint === undefined || checks.length === 0) {
    context.setExtension(node, others);
    return context.annotate(node, 'addressReused', undefined);
  }
  const spec = decodeSpec('', '', node.data)!;
  const registeredAt = toCount(spec.registeredAt);
  const isSame = previous?.endpoint === endpoint && previous.registeredAt === registeredAt;
  const initial = { hasPassed: false, uncertainUntil: 0, sharedWith: [], isReused: false };
  const history = advance(isSame ? previous : { endpoint, registeredAt, ...initial }, {
    checks,
    time: context.time,
    writeTime: node.stat.modifyTime,
    isRestored: spec.restored === true && extension.owner !== undefined,
    listServices: () => listOtherServices(path, index, context.state),
  });
  if (JSON.stringify(history) !== JSON.stringify(previous))
    context.setExtension(node, { ...extension, endpointHistory: history });
  // Only the instance's own process sends heartbeats, so another cannot make a TTL check pass.
  // Without them, a service that fails open would still serve the instance.
  const isOnlyProbed = checks.some(isProbe) && checks.every(({ kind }) => kind !== 'ttl');
  const isReused = history.isReused && (isOnlyProbed || checks.some(hasNoResponse));
  context.annotate(node, 'addressReused', isReused ? 'true' : undefined);
}

/** A client that writes the node directly can store any number. */
function toCount(value: number): number {
  return Math.min(Math.floor(value), Number.MAX_SAFE_INTEGER);
}

interface Observation {
  readonly checks: readonly HealthCheck[];
  readonly time: number;
  /** When the instance's data was last written. */
  readonly writeTime: number;
  /** True if the instance is from a backup, and has no session in which it would register again. */
  readonly isRestored: boolean;
  /** Returns the other services at the endpoint, in order. */
  listServices(): readonly string[];
}

function advance(history: EndpointHistory, observation: Observation): EndpointHistory {
  const { checks, time, writeTime, isRestored } = observation;
  // A gateway serves many services, and they come and go while it restarts.
  if (history.sharedWith.length >= ENDPOINT_SERVICES_MAX) return history;
  const hasPassed = history.hasPassed || checks.every(({ status }) => status !== 'critical');
  let { uncertainUntil, sharedWith, isReused } = history;
  const isUnresponsive = checks.some(hasNoResponse);
  if (isRestored || (hasPassed && isUnresponsive)) uncertainUntil = UNTIL_RESPONSE;
  else if (uncertainUntil === UNTIL_RESPONSE) uncertainUntil = time + REGISTRATION_DELAY_MS;
  // A process may register all its services before it listens, but not for long.
  const hasFailedToStart = isUnresponsive && time >= writeTime + REGISTRATION_DELAY_MS;
  const services = observation.listServices();
  // The other process may outlive its registration. It has ended once connections are refused.
  const mayStillListen = isReused && !checks.some(({ connectFailed }) => connectFailed);
  if (isReused || time < uncertainUntil || hasFailedToStart)
    isReused = services.some((name) => !sharedWith.includes(name)) || mayStillListen;
  else sharedWith = addShared(sharedWith, services);
  return { ...history, hasPassed, uncertainUntil, sharedWith, isReused };
}

/** Keeps the most recent services. The list is full only if all of them were there at once. */
function addShared(sharedWith: readonly string[], services: readonly string[]): readonly string[] {
  const capacity = ENDPOINT_SERVICES_MAX - (services.length < ENDPOINT_SERVICES_MAX ? 1 : 0);
  return [...sharedWith.filter((name) => !services.includes(name)), ...services].slice(-capacity);
}

/** An instance that has itself lost the endpoint does not count. */
function listOtherServices(path: string, index: EndpointIndex, state: TreeState): string[] {
  const service = getService(path);
  const hasEndpoint = (paths: Iterable<string>) => {
    for (const other of paths)
      if (!state.extensions.get(other)?.endpointHistory?.isReused) return true;
    return false;
  };
  return [...index.getUsers(index.getKey(path)!)]
    .filter(([name, paths]) => name !== service && hasEndpoint(paths))
    .map(([name]) => name)
    .sort();
}
