/**
 * The data that is stored beside an instance's node: its health, and what only adapters use.
 * Node writes cannot change it. It is deleted with the node, and replaced by a new registration.
 */

import {
  type CheckDefinition,
  type CheckSpec,
  estimateHealthBytes,
  type InstanceHealth,
  UTF8_BYTES_PER_CHAR_MAX,
} from './health-check.js';
import type { Revision } from './id-types.js';

/**
 * The tag of an instance that `rollcall mirror` copied from another registry. Its value names the
 * mirror. Only such an instance can get arbitrary protocol data from a client.
 */
export const MIRRORED_FROM = 'mirrored-from';

/** The fields of a registration that only one protocol has. Other protocols do not show them. */
export interface ProtocolData {
  readonly protocol: 'consul' | 'eureka';
  /** JSON that only the adapter of that protocol interprets. */
  readonly json: string;
}

/**
 * The owner of a managed instance. Such an instance has no session: it stays until it is
 * deregistered, a check was critical for too long, or its owner loses the right to register it.
 */
export interface InstanceOwner {
  /** The machine that registered the instance. It plays the role of Consul's agent. */
  readonly host: string;
  readonly identities: readonly string[];
}

/** The last write of a check. */
export interface CheckWrite {
  /** Fences the leader's timers: an expiry applies only to the write that it was proposed for. */
  readonly revision: Revision;
}

export interface InstanceExtension {
  /** The only part that is sent to all clients. */
  readonly health: InstanceHealth;
  /** The definitions of the checks that the cluster manages, by check id. */
  readonly definitions: ReadonlyMap<string, CheckDefinition>;
  /** The last write of each check, by check id. Set only inside a member. */
  readonly writes?: ReadonlyMap<string, CheckWrite>;
  readonly protocolData?: ProtocolData;
  /** Set only on a managed instance. */
  readonly owner?: InstanceOwner;
}

/** The part of a registration that is stored in the extension. */
export interface ExtensionSpec {
  readonly checks: readonly CheckSpec[];
  readonly protocolData?: ProtocolData;
  /** If set, the instance is managed, and is owned by this host and the request's identities. */
  readonly host?: string;
  /** If set, the checks of the owner's earlier registration that `checks` does not name are kept. */
  readonly keepsOtherChecks?: true;
  /** The reason, if the instance is in maintenance mode. A managed instance cannot have it. */
  readonly maintenance?: string;
  /** Set only with `maintenance`. Default: the scope is the instance. */
  readonly maintenanceScope?: 'host';
}

/** The part of an extension that an update can replace. */
export type HealthSpec = Pick<ExtensionSpec, 'checks' | 'maintenance' | 'maintenanceScope'>;

/** The maintenance mode of an instance that is not managed, as its owner sends it. */
export interface MaintenanceParams {
  /** The reason for maintenance mode, or undefined if the instance is not in it. */
  readonly maintenance?: string | undefined;
  readonly isHostMaintenance?: boolean | undefined;
}

export function toHealthSpec(
  checks: readonly CheckSpec[],
  { maintenance, isHostMaintenance }: MaintenanceParams,
): HealthSpec {
  if (maintenance === undefined) return { checks };
  return { checks, maintenance, ...(isHostMaintenance && { maintenanceScope: 'host' }) };
}

/** Selects managed instances. An omitted field matches all. */
export interface ManagedFilter {
  readonly host?: string;
  readonly id?: string;
  /** Not indexed, so frequent queries should combine it with another field. */
  readonly idPrefix?: string;
  readonly checkId?: string;
  /** If true, only the first match is returned. */
  readonly firstOnly?: true;
}

const NO_DEFINITIONS: InstanceExtension['definitions'] = new Map();
const OMITTED_DEFINITIONS: InstanceExtension['definitions'] = new Map();

/** Returns whether the extension comes from `toClientExtension`, and so has only the health. */
export function isClientExtension({ definitions }: InstanceExtension): boolean {
  return definitions === NO_DEFINITIONS;
}

/** Returns the extension as a client holds it, with nothing but the health. */
export function toClientExtension(health: InstanceHealth): InstanceExtension {
  return { health, definitions: NO_DEFINITIONS };
}

/** Returns the extension as a client holds it whose watch has asked for protocol data. */
export function toAdapterExtension(
  health: InstanceHealth,
  { protocol, json }: { readonly protocol?: unknown; readonly json?: unknown },
): InstanceExtension {
  const extension = { health, definitions: OMITTED_DEFINITIONS };
  const isKnown = (protocol === 'consul' || protocol === 'eureka') && typeof json === 'string';
  return isKnown ? { ...extension, protocolData: { protocol, json } } : extension;
}

/** Returns the names by which Eureka clients find an instance, in lower case as they ignore case. */
export function listVipAddresses(protocolData: ProtocolData | undefined): string[] {
  if (protocolData?.protocol !== 'eureka') return [];
  try {
    const { vipAddress, secureVipAddress } = JSON.parse(protocolData.json);
    return [vipAddress, secureVipAddress]
      .flatMap((names) => (typeof names === 'string' ? names.toLowerCase().split(',') : []))
      .filter((name) => name !== '');
  } catch {
    // The Eureka adapter serves no field of malformed data.
    return [];
  }
}

/** Returns an upper bound on the bytes that an extension adds to a watch event or a snapshot. */
export function estimateExtensionBytes(extension: InstanceExtension | undefined): number {
  const characterCount = extension?.protocolData?.json.length ?? 0;
  return estimateHealthBytes(extension?.health) + UTF8_BYTES_PER_CHAR_MAX * characterCount;
}

/**
 * Builds the catalog ID from a Consul service ID, which is unique only per machine. It escapes the
 * separator, and slashes because catalog IDs cannot contain them.
 */
export function toCatalogId(id: string, machine: string): string {
  return `${id.replace(/[%/@]/g, encodeURIComponent)}@${machine}`;
}
