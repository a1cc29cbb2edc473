/**
 * API operations on the catalog: reading and registering instances, service settings, overrides,
 * suspects and departures.
 */

import { instancesOf } from '../catalog/filter.js';
import { validateBody } from '../codec/command.js';
import { instanceAt } from '../codec/instance.js';
import { encodeSettings, settingsProblem } from '../codec/settings.js';
import type * as wire from '../gen/index.js';
import { ANY_VERSION, type SetSettings } from '../model/command.js';
import { invalid, RollcallError } from '../model/errors.js';
import { asRevision } from '../model/ids.js';
import type { Instance, InstanceFilter, InstanceSpec, InstanceState } from '../model/instance.js';
import type { Creation } from '../model/node.js';
import { nameProblem } from '../model/path.js';
import type { ServiceSettings } from '../model/settings.js';
import { instanceMessage, settingsMessage, stateFrom, stateNumber } from '../rpc/convert.js';
import type { Service } from '../server/service.js';
import {
  change,
  done,
  memberNames,
  type Operation,
  type OperationsOf,
  outcomeOf,
  read,
  refusedBecause,
  writeRequest,
} from './operation.js';
import { deregisterBody, instanceSpec, registerBody, updateBody } from './registration.js';
import { statAnswer } from './tree.js';

const register: Operation<wire.RegisterRequest, wire.RegisterResponse> = {
  ask: (message, frame, caller) => {
    const spec = instanceSpec(message, caller);
    if (spec instanceof RollcallError) return spec;
    const { static: isStatic, takeover } = message;
    const request = writeRequest(registerBody(spec, { isStatic, takeover }), frame);
    return request instanceof RollcallError ? request : { ...request, kept: spec };
  },
  answer: (delivery, spec: InstanceSpec) => {
    const registered = outcomeOf(delivery, 'registered');
    const instance = instanceMessage(instanceAt(spec, registered));
    return { instance, revision: delivery.revision, tookOver: registered.tookOver };
  },
};

const updateInstance: Operation<wire.UpdateInstanceRequest, wire.SetResponse> = {
  ask: (message, frame, caller) => {
    const request = writeRequest(updateBody(message, caller), frame);
    return request instanceof RollcallError ? request : { ...request, kept: message.instance };
  },
  answer: (delivery, said: wire.RegisterRequest, { readers }) => {
    return { ...statAnswer(delivery), drainWaitMs: drainWaitMs(said, readers) };
  },
};

/**
 * Returns how long a draining instance should wait for its callers to notice, or 0 if it is not
 * draining.
 */
export function drainWaitMs(
  { service, state }: { readonly service: string; readonly state: number },
  readers: Service['readers'],
): number {
  return state === stateNumber('DRAINING') ? readers.waitMs(service) : 0;
}

/** Adds `missing` to the counts: how many more instances should be UP. */
export function withMissing<C extends { readonly up: number }>(counts: C, expected: number) {
  return { ...counts, missing: Math.max(0, expected - counts.up) };
}

/** The registration operations that are available only within a session. */
export const OF_REGISTRATION = { register, updateInstance };

const NOT_STATIC =
  'this call registers only static instances: for others use RegisterStream or a session stream';

export const CATALOG: OperationsOf<
  wire.Services['Catalog'],
  'Subscribe' | 'RegisterStream' | 'SetState' | 'RegisterTtl' | 'DeregisterTtl'
