/**
 * Maps Eureka's statuses to the catalog's states, and implements Eureka's status override. Pure.
 *
 * The override is stored in the registration and ends with it, as in Eureka. It is not an
 * operator's drain, which needs the `operate` permission: applications set their own override, and
 * must not be able to undo a drain that way.
 */

import { receivesTraffic } from '../../common/catalog/routing.js';
import { invalidArgument } from '../../common/model/errors.js';
import type { Instance, InstanceState } from '../../common/model/instance.js';
import type { TtlSpec } from '../api/ttl-registration.js';
import {
  getEurekaMetadata,
  type HasProtocolData,
  STATUSES,
  type Status,
  withEurekaMetadata,
} from './metadata.js';

const STATUS_BY_STATE: Readonly<Record<InstanceState, Status>> = {
  UP: 'UP',
  STARTING: 'STARTING',
  DOWN: 'DOWN',
  DRAINING: 'OUT_OF_SERVICE',
};

const STATE_BY_STATUS: Readonly<Record<Status, InstanceState>> = {
  UP: 'UP',
  STARTING: 'STARTING',
  UNKNOWN: 'STARTING',
  DOWN: 'DOWN',
  OUT_OF_SERVICE: 'DRAINING',
};

/** Parses a status in any case. `label` names the field in errors. */
export function parseStatus(text: string, label: string): Status {
  const status = STATUSES.find((name) => name === text.toUpperCase());
  if (status !== undefined) return status;
  throw invalidArgument(`"${label}" must be one of ${STATUSES.join(', ')}, not "${text}"`);
}

function getStatus(state: InstanceState, data: HasProtocolData | undefined): Status {
  const isUnknown = state === 'STARTING' && getEurekaMetadata(data).isStatusUnknown;
  return isUnknown ? 'UNKNOWN' : STATUS_BY_STATE[state];
}

/**
 * Returns the Eureka status of an instance returned by `effectiveInstances`. It is UP only if the
 * instance receives traffic. Maintenance mode is deliberate, so it is OUT_OF_SERVICE and not DOWN.
 */
export function toEurekaStatus(instance: Instance): Status {
  if (instance.maintenance !== undefined) return 'OUT_OF_SERVICE';
  const status = getStatus(instance.state, instance.extension);
  return status === 'UP' && !receivesTraffic(instance) ? 'OUT_OF_SERVICE' : status;
}

/**
 * Returns whether the lookup of one application or VIP address lists an instance from
 * `effectiveInstances`. go-kit calls every listed instance, so one without traffic is listed only if
 * it is Eureka's own, and is not drained.
 */
export function isListedForCallers(instance: Instance): boolean {
  if (receivesTraffic(instance)) return true;
  return getEurekaMetadata(instance.extension).hostName !== undefined && !instance.override;
}

export function withStatus<Spec extends HasProtocolData>(spec: Spec, status: Status) {
  const isStatusUnknown = status === 'UNKNOWN' || undefined;
  return { ...withEurekaMetadata(spec, { isStatusUnknown }), state: STATE_BY_STATUS[status] };
}

/**
 * Applies the override of the existing registration, or else the one that the new registration
 * names. An instance that reports that it is starting or has failed keeps that status.
 */
export function inheritOverride(requested: TtlSpec, existing: TtlSpec | undefined): TtlSpec {
  const overriddenStatus =
    getEurekaMetadata(existing).overriddenStatus ?? getEurekaMetadata(requested).overriddenStatus;
  if (overriddenStatus === undefined) return requested;
  const spec = withEurekaMetadata(requested, { overriddenStatus });
  const isRunning = ['UP', 'OUT_OF_SERVICE'].includes(getStatus(requested.state, requested));
  return isRunning ? withStatus(spec, overriddenStatus) : spec;
}

/**
 * Sets the status and the override. Repeating the current status changes nothing, because some
 * clients do so with every heartbeat. OUT_OF_SERVICE is the exception: it must outlast a new
 * registration even if the instance had reported that status itself.
 */
export function setOverride(spec: TtlSpec, status: Status, dirtyAt: number | undefined): TtlSpec {
  if (getStatus(spec.state, spec) !== status) return changeStatus(spec, status, status, dirtyAt);
  if (status !== 'OUT_OF_SERVICE') return spec;
  return withEurekaMetadata(spec, { overriddenStatus: status });
}

/** Removes the override and sets the status. Changes nothing if there is no override. */
export function removeOverride(
  spec: TtlSpec,
  status: Status,
  dirtyAt: number | undefined,
): TtlSpec {
  if (getEurekaMetadata(spec).overriddenStatus === undefined) return spec;
  return changeStatus(spec, status, undefined, dirtyAt);
}

function changeStatus(
  spec: TtlSpec,
  status: Status,
  overriddenStatus: Status | undefined,
  clientDirtyAt = 0,
): TtlSpec {
  const stored = getEurekaMetadata(spec).dirtyAt;
  const dirtyAt = stored === undefined ? undefined : Math.max(stored, clientDirtyAt);
  return withStatus(withEurekaMetadata(spec, { overriddenStatus, dirtyAt }), status);
}
