/**
 * Managed instances: registrations without a session, whose checks the cluster times and runs. Any
 * member accepts every request. All reads are linearizable, and a request that changes nothing
 * writes nothing to the log. Every method rejects with a RollcallError.
 */
import type { CheckResult, CheckSpec } from '../model/health-check.js';
import type { Instance, InstanceSpec } from '../model/instance.js';
import type { ManagedFilter, ProtocolData } from '../model/instance-extension.js';
import type { RequestContext } from './member-fanout.js';

export interface HostCaller extends RequestContext {
  /** The machine on whose behalf the request is made. */
  readonly host: string;
}

export type InstanceRef = Pick<InstanceSpec, 'service' | 'id'>;

export interface ManagedRegistration {
  readonly spec: Omit<InstanceSpec, 'registeredAt'>;
  readonly checks: readonly CheckSpec[];
  readonly protocolData: ProtocolData;
  /** If true, the checks of an earlier registration that `checks` does not name are removed. */
  readonly replaceChecks: boolean;
}

export interface ManagedInstances {
  /**
   * Returns the matching managed instances, with their `extension`, of the services that the caller
   * may register, read or operate. Filters by host, id and check id are indexed.
   */
  find(filter: ManagedFilter, caller: RequestContext): Promise<readonly Instance[]>;
  /** Returns the reason if the caller's host is in maintenance mode. */
  getHostMaintenance(caller: HostCaller): Promise<string | undefined>;
  /**
   * Registers or replaces an instance. A check that it already has keeps its status, and so does
   * maintenance mode.
   */
  register(registration: ManagedRegistration, caller: HostCaller): Promise<void>;
  deregister(target: InstanceRef, caller: HostCaller): Promise<void>;
  /** Adds a check, or replaces the definition of the check with this id. */
  putCheck(target: InstanceRef, check: CheckSpec, caller: HostCaller): Promise<void>;
  removeCheck(target: InstanceRef, checkId: string, caller: HostCaller): Promise<void>;
  /**
   * Records a heartbeat or a probe result, and restarts the check's TTL at the leader. Rejects with
   * NO_NODE if there is no such check. A member reports its probes as LOCAL_MEMBER_IDENTITY, and
   * passes the `incarnation` that it probed.
   */
  report(
    target: InstanceRef & { readonly checkId: string; readonly incarnation?: number },
    result: CheckResult,
    caller: RequestContext,
  ): Promise<void>;
  /**
   * Starts maintenance mode, or ends it if `reason` is undefined. Without a target it covers the
   * caller's host, including the instances that it registers later.
   */
  setMaintenance(
    target: InstanceRef | undefined,
    reason: string | undefined,
    caller: HostCaller,
  ): Promise<void>;
}
