/**
 * Computes how many instances a service has recently lost to timeouts or disconnects, from the
 * replicated records of deregistered instances.
 */
import { DEPARTURE_WINDOW_MS, type HealthInput } from '../../../common/catalog/service-health.js';
import type { Departure } from '../../../common/model/audit-records.js';
import { isLoss, isPossibleLoss } from '../../../common/model/cluster-events.js';
import type { Revision } from '../../../common/model/id-types.js';

interface Creation {
  readonly createRevision: Revision;
  /** Undefined if the instance left before this member counted its service. */
  readonly createTime: number | undefined;
}

/** The currently registered instances, by instance ID. */
type PresentInstances = ReadonlyMap<string, Creation>;

export type DepartedInstance = Departure & Creation;

/**
 * Computes how many instances a service has lost. Must be rebuilt when the service's instances
 * change.
 */
export class InstanceLosses {
  readonly #last: Departure | undefined;
  /**
   * One entry per instance that timed out or disconnected and has not registered again: when it
   * left, and the net drop in the service's instance count since just before then.
   */
  readonly #losses: readonly { readonly time: number; readonly shrinkage: number }[];

  /**
   * `departures` are the service's deregistration records, oldest first. `now` is in Unix
   * milliseconds.
   */
  constructor(
    departures: readonly DepartedInstance[],
    presentInstances: PresentInstances,
    now: number,
  ) {
    this.#last = departures.at(-1);
    const latestDepartureById = new Map(departures.map((departure) => [departure.id, departure]));
    const absentInstances = [...latestDepartureById.values()].filter(
      ({ id }) => !presentInstances.has(id),
    );
    const isLost = presentInstances.size === 0 ? isPossibleLoss : isLoss;
    this.#losses = absentInstances
      .filter((departure) => isLost(departure) && now - departure.time < DEPARTURE_WINDOW_MS)
      .map((loss) => {
        const departedSince = absentInstances.filter((departure) => wasPeer(departure, loss));
        return {
          time: loss.time,
          shrinkage:
            departedSince.length - countNewInstances(presentInstances, latestDepartureById, loss),
        };
      });
  }

  /** The time of the latest loss, if there is one. */
  get lastLossTime(): number | undefined {
    return this.#losses.length === 0
      ? undefined
      : Math.max(...this.#losses.map(({ time }) => time));
  }

  /**
   * Returns the number of lost instances at `now`. Any new instance offsets a lost one regardless
   * of its ID, so a crash loop counts only once.
   */
  at(now: number): Pick<HealthInput, 'lost' | 'lastDeparture'> {
    const recentLosses = this.#losses.filter(({ time }) => now - time < DEPARTURE_WINDOW_MS);
    const shrinkage = Math.max(0, ...recentLosses.map((loss) => loss.shrinkage));
    const lastDeparture = this.#last;
    return {
      lost: Math.min(recentLosses.length, shrinkage),
      lastDeparture: lastDeparture && {
        ageMs: now - lastDeparture.time,
        // A server that restarts within its grace period replaces its own registration.
        isLoss: isLoss(lastDeparture) || lastDeparture.reason === 'replaced',
      },
    };
  }
}

/**
 * Returns whether an instance joined after another had failed. The cluster notices a failure only
 * after a timeout, and a process manager often starts the replacement sooner.
 */
function joinedAfter({ createRevision, createTime }: Creation, loss: Departure): boolean {
  if (createRevision >= loss.revision) return true;
  const delayMs = { expired: loss.timeoutMs, disconnected: loss.graceMs }[loss.reason as string];
  if (delayMs === undefined || createTime === undefined) return false;
  return createRevision > loss.createRevision && createTime > loss.time - delayMs;
}

/** Returns whether a departed instance was registered when the lost one failed. */
function wasPeer(departure: DepartedInstance, loss: Departure): boolean {
  return !joinedAfter(departure, loss) && departure.revision >= loss.revision;
}

/** Counts the instances that joined after a failure, excluding those that only re-registered. */
function countNewInstances(
  presentInstances: PresentInstances,
  departures: ReadonlyMap<string, DepartedInstance>,
  loss: Departure,
): number {
  let count = 0;
  for (const [id, instance] of presentInstances) {
    if (!joinedAfter(instance, loss)) continue;
    const previousDeparture = departures.get(id);
    if (previousDeparture === undefined || !wasPeer(previousDeparture, loss)) count++;
  }
  return count;
}
