/**
 * Detects that another service has taken the address and port of a dead instance, whose probe would
 * pass again. One process may also serve several services, so the rule needs a history: the services
 * that were at the endpoint while the instance responded share its process. Any other that appears
 * after it has stopped responding is another process.
 */
import { decodeSpec, isInstancePath } from '../../codec/instance.js';
import type { TreeEvent } from '../../model/event.js';
import { type HealthCheck, hasNoResponse, isProbe } from '../../model/health-check.js';
import type { EndpointHistory } from '../../model/instance-extension.js';
import { comparePaths, lastPathSegment, parentPath } from '../../model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { needsEndpointHistory } from '../instance-extensions.js';
import { ENDPOINT_SERVICES_MAX } from '../limits.js';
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
  const index = indexes.get(state) ?? new EndpointIndex(state);
  indexes.set(state, index);
  const events = context.events.filter(({ path }) => isInstancePath(path));
  const writes = events.filter(({ type }) => type !== 'healthChanged' && type !== 'overridden');
  for (const { path } of writes) index.update(path);
  // The earlier users of an endpoint come first, so that a new one does not share with the dead.
  for (const event of writes)
    for (const other of listNeighbors(event, index)) evaluate(other, index, context);
  for (const { path } of events) evaluate(path, index, context);
}

/** Returns the instances of other services at the same endpoint, unless it is a gateway. */
function listNeighbors(event: TreeEvent, index: EndpointIndex): string[] {
  const { path } = event;
  const users = index.getUsers(index.getKey(path) ?? addressKey(event));
  if (users.size > ENDPOINT_SERVICES_MAX + 1) return [];
  const service = lastPathSegment(parentPath(path)!);
  return [...users]
    .flatMap(([name, paths]) => (name === service ? [] : [...paths]))
    .sort(comparePaths);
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
  const registeredAt = toCount(decodeSpec('', '', node.data)!.registeredAt);
  const isSame = previous?.endpoint === endpoint && previous.registeredAt === registeredAt;
  const initial = { hasPassed: false, uncertainUntil: 0, sharedWith: [], isReused: false };
  const history = advance(isSame ? previous : { endpoint, registeredAt, ...initial }, {
    checks,
    time: context.time,
    listServices: () => listOtherServices(path, index, context.state),
  });
  if (JSON.stringify(history) !== JSON.stringify(previous))
    context.setExtension(node, { ...extension, endpointHistory: history });
  // Only the instance's own process sends heartbeats, so another cannot make a TTL check pass.
  const isReused =
    history.isReused && checks.some(isProbe) && checks.every((c) => c.kind !== 'ttl');
  context.annotate(node, 'addressReused', isReused ? 'true' : undefined);
}

/** A client that writes the node directly can store any number. */
function toCount(value: number): number {
  return Math.min(Math.floor(value), Number.MAX_SAFE_INTEGER);
}

interface Observation {
  readonly checks: readonly HealthCheck[];
  readonly time: number;
  /** Returns the other services at the endpoint, in order. */
  listServices(): readonly string[];
}

function advance(history: EndpointHistory, observation: Observation): EndpointHistory {
  const { checks, time } = observation;
  // A gateway serves many services, and they come and go while it restarts.
  if (history.sharedWith.length >= ENDPOINT_SERVICES_MAX) return history;
  const hasPassed = history.hasPassed || checks.every(({ status }) => status !== 'critical');
  let { uncertainUntil, sharedWith, isReused } = history;
  if (hasPassed && checks.some(hasNoResponse)) uncertainUntil = UNTIL_RESPONSE;
  else if (uncertainUntil === UNTIL_RESPONSE) uncertainUntil = time + REGISTRATION_DELAY_MS;
  const newServices = observation.listServices().filter((name) => !sharedWith.includes(name));
  // The other process may outlive its registration. It has ended once connections are refused.
  const mayStillListen = isReused && !checks.some(({ connectFailed }) => connectFailed);
  if (isReused || time < uncertainUntil) isReused = newServices.length > 0 || mayStillListen;
  else sharedWith = [...sharedWith, ...newServices].slice(0, ENDPOINT_SERVICES_MAX);
  return { ...history, hasPassed, uncertainUntil, sharedWith, isReused };
}

/** An instance that has itself lost the endpoint does not count. */
function listOtherServices(path: string, index: EndpointIndex, state: TreeState): string[] {
  const service = lastPathSegment(parentPath(path)!);
  const hasEndpoint = (other: string) => !state.extensions.get(other)?.endpointHistory?.isReused;
  return [...index.getUsers(index.getKey(path)!)]
    .filter(([name, paths]) => name !== service && [...paths].some(hasEndpoint))
    .map(([name]) => name)
    .sort();
}
