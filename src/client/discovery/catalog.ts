/**
 * Client-side catalog operations: registration requests, paginated listing of services and
 * instances, and the instance event stream.
 */

import type { RollChange } from '../../catalog/changes.js';
import { RollView } from '../../catalog/service-view.js';
import { servicePath } from '../../codec/instance.js';
import type * as wire from '../../gen/index.js';
import type { OperationResponse } from '../../gen/index.js';
import type { Time } from '../../lib/environment.js';
import type { Instance, InstanceSpec } from '../../model/instance.js';
import { filterMessage, instanceFrom, stateNumber } from '../../rpc/convert.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { plainOf } from '../../rpc/schema.js';
import type { Connection } from '../core/connection.js';
import { sharedLimit } from '../core/deadline.js';
import { reader } from '../core/observable.js';
import {
  answered,
  lengthOf,
  type OperationPlan,
  plan,
  type ReadTerms,
  readTerms,
} from '../core/operation.js';
import { checkFilter, checkOptions, checkState } from '../core/validate.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';

export interface Registered {
  readonly instance: Instance;
  readonly revision: number;
}

export function planRegister(
  spec: InstanceSpec,
  claim: { readonly takeover: boolean; readonly static: boolean },
): OperationPlan<Registered> {
  const body = { register: { ...registerMessage(spec), ...claim } };
  return plan({ body, isWrite: true, bytes: bytesOf(spec), read: readRegister });
}

/**
 * Plans an instance update. The result's `drainWaitMs` is how long clients need to be notified that
 * the instance is draining, or 0 if it is not draining.
 */
export function planUpdate(spec: InstanceSpec, incarnation: number) {
  const body = { updateInstance: { instance: registerMessage(spec), incarnation } };
  const read = (response: OperationResponse) => {
    return { revision: readDone(response), drainWaitMs: response.set?.drainWaitMs ?? 0 };
  };
  return plan({ body, isWrite: true, bytes: bytesOf(spec), read });
}

export interface Deregister {
  readonly service: string;
  readonly id: string;
  /** Deregister only this incarnation. 0 matches any incarnation. */
  readonly incarnation: number;
  /**
   * Whether to send the request in the session. Outside a session it can remove instances that
   * other clients registered.
   */
  readonly inSession: boolean;
  /** If set, the request is recorded in the audit log as an action of this operator. */
  readonly actor?: string;
  readonly reason?: string;
}

export function planDeregister(wanted: Deregister): OperationPlan<api.DeleteResult> {
  const { service, id, incarnation, inSession, actor = '', reason = '' } = wanted;
  const body = { deregister: { service, id, incarnation, actor, reason } };
  const read = (response: OperationResponse) => ({ revision: readDone(response) });
  const bytes = lengthOf(service) + lengthOf(id);
  return plan({ body, isWrite: inSession, isAct: !inSession, bytes, read });
}

export function registerMessage(spec: InstanceSpec): Outgoing<wire.RegisterRequest> {
  checkState(spec.state);
  return { ...spec, state: stateNumber(spec.state) };
}

function bytesOf(spec: InstanceSpec): number {
  return JSON.stringify(spec).length;
}

function readRegister(response: OperationResponse): Registered {
  const { instance, revision } = answered(response, response.register);
  return { instance: instanceFrom(answered(response, instance)), revision };
}

function readDone(response: OperationResponse): number {
  const { done, set, register, delete: deleted } = response;
  return answered(response, done ?? set?.revision ?? register?.revision ?? deleted?.revision);
}

export interface ReadHost {
  readonly connection: Connection;
  readonly time: Time;
  /** Default timeout for calls that do not set their own. */
  readonly timeoutMs: number;
}

