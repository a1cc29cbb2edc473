/**
 * Client-side catalog operations: registration requests, paginated listing of services and
 * instances, and the instance event stream.
 */

import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import { toPreselectedFilter } from '../../common/catalog/region-view.js';
import { ServiceView } from '../../common/catalog/service-view.js';
import { servicePath } from '../../common/codec/instance.js';
import type * as wire from '../../common/gen/index.js';
import type { OperationResponse } from '../../common/gen/index.js';
import { Consistency } from '../../common/gen/index.js';
import type { Time } from '../../common/lib/environment.js';
import type { AgentReport } from '../../common/model/agent-problems.js';
import type { CheckReport } from '../../common/model/health-check.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import {
  fromInstanceMessage,
  fromInstanceMetadata,
  toFilterMessage,
  toStateEnum,
} from '../../common/rpc/proto-conversions.js';
import { toPlainMessage } from '../../common/rpc/protobuf-schema.js';
import type { Connection } from '../core/connection.js';
import { createSharedDeadline } from '../core/deadline.js';
import { createAbortableIterator } from '../core/observable.js';
import type { OperationPlan } from '../core/operation.js';
import {
  planRead,
  planSessionlessWrite,
  planWrite,
  type ReadConsistency,
  toReadConsistency,
} from '../core/requests.js';
import { expectResult, readAllPages, toTreeNode } from '../core/responses.js';
import { checkFilter, checkOptions, checkState } from '../core/validate-arguments.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';

export const LINEARIZABLE: ReadConsistency = {
  consistency: Consistency.LINEARIZABLE,
  minRevision: 0,
};

export interface RegisterResult {
  readonly instance: Instance;
  readonly revision: number;
}

type RegisterParams = Pick<
  Outgoing<wire.RegisterRequest>,
  'takeover' | 'ifFree' | 'unlessLive' | 'static' | 'protocolData'
>;

interface InstanceHealthParams {
  readonly checks?: readonly CheckReport[];
  readonly maintenance?: string | undefined;
  readonly isHostMaintenance?: boolean | undefined;
}

export function planRegister(
  spec: InstanceSpec,
  params: RegisterParams & InstanceHealthParams,
): OperationPlan<RegisterResult> {
  const body = { register: { ...toRegisterRequest(spec), ...params } };
  return planWrite(body, parseRegisterResponse);
}

/**
 * Builds the request that replaces the fields, checks and maintenance mode of an instance. The
 * result's `drainWaitMs` is how long it takes to notify all clients that the instance is draining,
 * or 0 if it is not draining. A `revision` other than 0 must be that of the instance.
 */
export function planUpdate(
  spec: InstanceSpec,
  { checks, maintenance, isHostMaintenance }: InstanceHealthParams,
  incarnation: number,
  revision = 0,
) {
  const instance = { ...toRegisterRequest(spec), checks, maintenance, isHostMaintenance };
  const body = { updateInstance: { instance, incarnation, revision } };
  const parseResponse = (response: OperationResponse) => {
    return { revision: parseRevision(response), drainWaitMs: response.set?.drainWaitMs ?? 0 };
  };
  return planWrite(body, parseResponse);
}

/** Builds the request that reads an instance's node with its override, health and protocol data. */
export function planGetInstanceNode(path: string): OperationPlan<TreeNode | undefined> {
  const body = { get: { path, ...LINEARIZABLE, withProtocolData: true } };
  const parseResponse = (response: OperationResponse): TreeNode | undefined => {
    const result = expectResult(response, response.get);
    return result.node && { ...toTreeNode(result.node), ...fromInstanceMetadata(result) };
  };
  return planRead(body, parseResponse);
}

/** Builds the request for one page of the paths that a session owns. */
export function planGetSession(session: number, pageCursor: string) {
  const body = { getSession: { session, ...LINEARIZABLE, limit: 0, after: pageCursor } };
  const parseResponse = (response: OperationResponse) =>
    expectResult(response, response.getSession);
  return planRead(body, parseResponse);
}

export function planAnnounceHost(
  agent: { readonly host: string; readonly agentId: string; readonly address: string },
  report: AgentReport,
): OperationPlan<number> {
  const body = { announceHost: { ...agent, ...report } };
  return planWrite(body, parseRevision);
}

