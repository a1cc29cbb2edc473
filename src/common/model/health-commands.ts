/** The commands that change the health checks and the maintenance mode of instances. */
import type { CheckResult, CheckSpec } from './health-check.js';
import type { Revision, Term } from './id-types.js';

interface RegistrationRef {
  readonly service: string;
  readonly id: string;
  /**
   * The incarnation to change. Any other is rejected with REPLACED. 0 selects whichever
   * registration currently has the id.
   */
  readonly incarnation: Revision;
}

/**
 * Adds a check, or replaces the check with the same id. A check that the cluster times keeps its
 * result. Any other takes the given one, which is how a session reports its own checks.
 */
export interface PutCheck extends RegistrationRef {
  readonly kind: 'putCheck';
  readonly check: CheckSpec;
}

export interface RemoveCheck extends RegistrationRef {
  readonly kind: 'removeCheck';
  readonly checkId: string;
}

/** The member that ran a probe. */
export interface ProbeSource {
  readonly member: string;
  /** The members that can run probes, as far as this one knows. */
  readonly liveMembers: readonly string[];
  /**
   * A `provisional` result is below the check's threshold, and only restarts the TTL. `forbidden`
   * means that the member may not probe the target.
   */
  readonly kind: 'final' | 'provisional' | 'forbidden';
}

/** Records a result of an existing check, and restarts its TTL even if the result is unchanged. */
export interface ReportCheck extends RegistrationRef {
  readonly kind: 'reportCheck';
  readonly checkId: string;
  readonly result: CheckResult;
  readonly source?: ProbeSource | undefined;
}

/** Starts or ends the maintenance mode of one instance. */
export interface SetMaintenance extends RegistrationRef {
  readonly kind: 'setMaintenance';
  readonly isEnabled: boolean;
  readonly reason: string;
}

/**
 * Starts or ends the maintenance mode of a host. It covers the host's present and later managed
 * instances that the sender may register or operate.
 */
export interface SetHostMaintenance {
  readonly kind: 'setHostMaintenance';
  readonly host: string;
  readonly isEnabled: boolean;
  readonly reason: string;
}

/**
 * Leader-only command for a timer of a check. `timeout` makes the check critical because its TTL
 * expired. `deregister` removes the instance because the check was critical for too long.
 */
export interface ExpireCheck {
  readonly kind: 'expireCheck';
  readonly path: string;
  readonly checkId: string;
  /** The revision of the check's last write. The command is a no-op if it was written since. */
  readonly revision: Revision;
  /** The command is a no-op unless its log entry has this term (guarantee S4). */
  readonly term: Term;
  readonly action: 'timeout' | 'deregister';
}

/** Leader-only command that removes a managed instance if its owner may no longer register it. */
export interface ReviewInstance {
  readonly kind: 'reviewInstance';
  readonly path: string;
}

export type HealthCommand =
  | PutCheck
  | RemoveCheck
  | ReportCheck
  | SetMaintenance
  | SetHostMaintenance
  | ExpireCheck
  | ReviewInstance;
