/** Formats the instance counts of a service, and the progress of its rollout. */
import type { Rollout } from '../model/rollout.js';

type StateCounts = Readonly<
  Record<'expected' | 'up' | 'starting' | 'draining' | 'down' | 'suspect' | 'lost', number>
>;

/** "1 of 10 UP"; "1 UP" where nobody has said how many there are to be. */
export function describeUp({ expected, up }: Pick<StateCounts, 'expected' | 'up'>): string {
  return expected === 0 ? `${up} UP` : `${up} of ${expected} UP`;
}

/** "1 of 10 UP, 2 DRAINING". */
export function describeStates(summary: StateCounts): string {
  const { starting, draining, down, suspect, lost } = summary;
  const others = {
    STARTING: starting,
    DRAINING: draining,
    DOWN: down,
    SUSPECT: suspect,
    LOST: lost,
  };
  const named = Object.entries(others).flatMap(([state, count]) =>
    count === 0 ? [] : [`${count} ${state}`],
  );
  return [describeUp(summary), ...named].join(', ');
}

/** Where a rollout stands, the same on the command line and on the page: `since` when is said beside it. */
export function describeRollout({ split, state, steps, reason }: Rollout): string {
  const { tag, value, weight } = split;
  const name = `${tag}=${value}`;
  if (state === 'returned') return `nobody gets ${name} any more: ${reason}`;
  const said = `${name} has ${weight} % of the users`;
  if (state === 'done') return `${said}, and all steps are done`;
  const next = steps.filter((step) => step > weight).map((step) => `${step} %`);
  const then = next.length === 0 ? 'this is the last step' : `then ${next.join(', ')}`;
  return state === 'paused' ? `${said}, and is paused there; ${then}` : `${said}; ${then}`;
}
