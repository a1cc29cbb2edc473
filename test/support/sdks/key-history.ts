/** Checks the `start` and `stop` events of the workers of a group. */
import type { Handle } from './program.js';

type Worker = Pick<Handle, 'events'> & { readonly program: { readonly language: string } };

export function listRunningKeys({ events }: Pick<Handle, 'events'>): string[] {
  const lastEvents = new Map(events.map(({ key, event }) => [key, event]));
  return [...lastEvents].filter(([, event]) => event === 'start').map(([key]) => key);
}

/**
 * Describes each run of a key that began before the previous one had ended, or without a higher
 * token. A run without a stop lasts until its worker was killed, or forever.
 */
export function findOverlaps(
  workers: readonly Worker[],
  killedAt: ReadonlyMap<Worker, number> = new Map(),
): string[] {
  const runs = workers.flatMap((worker) =>
    worker.events.flatMap(({ event, key, fencingToken: token, at: from }, i) => {
      if (event !== 'start') return [];
      const stop = worker.events
        .slice(i)
        .find((it) => it.event === 'stop' && it.key === key && it.fencingToken === token);
      const until = stop?.at ?? killedAt.get(worker) ?? Number.POSITIVE_INFINITY;
      return [{ language: worker.program.language, key, token, from, until }];
    }),
  );
  const byKey = Map.groupBy(
    runs.toSorted((a, b) => a.from - b.from),
    ({ key }) => key,
  );
  return [...byKey.values()].flatMap((ordered) =>
    ordered.slice(1).flatMap((run, i) => {
      const previous = ordered[i]!;
      // Node.js reports whole milliseconds.
      const isSafe = run.from >= Math.floor(previous.until) && run.token > previous.token;
      return isSafe ? [] : [`${JSON.stringify(run)} follows ${JSON.stringify(previous)}`];
    }),
  );
}
