/**
 * The data that is stored beside an instance's node: its health, and what only members may read.
 * Node writes cannot change it. It is deleted with the node, and replaced by a new registration.
 */
import type { CheckDefinition, CheckSpec, InstanceHealth } from './health-check.js';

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

export interface InstanceExtension {
  /** The only part that is sent to clients. */
  readonly health: InstanceHealth;
  /** The definitions of the checks that the cluster manages, by check id. */
  readonly definitions: ReadonlyMap<string, CheckDefinition>;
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
}
