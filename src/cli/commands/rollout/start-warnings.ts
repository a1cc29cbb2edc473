/** Names, when a rollout starts, what it will not be able to detect or to finish. */
import { countNeededInstances } from '../../../catalog/rollout-step.js';
import type { Rollout } from '../../../model/rollout.js';
import type { RecentCalls } from './actions.js';

export function listStartWarnings(service: string, rollout: Rollout, calls: RecentCalls): string[] {
  const { requests = 0, untimed = 0 } = calls.services[0] ?? {};
  const warnings: string[] = [];
  if (requests === 0 && !rollout.requiresVerify)
    warnings.push(
      `no caller of ${service} has reported a completed request; TCP ports, DNS and the compatibility APIs cannot. Without reports, no step advances: add --verify COMMAND`,
    );
  if (untimed > 0)
    warnings.push(
      'xDS callers report only whether a call succeeded, so they cannot reveal a higher latency: test that with --verify COMMAND',
    );
  const needed = countNeededInstances(rollout, rollout.steps.at(-1)!);
  if (needed > 1)
    warnings.push(
      `the last step needs ${needed} healthy instances of the new version (--max-load-ratio)`,
    );
  return warnings;
}
