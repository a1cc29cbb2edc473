/**
 * Service definitions and codecs of the public rollcall.v1 API, shared by client and server. They
 * are built on first use, so that a process pays only for the messages that it exchanges.
 */
import type { Agent } from '../gen/agent.js';
import type { Messages, Services } from '../gen/index.js';
import type { Codec } from './message-types.js';
import { loadSchema, type Schema } from './protobuf-schema.js';

let cachedSchema: Schema | undefined;

export function schema(): Schema {
  cachedSchema ??= loadSchema('rollcall.v1');
  return cachedSchema;
}

export function codec<Name extends keyof Messages & string>(name: Name): Codec<Messages[Name]> {
  return schema().codec(`rollcall.v1.${name}`);
}

export const services: Services = {
  get Tree() {
    return getServiceDefinition('Tree');
  },
  get Sessions() {
    return getServiceDefinition('Sessions');
  },
  get Coordination() {
    return getServiceDefinition('Coordination');
  },
  get Catalog() {
    return getServiceDefinition('Catalog');
  },
  get Cluster() {
    return getServiceDefinition('Cluster');
  },
  get Access() {
    return getServiceDefinition('Access');
  },
};

const definitions = new Map<string, object>();

function getServiceDefinition<Name extends keyof Services & string>(name: Name): Services[Name] {
  const definition = definitions.getOrInsertComputed(name, () =>
    schema().service<Services[Name]>(`rollcall.v1.${name}`),
  );
  return definition as Services[Name];
}

let agentDefinition: Agent | undefined;

/** The services of rollcall.internal.v1, which are outside the compatibility promise. */
export const internalServices = {
  get Agent(): Agent {
    agentDefinition ??= loadSchema('rollcall.internal.v1').service<Agent>(
      'rollcall.internal.v1.Agent',
    );
    return agentDefinition;
  },
};

/** The trailer in which a failed call carries its ErrorDetail. */
export const ERROR_TRAILER = 'rollcall-error-bin';
/**
 * The gRPC metadata header that carries the cluster epoch, which identifies the cluster's history
 * and changes on a restore. In a response, it is the member's epoch; in a request, it is the epoch
 * that the request's revisions belong to.
 */
export const CLUSTER_EPOCH_HEADER = 'rollcall-cluster-epoch';
/**
 * The metadata header that selects a call's namespace. Without it, the call uses its token's
 * namespace, or the default namespace.
 */
export const NAMESPACE_HEADER = 'rollcall-namespace';
/**
 * The metadata header of a call that an agent makes with a client's token. The source address is
 * then not the client's, and grants nothing. The header only removes permissions, so it is trusted.
 */
export const DELEGATED_HEADER = 'rollcall-delegated';
