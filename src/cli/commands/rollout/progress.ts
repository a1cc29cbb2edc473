/** Watches a rollout until it ends or is undone, and records the results of its `--verify` command. */

import type { Client } from '../../../client/index.js';
import { isCapacity } from '../../../common/catalog/routing.js';
import { isNewVersion } from '../../../common/catalog/traffic-split.js';
import { summarizeVersions } from '../../../common/catalog/version-summary.js';
import { describeRollout } from '../../../common/format/instance-counts.js';
import { createUndoRefusal } from '../../../common/format/release-errors.js';
import type { Time } from '../../../common/lib/environment.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { sleep } from '../../../common/lib/time/timeout.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import { isRolloutFinished, type RolloutStatus } from '../../../common/model/rollout.js';
import { getStageKey, type VersionSummary } from '../../../common/model/split.js';
import { getCommandDeps } from '../../command-deps.js';
import { Failure } from '../../errors.js';
import { note } from '../../output.js';
import { readSettings } from '../../service-settings.js';
import { StepVerifier, type Verify } from './step-verification.js';

const POLL_INTERVAL_MS = 500;

interface ProgressDeps {
  readonly client: Client;
  readonly time: Time;
  readonly service: string;
  /** Called with the rollout in progress, at first and whenever its description changes. */
  onProgress(rollout: RolloutStatus): void | Promise<void>;
  readonly verify?: Verify | undefined;
}

/**
 * Resolves with the finished rollout, or with undefined if a split or another rollout has replaced
 * it. It waits through outages of the cluster, and rejects when the signal aborts.
 */
export async function watchRollout(
  deps: ProgressDeps,
  { split: { seed } }: RolloutStatus,
  signal: AbortSignal,
): Promise<RolloutStatus | undefined> {
  const { client, time, service } = deps;
  const verifier = deps.verify && new StepVerifier(deps.verify, signal);
  let description = '';
  try {
    for (; ; await sleep(time, POLL_INTERVAL_MS, signal)) {
      signal.throwIfAborted();
      const settings = await readSettings(client, service).catch(ignoreTransientError);
      if (settings === undefined) continue;
      const { rollout, version } = settings.release;
      if (rollout?.split.seed !== seed) return undefined;
      if (isRolloutFinished(rollout)) return rollout;
      if (description !== describeRollout(rollout)) await deps.onProgress(rollout);
      description = describeRollout(rollout);
      if (verifier !== undefined && rollout.split.weight > 0)
        await verifyStep(deps, verifier, rollout, version).catch(ignoreTransientError);
    }
  } finally {
    await verifier?.stop();
  }
}

async function verifyStep(
  { client, service }: ProgressDeps,
  verifier: StepVerifier,
  rollout: RolloutStatus,
  releaseVersion: number,
): Promise<void> {
  if (rollout.verification === undefined)
    await verifier.start(rollout, async () => {
      const { instances } = await client.instances(service, LOCAL_ONLY);
      return instances.filter((it) => isCapacity(it) && isNewVersion(it, rollout.split));
    });
  const verification = verifier.resultFor(rollout);
  const isKnown = rollout.verification === verification || typeof rollout.verification === 'object';
  if (verification === undefined || isKnown) return;
  const options = { releaseVersion, reason: 'result of the --verify command' };
  await client.admin.changeRollout(service, { action: 'verify', result: verification }, options);
}

/** Waits until the leader has applied or dropped a pending undo, and throws in the second case. */
export async function waitForUndo(
  client: Client,
  service: string,
  requested: RolloutStatus,
): Promise<RolloutStatus> {
  if (requested.pendingUndo === undefined) return requested;
  note(
    'waiting for a heartbeat of the old version, which has had no traffic; --force does not wait',
  );
  for (;;) {
    await sleep(getCommandDeps().time, POLL_INTERVAL_MS);
    const settings = await readSettings(client, service).catch(ignoreTransientError);
    if (settings === undefined) continue;
    const { rollout } = settings.release;
    if (rollout?.split.seed !== requested.split.seed) throw createReplacedError(service);
    if (rollout.state === 'rolled_back') return rollout;
    if (rollout.pendingUndo === undefined) throw createUndoRefusal(service, rollout.split);
  }
}

export function createReplacedError(service: string): Failure {
  return new Failure(
    `a manual split, another rollout or a restore has replaced this rollout of ${service}`,
    `see ${inlineCommand`rollcall split ${service}`}`,
  );
}

/**
 * Reads what the rollout's split does to the traffic now. Resolves with undefined if that split is
 * no longer in force, or the cluster is unavailable.
 */
export async function readVersionSummary(
  client: Client,
  service: string,
  rollout: RolloutStatus,
): Promise<VersionSummary | undefined> {
  const reads = [readSettings(client, service), client.instances(service, LOCAL_ONLY)] as const;
  const [settings, list] = (await Promise.all(reads).catch(ignoreTransientError)) ?? [];
  const split = settings?.release.split;
  if (split === undefined || getStageKey(split) !== getStageKey(rollout.split)) return undefined;
  return summarizeVersions(list!.instances, settings!.release);
}

/** Ignores the errors that the next poll recovers from, and rethrows all others. */
function ignoreTransientError(error: unknown): undefined {
  if (!isRollcallError(error)) throw error;
  if (!error.retryable && error.outcome !== 'unknown' && error.code !== 'BAD_VERSION') throw error;
}
