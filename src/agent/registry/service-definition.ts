/** A service instance that the agent registers, and the health checks that it runs for it. */
import type { CheckDefinition, CheckSpec, Probe } from '../../common/model/health-check.js';
import type { InstanceSpec } from '../../common/model/instance.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';

/** A command that runs periodically, without a shell. Only service files can define one. */
export interface CommandProbe extends Omit<Probe, 'target'> {
  /** The program and its arguments. */
  readonly args: readonly string[];
}

/**
 * A check with its initial result. It is an HTTP, TCP or gRPC check if `definition.probe` is set, a
 * command check (of kind `custom`) if `command` is set, and otherwise a TTL check. Only a TTL check
 * uses `definition.ttlMs`.
 */
export interface LocalCheck extends CheckSpec {
  readonly definition: CheckDefinition;
  readonly command?: CommandProbe | undefined;
}

export interface ServiceDefinition {
  /** The file that defines the service, for error messages. */
  readonly file: string;
  /** An empty `address` stands for the address of this host. */
  readonly spec: Omit<InstanceSpec, 'registeredAt'>;
  readonly checks: readonly LocalCheck[];
  readonly protocolData?: ProtocolData | undefined;
  /** The token to register with. Default: the agent's own credentials. */
  readonly token?: string | undefined;
}

/** The service of a container. Its `file` is the engine's socket. */
export interface ContainerDefinition extends ServiceDefinition {
  readonly token: string;
  /** The container's start time, which identifies one run of it. */
  readonly startedAt: string;
  /** The health that the engine reports. It has no definition, since the agent does not run it. */
  readonly engineCheck: CheckSpec;
}
