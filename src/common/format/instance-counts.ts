/** Formats the instance counts of a service, and the progress of its rollout. */
import { DEPARTURES_PER_SERVICE_MAX } from '../model/limits.js';
import type { Rollout, RolloutSummary } from '../model/rollout.js';
import { describeShare } from './version-policy.js';

type StateCounts = Readonly<
  Record<'expected' | 'up' | 'starting' | 'draining' | 'down' | 'suspect' | 'lost', number>
>;

/** Formats the UP count: "1 of 10 UP", or "1 UP" if no expected count is set. */
export function describeUp({ expected, up }: Pick<StateCounts, 'expected' | 'up'>): string {
  return expected === 0 ? `${up} UP` : `${up} of ${expected} UP`;
}

/** Formats all non-zero instance counts, such as "1 of 10 UP, 2 DRAINING". */
export function describeStates(summary: StateCounts): string {
  const { starting, draining, down, suspect, lost } = summary;
  const countsByState = {
    STARTING: starting,
    DRAINING: draining,
    DOWN: down,
    SUSPECT: suspect,
    // Losses are counted from the departure records, of which a service keeps only so many.
    LOST: lost < DEPARTURES_PER_SERVICE_MAX ? lost : `${lost}+`,
  };
  const nonZeroStates = Object.entries(countsByState).flatMap(([state, count]) =>
    count === 0 ? [] : [`${count} ${state}`],
  );
  return [describeUp(summary), ...nonZeroStates].join(', ');
}

/**
 * Describes the state of a rollout, for both the CLI and the web UI. The caller adds the `since`
 * time. `share` is the new version's real share, which is unknown for a past state.
 */
export function describeRollout(
  rollout: Pick<Rollout, 'split' | 'state' | 'steps' | 'reason' | 'wait' | 'pendingUndo'>,
  share = rollout.split.weight,
): string {
  const { split, state, steps, reason, wait, pendingUndo } = rollout;
  const { tag, value, weight } = split;
  const name = `${tag}=${value}`;
  if (state === 'rolled_back')
    return `${name} was rolled back${share > 0 ? `, but receives ${share} % of the traffic` : ''}: ${reason}`;
  if (pendingUndo !== undefined)
    return `${name} is rolled back as soon as the old version has sent a heartbeat`;
  if (state === 'done' && weight === 100) return `${name} was promoted: all steps are done`;
  const statusText = describeShare({ version: name, weight, share });
  if (state === 'done') return `${statusText}, and all steps are done`;
  const remainingSteps = steps.filter((step) => step > weight).map((step) => `${step} %`);
  const nextSteps =
    remainingSteps.length === 0 ? 'this is the last step' : `then ${remainingSteps.join(', ')}`;
  if (wait !== undefined)
    return `${statusText}, and ${wait.isHeld ? 'is held' : 'waits'}: ${wait.text}`;
  return state === 'paused'
    ? `${statusText}, and is paused there; ${nextSteps}`
    : `${statusText}; ${nextSteps}`;
}

/** Describes a rollout in progress, such as "version=8 is held at 5 %: …". */
export function describeRolloutSummary({ version, weight, phase, reason }: RolloutSummary): string {
  return `${version} is ${phase} at ${weight} %${reason === '' ? '' : `: ${reason}`}`;
}
