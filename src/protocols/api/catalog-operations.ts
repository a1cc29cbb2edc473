/**
 * API operations on the service catalog: reading and registering instances, service settings,
 * operator overrides (drains and blocks), timed-out instances and deregistration history.
 */

import { applyFilter } from '../../common/catalog/instance-filter.js';
import { servicePath } from '../../common/codec/instance.js';
import { encodeSettings, validateSettings } from '../../common/codec/service-settings.js';
import { toValidationError } from '../../common/codec/validation-error.js';
import type * as wire from '../../common/gen/index.js';
import { ANY_VERSION, type SetSettings } from '../../common/model/command.js';
import type { RegisteredOutcome } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { asRevision } from '../../common/model/id-types.js';
import type { Instance, InstanceFilter, InstanceState } from '../../common/model/instance.js';
import { qualifyPath, resolveNamespaceRoot } from '../../common/model/namespace.js';
import type { CreationOrder } from '../../common/model/node.js';
import { validateName } from '../../common/model/path.js';
import type { ServiceSettings } from '../../common/model/settings.js';
import {
  fromStateEnum,
  toInstanceMessage,
  toSettingsMessage,
  toStateEnum,
} from '../../common/rpc/proto-conversions.js';
import { toReleaseMessage } from '../../common/rpc/release-messages.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { QueryResult } from '../../server/member/read-query-types.js';
import { decodePage } from './cache/page-decoder.js';
import { HOST_OPERATIONS } from './host-operations.js';
import type { Principal } from './member-fanout.js';
import {
  createMemberNameLookup,
  expectOutcome,
  type Operation,
  type OperationsOf,
  readOperation,
  revisionResponse,
  toWriteRequest,
  writeOperation,
} from './operation.js';
import { REGION_OPERATIONS } from './region-operations.js';
import {
  type ParsedRegistration,
  parseRegisterRequest,
  parseUpdateRequest,
  toDeregisterCommand,
  toRegisteredInstance,
} from './registration.js';
import { toStatResponse } from './tree-operations.js';

const register: Operation<wire.RegisterRequest, wire.RegisterResponse> = {
  toRequest: (message, header, caller) => {
    const parsed = parseRegisterRequest(message, caller);
    if (parsed instanceof RollcallError) return parsed;
    const request = toWriteRequest(parsed.body, header);
    return request instanceof RollcallError ? request : { ...request, responseContext: parsed };
  },
  toResponse: (delivery, parsed: ParsedRegistration) =>
    toRegisterResponse(parsed, expectOutcome(delivery, 'registered'), delivery.revision),
};

export function toRegisterResponse(
  { spec, body }: ParsedRegistration,
  outcome: RegisteredOutcome,
  revision: number,
) {
  const instance = toInstanceMessage(toRegisteredInstance(spec, body, outcome));
  return { instance, revision, tookOver: outcome.tookOver };
}

const updateInstance: Operation<wire.UpdateInstanceRequest, wire.SetResponse> = {
  toRequest: (message, header, caller) => {
    const request = toWriteRequest(parseUpdateRequest(message, caller), header);
    return request instanceof RollcallError
      ? request
      : { ...request, responseContext: message.instance };
  },
  toResponse: (delivery, registration: wire.RegisterRequest, member, principal) => {
    return {
      ...toStatResponse(delivery),
      drainWaitMs: getDrainWaitMs(registration, member, principal),
    };
  },
};

/**
 * Returns how long a draining instance should wait for its callers to notice, or 0 if it is not
 * draining.
 */
export function getDrainWaitMs(
  { service, state }: { readonly service: string; readonly state: number },
  { drainWaits }: MemberApi,
  principal: Principal,
): number {
  return state === toStateEnum('DRAINING')
    ? drainWaits.get(resolveNamespaceRoot(principal), service).waitMs
    : 0;
}

/**
 * Returns the instance counts with an added `missing` field: how many more instances must be UP to
 * reach the expected number.
 */
export function withMissingCount<C extends { readonly up: number }>(counts: C, expected: number) {
  return { ...counts, missing: countMissing(counts, expected) };
}