> = {
  /** The unary form, without a session, which accepts only static instances. */
  Register: {
    ...register,
    ask: (message, frame, caller) =>
      message.static && message.session === 0
        ? register.ask(message, frame, caller)
        : invalid(NOT_STATIC),
  },
  PreviewRegister: read(
    'registration',
    (message, caller) => {
      const spec = instanceSpec(message, caller);
      if (spec instanceof RollcallError) return spec;
      const { static: isStatic, takeover } = message;
      const body = registerBody(spec, { isStatic, takeover });
      return validateBody(body) ?? { type: 'previewRegister', body, time: caller.registeredAt };
    },
    ({ preview }) => {
      if (preview.type === 'refused') return refusedBecause(preview);
      return { takesOver: preview.takesOver, override: preview.override };
    },
  ),
  Deregister: change(deregisterBody, done),
  Instances: read(
    'nodes',
    ({ service, after: token, filter, limit, appliesSplits }) => {
      const filtered = filterFrom(filter);
      if (filtered instanceof RollcallError) return filtered;
      const after = placeFrom(token);
      if (after instanceof RollcallError) return after;
      const routing = appliesSplits ? {} : { effective: { filter: filtered } };
      return serviceProblem(service) ?? { type: 'instances', service, after, limit, ...routing };
    },
    ({ nodes = [], more, weights }, { filter }) => {
      const instances = instancesOf(nodes, filterFrom(filter) as InstanceFilter | undefined);
      const last = more ? nodes.at(-1) : undefined;
      return {
        instances: withWeights(instances, weights).map(instanceMessage),
        nextAfter: last ? placeToken(last.stat) : '',
      };
    },
    ({ after }) => (placeFrom(after) as Creation | undefined)?.createRevision ?? 0,
  ),
  Services: read(
    'services',
    ({ after, limit }) => ({ type: 'services', after, limit }),
    ({ services, more }) => ({
      services: services.map(({ name: service, instances, expected, counts, health }) => {
        return { service, instances, expected, ...withMissing(counts, expected), ...health };
      }),
      nextAfter: more ? (services.at(-1)?.name ?? '') : '',
    }),
  ),
  GetService: read(
    'service',
    ({ service }) => serviceProblem(service) ?? { type: 'service', service },
    ({ service }) => {
      const {
        settings,
        version,
        settingsRevision: revision,
        counts: _,
        health: __,
        ...view
      } = service;
      return { ...view, settings: settingsMessage(settings, { version, revision }) };
    },
  ),
  SetService: {
    ask: (message, frame) => {
      const request = writeRequest(setServiceBody(message), frame);
      if (request instanceof RollcallError) return request;
      return { ...request, kept: settingsFrom(message.settings) };
    },
    answer: (delivery, settings: ServiceSettings) => {
      const { revision } = delivery;
      const { version } = outcomeOf(delivery, 'set').stat;
      return { settings: settingsMessage(settings, { version, revision }), revision };
    },
  },
  SetOverride: change(({ service, id, action, actor, reason, until }) => {
    if (action !== 'drain' && action !== 'deregister')
      return invalid(`action must be drain or deregister, not "${action}"`);
    return { kind: 'setOverride', service, id, action, actor, reason, until };
  }, done),
  DeleteOverride: change(({ service, id, actor, reason }) => {
    return { kind: 'setOverride', service, id, action: 'lift', actor, reason, until: 0 };
  }, done),
  Suspects: read(
    'suspects',
    ({ service, after, limit }) =>
      serviceProblem(service) ?? { type: 'suspects', service, after, limit },
    ({ suspects, more }) => ({
      suspects: suspects.map((one) => ({ ...one, instance: instanceMessage(one.instance) })),
      nextAfter: more ? suspects.at(-1)!.instance.id : '',
    }),
  ),
  DropSuspects: change(
    ({ service, actor, reason }) => ({ kind: 'dropSuspects', service, actor, reason }),
    (delivery) => {
      const { nodes } = outcomeOf(delivery, 'removed');
      return { revision: delivery.revision, instances: nodes };
    },
  ),
  Overrides: read(
    'overrides',
    ({ service, after, limit }) => {
      const problem = service === '' ? undefined : serviceProblem(service);
      return problem ?? { type: 'overrides', service, after, limit };
    },
    ({ overrides, more }) => {
      const last = more ? overrides.at(-1) : undefined;
      return { overrides, nextAfter: last ? `${last.service}/${last.id}` : '' };
    },
  ),
  Departures: read(
    'departures',
    ({ service, id }) => {
      const problem = serviceProblem(service) ?? (id === '' ? undefined : nameError('id', id));
      return problem ?? { type: 'departures', service, id };
    },
    ({ departures }, _, service) => {
      const nameOf = memberNames(service);
      const shown = departures.map(({ timeoutMs, member, ...same }) => {
        return { ...same, sessionTimeoutMs: timeoutMs, member: nameOf(member) };
      });
      return { departures: shown };
    },
  ),
};

/** Returns the instances that have an entry in `weights`, with that weight. */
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
export function filterFrom(
  message: wire.InstanceFilter | undefined,
): InstanceFilter | RollcallError | undefined {
  if (message === undefined) return undefined;
  const states: InstanceState[] = [];
  for (const number of message.states) {
    const state = stateFrom(number);
    if (state === undefined) return invalid(`unknown state ${number}`);
    states.push(state);
  }
  const { tags, zone } = message;
  const isEmpty = Object.keys(tags).length + states.length + zone.length === 0;
  return isEmpty ? undefined : { tags, zone, states };
}

/** Encodes a page token as "createRevision.ordinal". Clients must treat it as opaque. */
function placeToken({ createRevision, ordinal }: Creation): string {
  return `${createRevision}.${ordinal}`;
}

function placeFrom(token: string): Creation | undefined | RollcallError {
  if (token === '') return undefined;
  const [, revision, ordinal] = /^(\d{1,16})\.(\d{1,10})$/.exec(token) ?? [];
  const createRevision = Number(revision);
  if (!Number.isSafeInteger(createRevision))
    return invalid('after must be the next_after of a previous response');
  return { createRevision: asRevision(createRevision), ordinal: Number(ordinal) };
}

function setServiceBody(message: wire.SetServiceRequest): SetSettings | RollcallError {
  const { service, version = ANY_VERSION, actor, reason } = message;
  const settings = settingsFrom(message.settings);
  const problem = settingsProblem(settings);
  if (problem !== undefined) {
    const code = problem.startsWith('too large') ? 'TOO_LARGE' : 'INVALID_ARGUMENT';
    return new RollcallError(code, problem);
  }
  const data = encodeSettings(settings);
  return { kind: 'setSettings', service, data, version, actor, reason };
}

function settingsFrom(message: wire.ServiceSettings | undefined): ServiceSettings {
  const { policy = '', minimumHealthy = 0, fields = {} } = message ?? {};
  return { policy, minimumHealthy, fields };
}

export function serviceProblem(service: string): RollcallError | undefined {
  return nameError('service', service);
}

function nameError(what: string, name: string): RollcallError | undefined {
  const problem = nameProblem(name);
  return problem === undefined ? undefined : invalid(`${what}: ${problem}`);
}
