/**
 * Confirmation of probes that get no response. The cause may be the member's own network, so such a
 * result counts only once a second member has it too, or no other member can run the probe. Pure.
 */
import { type CheckResult, type HealthCheck, hasNoResponse, type Prober } from './health-check.js';
import type { ProbeSource } from './health-commands.js';

/** Returns the members whose last probe got no response from the target, or was forbidden. */
export function listFailedProbers({ probers = [] }: Pick<HealthCheck, 'probers'>): Prober[] {
  return probers.filter(({ outcome }) => outcome !== 'responded');
}

export interface ProbeEvaluation {
  /** True if the result becomes that of the check. */
  readonly isAccepted: boolean;
  /** True if the member has begun or ceased to fail. */
  readonly hasMemberChanged: boolean;
  readonly probers: readonly Prober[];
}

/** Evaluates a result that is not provisional. */
export function evaluateProbe(
  check: HealthCheck,
  result: CheckResult,
  { member, liveMembers, kind }: ProbeSource,
): ProbeEvaluation {
  const failure = kind === 'forbidden' ? kind : 'unreachable';
  const outcome = hasNoResponse(result) ? failure : 'responded';
  const failed = listFailedProbers(check);
  const previous = failed.find((prober) => prober.member === member)?.outcome ?? 'responded';
  const hasMemberChanged = outcome !== previous;
  const others = failed.filter(
    (prober) => prober.member !== member && liveMembers.includes(prober.member),
  );
  const probers = [...others, { member, outcome } as const].sort((a, b) =>
    a.member < b.member ? -1 : 1,
  );
  if (outcome === 'responded') return { isAccepted: true, hasMemberChanged, probers };
  const haveAllFailed = liveMembers.every((name) => probers.some((p) => p.member === name));
  const isUnreachableForOther = others.some((other) => other.outcome === 'unreachable');
  // Two members that have failed before do not overrule a third that has reached the target since.
  const isConfirmed =
    outcome === 'forbidden'
      ? haveAllFailed && !isUnreachableForOther
      : haveAllFailed || (isUnreachableForOther && hasMemberChanged);
  // Members can fail in different ways. Only one of them updates the result, or they would alternate.
  const isFirst = probers.find((prober) => prober.outcome === outcome)!.member === member;
  const isAccepted = isConfirmed && (isFirst || !hasNoResponse(check));
  const responder = check.probers?.find((p) => p.outcome === 'responded' && p.member !== member);
  const isResponderShown = responder !== undefined && !isAccepted;
  return {
    isAccepted,
    hasMemberChanged,
    probers: isResponderShown ? [...probers, responder] : probers,
  };
}