function countMissing({ up }: { readonly up: number }, expected: number): number {
  return Math.max(0, expected - up);
}

/** The registration operations that are available only within a session. */
export const SESSION_REGISTRATION_OPERATIONS = {
  register,
  updateInstance,
};

const STATIC_ONLY_MESSAGE =
  'this call registers only static instances: for others use RegisterStream or a session stream';

export const CATALOG_OPERATIONS: OperationsOf<
  wire.Services['Catalog'],
  | 'Subscribe'
  | 'RegisterStream'
  | 'SetState'
  | 'ReportCheck'
  | 'CloseRegistration'
  | 'AnswerPing'
  | 'RegisterTtl'
  | 'DeregisterTtl'
  | 'SetSplit'
  | 'ChangeRollout'
> = {
  /** The unary Register RPC. It has no session, so it accepts only static instances. */
  Register: {
    ...register,
    toRequest: (message, header, caller) =>
      message.static && message.session === 0
        ? register.toRequest(message, header, caller)
        : invalidArgument(STATIC_ONLY_MESSAGE),
  },
  ...HOST_OPERATIONS,
  ...REGION_OPERATIONS,
  Deregister: writeOperation(toDeregisterCommand, revisionResponse),
  Instances: readOperation(
    'nodes',
    ({ service, after: token, filter, limit, appliesSplits }) => {
      const parsedFilter = parseInstanceFilter(filter);
      if (parsedFilter instanceof RollcallError) return parsedFilter;
      const pageCursor = decodePageToken(token);
      if (pageCursor instanceof RollcallError) return pageCursor;
      const routing = appliesSplits ? {} : { effective: { filter: parsedFilter } };
      return (
        validateServiceName(service) ?? {
          type: 'instances',
          service,
          after: pageCursor,
          limit,
          ...routing,
        }
      );
    },
    ({ nodes = [], more, weights }, request, member, principal) => {
      const { regions, drainWaits } = member;
      const [root, { service }] = [resolveNamespaceRoot(principal), request];
      const filter = parseInstanceFilter(request.filter) as InstanceFilter | undefined;
      const region = filter?.region && regions.resolve(root, filter.region, service);
      if (region instanceof RollcallError) return region;
      // The calls of a session stream share their principal.
      const polling = { type: 'poll', protocol: 'gRPC', connection: principal } as const;
      const freshness = request.inspectOnly || request.after !== '' ? 'inspection' : polling;
      drainWaits.record({ root, service, region, identities: principal.identities, freshness });
      const page = decodePage(
        nodes,
        member,
        JSON.stringify(['instances', root, service, request.after]),
      );
      const instances = applyFilter(page, filter && { ...filter, region });
      const lastNode = more ? nodes.at(-1) : undefined;
      return {
        instances: withWeights(instances, weights).map(toInstanceMessage),
        nextAfter: lastNode ? encodePageToken(lastNode.stat) : '',
      };
    },
    ({ after }) => (decodePageToken(after) as CreationOrder | undefined)?.createRevision ?? 0,
  ),
  Services: readOperation(
    'services',
    ({ after, limit }) => ({ type: 'services', after, limit }),
    ({ services, more }, _, member, principal) => ({
      services: services.map((it) => toSummaryMessage(it, member, principal)),
      nextAfter: more ? (services.at(-1)?.name ?? '') : '',
    }),
  ),
  GetService: readOperation(
    'service',
    ({ service }) => validateServiceName(service) ?? { type: 'service', service },
    ({ service }, { service: name }, member, principal) => {
      const root = resolveNamespaceRoot(principal);
      const { settings, counts: _, health: __, ...view } = service;
      const { waitMs, cause = '' } = member.drainWaits.get(root, name);
      return {
        ...view,
        settings: toSettingsMessage(settings, settings),
        release: toReleaseMessage(settings.release),
        subscribers: member.countSubscribers(root, name),
        drainWaitMs: waitMs,
        drainWaitCause: maySeeReaders(name, member, principal) ? cause : '',
      };
    },
  ),
  SetService: {
    toRequest: (message, header) => {
      const request = toWriteRequest(toSetSettingsCommand(message), header);
      if (request instanceof RollcallError) return request;
      return { ...request, responseContext: fromSettingsMessage(message.settings) };
    },
    toResponse: (delivery, settings: ServiceSettings) => {
      const { revision } = delivery;
      const { version } = expectOutcome(delivery, 'set').stat;
      return { settings: toSettingsMessage(settings, { version, revision }), revision };
    },
  },
  SetOverride: writeOperation((message) => {
    const { service, id, action, actor, reason, until, force, overrideRevision } = message;
    if (action !== 'drain' && action !== 'block')
      return invalidArgument(`action must be drain or block, not "${action}"`);
    return {
      kind: 'setOverride',
      service,
      id,
      action,
      actor,
      reason,
      until,
      ...(force && { force }),
      overrideRevision,
    };
  }, revisionResponse),
  RemoveOverride: writeOperation(({ service, id, actor, reason, overrideRevision }) => {
    return {
      kind: 'setOverride',
      service,
      id,
      action: 'lift',
      actor,
      reason,
      until: 0,
      overrideRevision,
    };
  }, revisionResponse),
  Suspects: readOperation(
    'suspects',
    ({ service, after, limit }) =>
      validateServiceName(service) ?? { type: 'suspects', service, after, limit },
    ({ suspects, more }) => ({
      suspects: suspects.map((suspect) => ({
        ...suspect,
        instance: toInstanceMessage(suspect.instance),
      })),
      nextAfter: more ? suspects.at(-1)!.instance.id : '',
    }),
  ),
  Explain: readOperation(
    'traffic',
    ({ service, id, after, limit }) =>
      validateTarget(service, id) ?? {
        type: 'traffic',
        service,
        after,
        limit,
        ...(id && { ids: [id] }),
      },
    ({ instances, nextAfter }) => ({ instances, nextAfter }),
  ),
  DropSuspects: writeOperation(
    ({ service, actor, reason }) => ({ kind: 'dropSuspects', service, actor, reason }),
    (delivery) => {
      const { nodes } = expectOutcome(delivery, 'removed');
      return { revision: delivery.revision, instances: nodes };
    },
  ),
  Promote: writeOperation(
    ({ service, id, actor, reason, expectedPrimary }) => ({
      kind: 'promote',
      service,
      id,
      actor,
      reason,
      expectedPrimary,
    }),
    revisionResponse,
  ),
  ResetPrimary: writeOperation(
    ({ service, actor, reason }) => ({ kind: 'resetPrimary', service, actor, reason }),
    revisionResponse,
  ),
  Overrides: readOperation(
    'overrides',
    ({ service, after, limit }) => {
      const validationError = service === '' ? undefined : validateServiceName(service);
      return validationError ?? { type: 'overrides', service, after, limit };
    },
    ({ overrides, more }) => {
      const lastOverride = more ? overrides.at(-1) : undefined;
      return {
        overrides,
        nextAfter: lastOverride ? `${lastOverride.service}/${lastOverride.id}` : '',
      };
    },
  ),
  Departures: readOperation(
    'departures',
    ({ service, id }) => validateTarget(service, id) ?? { type: 'departures', service, id },
    ({ departures }, _, service) => {
      const getMemberName = createMemberNameLookup(service);
      const messages = departures.map(({ timeoutMs, member, ...rest }) => {
        return { ...rest, sessionTimeoutMs: timeoutMs, member: getMemberName(member) };
      });
      return { departures: messages };
    },
  ),
};