export interface DeregisterParams {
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

export function planDeregister(params: DeregisterParams): OperationPlan<api.DeleteResult> {
  const { service, id, incarnation, inSession, actor = '', reason = '' } = params;
  const body = { deregister: { service, id, incarnation, actor, reason } };
  const parseResponse = (response: OperationResponse) => ({ revision: parseRevision(response) });
  return (inSession ? planWrite : planSessionlessWrite)(body, parseResponse);
}

function toRegisterRequest(spec: InstanceSpec): Outgoing<wire.RegisterRequest> {
  checkState(spec.state);
  return { ...spec, state: toStateEnum(spec.state) };
}

function parseRegisterResponse(response: OperationResponse): RegisterResult {
  const { instance, revision } = expectResult(response, response.register);
  return { instance: fromInstanceMessage(expectResult(response, instance)), revision };
}

function parseRevision(response: OperationResponse): number {
  const { done, set, register, delete: deleted } = response;
  return expectResult(response, done ?? set?.revision ?? register?.revision ?? deleted?.revision);
}

export interface CatalogReadDeps {
  readonly connection: Connection;
  readonly time: Time;
  /** The timeout of the calls that have none of their own, if the application has set one. */
  readonly timeoutMs: number | undefined;
}

export async function readServices(
  deps: CatalogReadDeps,
  options: api.CallOptions,
): Promise<readonly api.ServiceSummary[]> {
  checkOptions('services', options);
  const parseResponse = (response: OperationResponse) => expectResult(response, response.services);
  const pages = await readPages(deps, options, (pageCursor, readOptions) => {
    const services = { ...readOptions, limit: 0, after: pageCursor };
    return planRead({ services }, parseResponse);
  });
  return pages.flatMap((page) => toPlainMessage(page).services as api.ServiceSummary[]);
}

export async function readInstances(
  deps: CatalogReadDeps & { readonly inspectOnly: boolean },
  service: string,
  options: api.InstancesOptions,
): Promise<api.InstanceList> {
  checkOptions('instances', options);
  checkFilter(options.filter);
  const filter = toFilterMessage(options.filter);
  const parseResponse = (response: OperationResponse) => expectResult(response, response.instances);
  const pages = await readPages(deps, options, (pageCursor, readOptions) => {
    const instances = {
      service,
      ...readOptions,
      filter,
      limit: 0,
      after: pageCursor,
      appliesSplits: true,
      inspectOnly: deps.inspectOnly,
    };
    return planRead({ instances }, parseResponse);
  });
  const { revision } = pages.at(-1)!;
  const instances = pages.flatMap((page) => page.instances.map(fromInstanceMessage));
  return { instances, revision, clusterEpoch: deps.connection.seen.clusterEpoch };
}

/**
 * Reads all pages of a list under one deadline. If the cluster epoch changes in between, it starts
 * over. Pages are read at different revisions, so they can reflect concurrent changes.
 */
async function readPages<Page extends { readonly nextAfter: string }>(
  { connection, time, ...deps }: CatalogReadDeps,
  options: api.CallOptions,
  planPage: (pageCursor: string, readOptions: ReadConsistency) => OperationPlan<Page>,
): Promise<Page[]> {
  const { seen } = connection;
  const { timeoutMs = deps.timeoutMs } = options;
  const { nextTimeoutMs } = createSharedDeadline(timeoutMs, () => time.nowMs());
  for (;;) {
    const { clusterEpoch } = seen;
    const pages = await readAllPages((after) => {
      const plan = planPage(after, toReadConsistency(options, seen));
      return connection.call(plan, { ...options, timeoutMs: nextTimeoutMs() });
    });
    if (clusterEpoch === '' || clusterEpoch === seen.clusterEpoch) return pages;
  }
}

/**
 * Streams the instance events of a service. As with any watch the buffer is bounded: a slow
 * consumer gets the differences as resync events and then continues. The first list is withheld
 * while its member has had no leader since it started, because it may name a former primary.
 */
export function streamInstanceEvents(
  deps: {
    readonly time: Time;
    watch(path: string, signal: AbortSignal): TreeWatch;
    read(signal: AbortSignal): Promise<unknown>;
  },
  service: string,
  { filter, signal }: api.WatchInstancesOptions,
): AsyncIterable<api.InstanceEvent> {
  const open = (abortSignal: AbortSignal): AsyncIterableIterator<api.InstanceEvent, undefined> => {
    const view = new ServiceView(toPreselectedFilter(filter));
    const watch = deps.watch(servicePath(service), abortSignal);
    let hasList = false;
    return watch.iterate((event): readonly api.InstanceEvent[] => {
      const time = deps.time.wallMs();
      const events = toInstanceEvents(view, event, time);
      if (hasList || event.type === 'stale') return events;
      hasList = event.type === 'live' || (event.type === 'snapshot' && !watch.isMemberUnconfirmed);
      if (!hasList) return [];
      const { revision, instances, clusterEpoch } = view;
      return [
        { type: 'snapshot', time, revision, instances, resync: false, clusterEpoch },
        ...(event.type === 'snapshot' ? [] : events),
      ];
    });
  };
  if (!filter?.region) return createAbortableIterator(open, signal);
  return createAbortableIterator(async function* (abortSignal) {
    // A watch of an unknown region is merely empty, whereas a read fails.
    await deps.read(abortSignal);
    yield* open(abortSignal);
  }, signal);
}

/**
 * Converts a node watch event to instance events. If events were missed, emits the differences from
 * the previous list and then the full list, all with `resync` set.
 */
export function toInstanceEvents(
  view: ServiceView,
  event: api.WatchEvent,
  time: number,
): api.InstanceEvent[] {
  switch (event.type) {
    case 'snapshot': {
      const { revision, resync, clusterEpoch } = event;
      const differences = view.replace(event);
      const eventFields = { time, resync, more: true };
      const diffEvents = resync ? differences.map((change) => ({ ...change, ...eventFields })) : [];
      const { instances } = view;
      return [...diffEvents, { type: 'snapshot', time, revision, instances, resync, clusterEpoch }];
    }
    case 'change':
      return toChangeEvents(view.apply(event.changes, event.revision), time);
    case 'stale':
      return [{ type: 'stale', time, revision: view.revision, ageMs: event.ageMs }];
    default:
      view.confirm(event.revision);
      return [{ type: 'live', time, revision: event.revision }];
  }
}

/** Converts the changes of one revision to events, setting `more` on all but the last. */
function toChangeEvents(changes: readonly InstanceChange[], time: number): api.InstanceEvent[] {
  const events = changes as (InstanceChange & { time: number; resync: boolean; more?: boolean })[];
  for (let i = 0; i < events.length; i++) {
    const event = events[i]!;
    event.time = time;
    event.resync = false;
    if (i < events.length - 1) event.more = true;
  }
  return events;
}
