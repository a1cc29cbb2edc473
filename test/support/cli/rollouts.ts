/** Starts rollouts in tests. */
import { expect } from 'vitest';
import { startRollout } from '../../../src/cli/commands/rollout/actions.js';
import { readSettings } from '../../../src/cli/service-settings.js';
import { parseSplit } from '../../../src/common/catalog/traffic-split.js';

/** Starts a rollout, and resolves with it once the leader has taken the first step. */
export async function startFirstStep(...[client, service, plan]: Parameters<typeof startRollout>) {
  const { rollout } = await startRollout(client, service, plan);
  const readWeight = async () => parseSplit(await readSettings(client, service))?.weight;
  await expect.poll(readWeight, { timeout: 10_000 }).toBe(plan.steps[0]);
  return rollout;
}
