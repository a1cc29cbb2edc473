/**
 * Defines the default probe, which a server gets if Rollcall runs or describes it and it has no
 * check of its own. It gives the server the rule of the SDK's session: silence for a whole timeout
 * makes it a suspect. `probes/response-probe.ts` runs it.
 */
import type { CheckResult, Probe, ProbeTarget } from '../model/health-check.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../model/limits.js';
import { DEFAULT_PROBE_INTERVAL_MS } from './limits.js';
import type { InstanceEndpoint } from './probe-target.js';

export const DEFAULT_CHECK_ID = 'responds';

/** A TCP target with the protocol of its instance. It is never sent to the cluster. */
export type DefaultTarget = Extract<ProbeTarget, { readonly kind: 'tcp' }> & {
  readonly protocol: string;
};

export interface DefaultProbe extends Probe {
  readonly target: DefaultTarget;
}

/** Keeps the state of one default probe between its runs. Only `createDefaultProbe` uses it. */
export interface ProbeMemory {
  probe?: { readonly target: DefaultTarget; run(signal: AbortSignal): Promise<CheckResult> };
}

/** Returns undefined for UDP, which has no request that is safe to send to every server. */
export function toDefaultProbe(
  { address, port, protocol }: InstanceEndpoint,
  timeoutMs = SESSION_TIMEOUT_MS_DEFAULT,
): DefaultProbe | undefined {
  if (protocol === 'udp') return undefined;
  return {
    target: { kind: 'tcp', host: address, port, protocol },
    intervalMs: DEFAULT_PROBE_INTERVAL_MS,
    timeoutMs,
    successesBeforePassing: 1,
    failuresBeforeCritical: 1,
  };
}

export function isDefaultTarget(target: ProbeTarget | undefined): target is DefaultTarget {
  return target !== undefined && 'protocol' in target;
}
