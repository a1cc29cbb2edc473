/** Watches a rollout until it ends, and records the results of its `--verify` command. */

import type { Client, ServiceSettingsView } from '../../../client/index.js';
import { isRolloutFinished, parseRollout, withRollout } from '../../../common/catalog/rollout.js';
import { isCapacity } from '../../../common/catalog/routing.js';
import { getStageKey, isNewVersion, parseSplit } from '../../../common/catalog/traffic-split.js';
import { summarizeVersions } from '../../../common/catalog/version-summary.js';
import { describeRollout } from '../../../common/format/instance-counts.js';
import type { Time } from '../../../common/lib/environment.js';
import { sleep } from '../../../common/lib/time/timeout.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import type { Rollout } from '../../../common/model/rollout.js';
import type { VersionSummary } from '../../../common/model/split.js';
import { readSettings } from '../../service-settings.js';
import { StepVerifier, type Verify } from './step-verification.js';

export const POLL_INTERVAL_MS = 500;

interface ProgressDeps {
  readonly client: Client;
  readonly time: Time;
  readonly service: string;
  /** Called with the rollout in progress, at first and whenever its description changes. */
  onProgress(rollout: Rollout): void | Promise<void>;
  readonly verify?: Verify | undefined;
}

/**
 * Resolves with the finished rollout, or with undefined if a split or another rollout has replaced
 * it. It waits through outages of the cluster, and rejects when the signal aborts.
 */
export async function watchRollout(
  deps: ProgressDeps,
  { split: { seed } }: Rollout,
  signal: AbortSignal,
): Promise<Rollout | undefined> {
  const { client, time, service } = deps;
  const verifier = deps.verify && new StepVerifier(deps.verify, signal);
  let description = '';
  try {
    for (; ; await sleep(time, POLL_INTERVAL_MS, signal)) {
      signal.throwIfAborted();
      const settings = await readSettings(client, service).catch(ignoreTransientError);
      if (settings === undefined) continue;
      const rollout = parseRollout(settings);
      if (rollout?.split.seed !== seed) return undefined;
      if (isRolloutFinished(rollout)) return rollout;
      if (description !== describeRollout(rollout)) await deps.onProgress(rollout);
      description = describeRollout(rollout);
      if (verifier !== undefined && rollout.split.weight > 0)
        await verifyStep(deps, verifier, settings, rollout).catch(ignoreTransientError);
    }
  } finally {
    await verifier?.stop();
  }
}

async function verifyStep(
  { client, service }: ProgressDeps,
  verifier: StepVerifier,
  settings: ServiceSettingsView,
  rollout: Rollout,
): Promise<void> {
  if (rollout.verification === undefined)
    await verifier.start(rollout, async () => {
      const { instances } = await client.instances(service, LOCAL_ONLY);
      return instances.filter((it) => isCapacity(it) && isNewVersion(it, rollout.split));
    });
  const verification = verifier.resultFor(rollout);
  // If several processes verify a step, a failure outranks a success.
  const isKnown = rollout.verification === verification || typeof rollout.verification === 'object';
  if (verification === undefined || isKnown) return;
  await client.admin.setService(service, withRollout(settings, { ...rollout, verification }), {
    version: settings.version,
    reason: 'result of the --verify command',
  });
}

/**
 * Reads what the rollout's split does to the traffic now. Resolves with undefined if that split is
 * no longer in force, or the cluster is unavailable.
 */
export async function readVersionSummary(
  client: Client,
  service: string,
  rollout: Rollout,
): Promise<VersionSummary | undefined> {
  const reads = [readSettings(client, service), client.instances(service, LOCAL_ONLY)] as const;
  const [settings, list] = (await Promise.all(reads).catch(ignoreTransientError)) ?? [];
  const split = parseSplit(settings);
  if (split === undefined || getStageKey(split) !== getStageKey(rollout.split)) return undefined;
  return summarizeVersions(list!.instances, settings!);
}

/** Ignores the errors that the next poll recovers from, and rethrows all others. */
export function ignoreTransientError(error: unknown): undefined {
  if (!isRollcallError(error)) throw error;
  if (!error.retryable && error.outcome !== 'unknown' && error.code !== 'BAD_VERSION') throw error;
}
