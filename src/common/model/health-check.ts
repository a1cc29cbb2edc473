/**
 * Named health checks, as in Consul. An instance has a list of checks, and its health is the worst
 * of their statuses. Checks are replicated beside the instance's node, not in its JSON.
 */
import type { InstanceAnnotations } from './annotations.js';
import type { Revision } from './id-types.js';

/** The status of a check. `warning` still receives traffic; `critical` makes an instance DOWN. */
export type CheckStatus = 'passing' | 'warning' | 'critical';

/** All check statuses, from best to worst. */
export const CHECK_STATUSES: readonly CheckStatus[] = ['passing', 'warning', 'critical'];

/** How a check gets its results. `custom` is a function or command of the registering program. */
export type CheckKind = 'ttl' | 'http' | 'tcp' | 'grpc' | 'custom';

export const CHECK_KINDS: readonly CheckKind[] = ['ttl', 'http', 'tcp', 'grpc', 'custom'];

/** Returns whether the check connects to a target, which need not be the instance's process. */
export function isProbe({ kind }: { readonly kind: CheckKind }): boolean {
  return kind === 'http' || kind === 'tcp' || kind === 'grpc';
}

/** The result of one probe or heartbeat. */
export interface CheckResult {
  readonly status: CheckStatus;
  /** Describes the result, such as "503: database unreachable". At most CHECK_OUTPUT_BYTES_MAX. */
  readonly output: string;
  /**
   * Set on a critical result if there was no response or no heartbeat at all. The network may be
   * at fault, so the instance can become a suspect.
   */
  readonly timedOut?: true;
  /**
   * Set on a critical result if a probe could not connect for another reason than a timeout: the
   * connection was refused, or the host name is unknown.
   */
  readonly connectFailed?: true;
  /**
   * Set if the check's runner repeats it when a drain ends. It is the last annotation
   * `recheckRevision` that the runner had received when this run began, or 0.
   */
  readonly recheckRevision?: number;
}

/** Returns whether the check's runner repeats it when a drain ends. */
export function canRecheck({ recheckRevision }: Pick<CheckResult, 'recheckRevision'>): boolean {
  return recheckRevision !== undefined;
}

/** Returns whether the result shows no sign of life from the check's target. */
export function hasNoResponse({ timedOut, connectFailed }: CheckResult): boolean {
  return timedOut === true || connectFailed === true;
}

/** Returns whether two results mean the same. Their output does not count. */
export function isSameResult(a: CheckResult, b: CheckResult): boolean {
  return (
    a.status === b.status &&
    a.timedOut === b.timedOut &&
    a.connectFailed === b.connectFailed &&
    a.recheckRevision === b.recheckRevision
  );
}

/** Copies only the fields of a result from a larger object. */
export function pickResult(result: CheckResult): CheckResult {
  const { status, output, timedOut, connectFailed, recheckRevision } = result;
  return {
    status,
    output,
    ...(timedOut && { timedOut }),
    ...(connectFailed && { connectFailed }),
    ...(recheckRevision !== undefined && { recheckRevision }),
  };
}

/** A check and its current result, as the instance's owner reports it. */
export interface CheckReport extends CheckResult {
  /** Unique among the checks of one instance. */
  readonly id: string;
  readonly kind: CheckKind;
}

/** A check as callers see it. `output` belongs to the result that last changed the status. */
export interface HealthCheck extends CheckReport {
  /** When the status last changed, in Unix milliseconds by the leader's clock. */
  readonly since: number;
  /** Set while the check has had no result, or none since the end of a drain. */
  readonly pending?: true;
  /**
   * Set if members run the check: the one whose result is shown, and all that could not reach the
   * target at their last attempt.
   */
  readonly probers?: readonly Prober[];
}

export const PROBER_OUTCOMES = ['responded', 'unreachable', 'forbidden'] as const;

/** A member that runs a probe. It is `forbidden` if the target is not in its allowlist. */
export interface Prober {
  readonly member: string;
  readonly outcome: (typeof PROBER_OUTCOMES)[number];
}

/**
 * Maintenance mode, which an instance's owner sets. The instance is DOWN meanwhile, and its checks
 * keep their own statuses.
 */
export interface Maintenance {
  /** `instance` covers one instance; `host` covers all instances that a host registers. */
  readonly scope: 'instance' | 'host';
  readonly reason: string;
}

/** The health of an instance, as sent to all clients. */
export interface InstanceHealth {
  readonly checks: readonly HealthCheck[];
  /** At most one entry for each scope. */
  readonly maintenance: readonly Maintenance[];
  readonly annotations?: InstanceAnnotations | undefined;
  /** The revision of the latest change to the other fields. */
  readonly revision: Revision;
}

/** What a probe connects to. */
export type ProbeTarget =
  | {
      readonly kind: 'http';
      readonly url: string;
      readonly method: string;
      readonly headers: Readonly<Record<string, readonly string[]>>;
      readonly body: string;
      readonly followRedirects: boolean;
      readonly tlsSkipVerify: boolean;
    }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number }
  | {
      readonly kind: 'grpc';
      readonly host: string;
      readonly port: number;
      /** The service name for grpc.health.v1. Empty checks the whole server. */
      readonly service: string;
      readonly tls: boolean;
      readonly tlsSkipVerify: boolean;
    };

/** The numbers of consecutive results that change a check's status. Each is at least 1. */
export interface CheckThresholds {
  readonly successesBeforePassing: number;
  readonly failuresBeforeCritical: number;
}

/** A periodic probe. */
export interface Probe extends CheckThresholds {
  readonly target: ProbeTarget;
  readonly intervalMs: number;
  readonly timeoutMs: number;
}

/** The settings of a check that the cluster manages, because the instance has no session. */
export interface CheckDefinition {
  /**
   * The leader makes the check critical if no result is reported for this long. For a probe, this
   * covers the case that no member runs it.
   */
  readonly ttlMs: number;
  /** The leader deregisters the instance once the check was critical for this long. 0 is never. */
  readonly deregisterAfterMs: number;
  /** The probe that a member runs. It may hold secrets, so it is never sent to clients. */
  readonly probe?: Probe;
  /** Opaque data of the protocol that defined the check, such as Consul's name and notes. */
  readonly protocolData: string;
}

/** A check to add to an instance, with its initial result. */
export interface CheckSpec extends CheckReport {
  readonly definition?: CheckDefinition;
}

/** Returns the worst status of the checks, or `passing` if there are none. */
export function worstStatus(checks: readonly Pick<CheckResult, 'status'>[]): CheckStatus {
  if (checks.some(({ status }) => status === 'critical')) return 'critical';
  return checks.some(({ status }) => status === 'warning') ? 'warning' : 'passing';
}

/** Upper bound on the encoded size of an entry of the health, excluding its free text. */
const ENTRY_OVERHEAD_BYTES = 96;
export const UTF8_BYTES_PER_CHAR_MAX = 3;

/** Returns an upper bound on the bytes that the health adds to a message. */
export function estimateHealthBytes(health: InstanceHealth | undefined): number {
  if (health === undefined) return 0;
  const { checks, maintenance } = health;
  let characters = 0;
  for (const { id, output } of checks) characters += id.length + output.length;
  for (const { reason } of maintenance) characters += reason.length;
  const annotations = Object.values(health.annotations ?? {});
  for (const value of annotations) characters += value.length;
  const entries = checks.length + maintenance.length + annotations.length;
  return ENTRY_OVERHEAD_BYTES * entries + UTF8_BYTES_PER_CHAR_MAX * characters;
}