type ListedService = (QueryResult & { readonly type: 'services' })['services'][number];

/** Copies the fields by name, because spreads would take most of the time of a large list. */
function toSummaryMessage(
  { name, instances, expected, counts, health, rollout, versions }: ListedService,
  member: MemberApi,
  principal: Principal,
) {
  return {
    service: name,
    instances,
    expected,
    up: counts.up,
    starting: counts.starting,
    draining: counts.draining,
    down: counts.down,
    suspect: counts.suspect,
    since: counts.since,
    missing: countMissing(counts, expected),
    health: health.health,
    reason: health.reason,
    lost: health.lost,
    failedShare: health.failedShare,
    rollout,
    versions,
    cutOffReader: findCutOffReader(name, member, principal),
  } satisfies Record<keyof wire.ServiceSummary, unknown>;
}

/** The description of a reader has its address, so only the service's operators get it. */
function maySeeReaders(service: string, { access }: MemberApi, principal: Principal): boolean {
  const path = qualifyPath(resolveNamespaceRoot(principal), servicePath(service));
  return access.allows(principal.identities, 'operate', path);
}

function findCutOffReader(service: string, member: MemberApi, principal: Principal) {
  const found = member.drainWaits.findCutOffReader(resolveNamespaceRoot(principal), service);
  return !found || maySeeReaders(service, member, principal) ? found : { ...found, reader: '' };
}