export async function readServices(
  host: ReadHost,
  options: api.CallOptions,
): Promise<readonly api.ServiceSummary[]> {
  checkOptions('services', options);
  const read = (response: OperationResponse) => answered(response, response.services);
  const pages = await readPages(host, options, (after, terms) => {
    const services = { ...terms, limit: 0, after };
    return plan({ body: { services }, isWrite: false, bytes: after.length, read });
  });
  return pages.flatMap((page) => plainOf(page).services as api.ServiceSummary[]);
}

export async function readInstances(
  host: ReadHost,
  service: string,
  options: api.InstancesOptions,
): Promise<api.InstanceList> {
  checkOptions('instances', options);
  checkFilter(options.filter);
  const filter = filterMessage(options.filter);
  const read = (response: OperationResponse) => answered(response, response.instances);
  const pages = await readPages(host, options, (after, terms) => {
    const instances = { service, ...terms, filter, limit: 0, after, appliesSplits: true };
    return plan({ body: { instances }, isWrite: false, bytes: lengthOf(service) + 64, read });
  });
  const { revision } = pages.at(-1)!;
  const instances = pages.flatMap((page) => page.instances.map(instanceFrom));
  return { instances, revision, clusterEpoch: host.connection.seen.history };
}

/**
 * Reads all pages of a list under one deadline. If the cluster epoch changes in between, it starts
 * over. Pages are read at different revisions, so they can reflect concurrent changes.
 */
async function readPages<Page extends { readonly nextAfter: string }>(
  { connection, time, ...host }: ReadHost,
  options: api.CallOptions,
  planFrom: (after: string, terms: ReadTerms) => OperationPlan<Page>,
): Promise<Page[]> {
  const { seen } = connection;
  const { timeoutMs = host.timeoutMs } = options;
  const { takeMs } = sharedLimit(timeoutMs, () => time.nowMs());
  for (;;) {
    const { history } = seen;
    const pages: Page[] = [];
    do {
      const plan = planFrom(pages.at(-1)?.nextAfter ?? '', readTerms(options, seen));
      pages.push(await connection.call(plan, { ...options, timeoutMs: takeMs() }));
    } while (pages.at(-1)!.nextAfter !== '');
    if (history === '' || history === seen.history) return pages;
  }
}

/**
 * Streams the instance events of a service. As with any watch the buffer is bounded: a slow
 * consumer gets the differences as resync events and then continues.
 */
export function followRoll(
  host: { readonly time: Time; watch(path: string, signal: AbortSignal): TreeWatch },
  service: string,
  { filter, signal }: api.WatchInstancesOptions,
): AsyncIterable<api.InstanceEvent> {
  return reader(async function* (over) {
    const view = new RollView(filter);
    for await (const event of host.watch(servicePath(service), over)) {
      yield* rollEvents(view, event, host.time.wallMs());
    }
  }, signal);
}

/**
 * Converts a watch event to instance events. After a gap, emits the differences and then the full
 * list, all flagged as a resync.
 */
export function rollEvents(
  view: RollView,
  event: api.WatchEvent,
  time: number,
): api.InstanceEvent[] {
  switch (event.type) {
    case 'snapshot': {
      const { revision, resync, clusterEpoch } = event;
      const differences = view.replace(event);
      const terms = { time, resync, more: true };
      const shown = resync ? differences.map((change) => ({ ...change, ...terms })) : [];
      const { instances } = view;
      return [...shown, { type: 'snapshot', time, revision, instances, resync, clusterEpoch }];
    }
    case 'change':
      return withMore(view.apply(event.changes, event.revision), time);
    case 'stale':
      return [{ type: 'stale', time, revision: view.revision, ageMs: event.ageMs }];
    default:
      view.confirm(event.revision);
      return [{ type: 'live', time, revision: event.revision }];
  }
}

/** Converts the changes of one revision to events, setting `more` on all but the last. */
function withMore(changes: readonly RollChange[], time: number): api.InstanceEvent[] {
  return changes.map((change, i) => {
    const event = { ...change, time, resync: false };
    return i === changes.length - 1 ? event : { ...event, more: true };
  });
}