/**
 * Applies effective load balancing weights to the instances, dropping those that have no entry in
 * `weights`. Returns the list unchanged if `weights` is undefined.
 */
function withWeights(
  instances: readonly Instance[],
  weights: ReadonlyMap<string, number> | undefined,
): readonly Instance[] {
  if (weights === undefined) return instances;
  return instances.flatMap((instance) => {
    const weight = weights.get(instance.id);
    return weight === undefined ? [] : { ...instance, weight };
  });
}

/** Parses an instance filter. Returns undefined if it filters nothing. */
export function parseInstanceFilter(
  message: wire.InstanceFilter | undefined,
): InstanceFilter | RollcallError | undefined {
  if (message === undefined) return undefined;
  const states: InstanceState[] = [];
  for (const stateValue of message.states) {
    const state = fromStateEnum(stateValue);
    if (state === undefined) return invalidArgument(`unknown state ${stateValue}`);
    states.push(state);
  }
  const { tags, zone, region } = message;
  if (region) return { tags, zone, states, region };
  const isEmpty = Object.keys(tags).length + states.length + zone.length === 0;
  return isEmpty ? undefined : { tags, zone, states };
}

/** Encodes a page token as "createRevision.ordinal". Clients must treat it as opaque. */
function encodePageToken({ createRevision, ordinal }: CreationOrder): string {
  return `${createRevision}.${ordinal}`;
}

function decodePageToken(token: string): CreationOrder | undefined | RollcallError {
  if (token === '') return undefined;
  const [, revision, ordinal] = /^(\d{1,16})\.(\d{1,10})$/.exec(token) ?? [];
  const createRevision = Number(revision);
  if (!Number.isSafeInteger(createRevision))
    return invalidArgument('after must be the next_after of a previous response');
  return { createRevision: asRevision(createRevision), ordinal: Number(ordinal) };
}

function toSetSettingsCommand(message: wire.SetServiceRequest): SetSettings | RollcallError {
  const { service, version = ANY_VERSION, actor, reason } = message;
  const settings = fromSettingsMessage(message.settings);
  const validationError = validateSettings(settings);
  if (validationError !== undefined) return toValidationError(validationError);
  const data = encodeSettings(settings);
  return { kind: 'setSettings', service, data, version, actor, reason };
}

function fromSettingsMessage(message: wire.ServiceSettings | undefined): ServiceSettings {
  const { policy = '', minimumHealthy = 0, fields = {} } = message ?? {};
  return { policy, minimumHealthy, fields };
}

export function validateServiceName(service: string): RollcallError | undefined {
  return validateNameField('service', service);
}

/** An empty `id` stands for all instances of the service. */
function validateTarget(service: string, id: string): RollcallError | undefined {
  return validateServiceName(service) ?? (id === '' ? undefined : validateNameField('id', id));
}

function validateNameField(field: string, name: string): RollcallError | undefined {
  const validationError = validateName(name);
  return validationError === undefined
    ? undefined
    : invalidArgument(`${field}: ${validationError}`);
}
