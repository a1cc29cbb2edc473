/**
 * Bounded history of recent changes of health in the default namespace. A failure and its recovery
 * are separate events, and a later change does not alter them. Only the repetitions of a flapping
 * check are merged into one event, and so are the changes of many instances of one service.
 */
import { Fifo } from '../../../common/lib/collections/queue.js';
import { getHealthEventKey, type HealthChangeEvent } from '../../../common/model/cluster-events.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { InstanceHealth } from '../../../common/model/health-check.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath, ROOT } from '../../../common/model/path.js';
import { HEALTH_EVENTS_MAX, SUMMED_HEALTH_CHANGES_MAX } from '../limits.js';

/** Changes of one check that are at most this far apart form a series, in which they may be merged. */
const MERGE_WINDOW_MS = 5 * 60_000;
/** Maximum number of checks of one service that get their own event within the merge window. */
const CHECKS_PER_SERVICE_MAX = 5;
/** A check is flapping from its third event with one output: a failure, a recovery and a failure. */
const FLAPPING_EVENTS = 3;
/** Maximum number of events in a series, for a check whose output differs at every failure. */
const EVENTS_PER_SERIES_MAX = 8;
/** Maximum number of summed changes that a search returns. */
const FOUND_CHANGES_MAX = 20;
const OUTPUT_CHARACTERS_MAX = 200;
/** The check ID that stands for maintenance mode. No real check has an empty ID. */
const MAINTENANCE = '';

type Result = Pick<HealthChangeEvent, 'status' | 'output'>;
/** The results of an instance that are not passing, by check ID. */
type Failures = ReadonlyMap<string, Result>;

const NO_FAILURES: Failures = new Map();

export class HealthEvents {
  /** The events, ordered by their latest change. */
  readonly #events: HealthChangeEvent[] = [];
  /** The latest changes that have no event of their own, for searches by instance. */
  readonly #summedChanges = new Fifo<HealthChangeEvent>();
  /** The failures of the registered instances that have any, by path. */
  readonly #failuresByPath = new Map<string, Failures>();

  /** Replaces the known health of all instances, after the member has loaded a checkpoint. */
  reset(instances: Iterable<readonly [path: string, health: InstanceHealth]>): void {
    this.#failuresByPath.clear();
    for (const [path, health] of instances) this.#remember(path, listFailures(health, NO_FAILURES));
  }

  onEvent({ type, path, revision, extension }: TreeEvent, time: number): void {
    if (extension === undefined && this.#failuresByPath.size === 0) return;
    const before = this.#failuresByPath.get(path) ?? NO_FAILURES;
    const after = type === 'deleted' ? NO_FAILURES : listFailures(extension?.health, before);
    if (before.size + after.size === 0) return;
    this.#remember(path, after);
    // Joins and departures are events of their own.
    if (type === 'created' || type === 'deleted' || extractNamespaceRoot(path) !== ROOT) return;
    const service = lastPathSegment(parentPath(path)!);
    const id = lastPathSegment(path);
    for (const [check, { output }] of new Map([...before, ...after])) {
      const status = after.get(check)?.status ?? 'passing';
      if (status === before.get(check)?.status && output === before.get(check)?.output) continue;
      const change = { time, firstTime: time, revision, count: 1, service, id, check, status };
      this.#add({ type: 'health', ...change, output: toExcerpt(output) });
    }
  }

  /**
   * Returns the events whose latest change was at `from` (Unix milliseconds) or later. If `find` is
   * the ID or the name of an instance, in lower case, its summed changes are added as events.
   */
  since(from: number, find = ''): HealthChangeEvent[] {
    const isFound = ({ service, id }: HealthChangeEvent) =>
      id.toLowerCase() === find || `${service}/${id}`.toLowerCase() === find;
    const found = find === '' ? [] : [...this.#summedChanges].filter(isFound);
    return [...this.#events, ...found.slice(-FOUND_CHANGES_MAX)].filter(({ time }) => time >= from);
  }

  #remember(path: string, failures: Failures): void {
    if (failures.size === 0) this.#failuresByPath.delete(path);
    else this.#failuresByPath.set(path, failures);
  }

  #add(change: HealthChangeEvent): void {
    const ofService = this.#events.filter(({ service }) => service === change.service);
    const recentKeys = new Set(
      ofService.filter(({ time }) => change.time - time <= MERGE_WINDOW_MS).map(getHealthEventKey),
    );
    const isSummed =
      recentKeys.size >= CHECKS_PER_SERVICE_MAX && !recentKeys.has(getHealthEventKey(change));
    if (isSummed) this.#summedChanges.push(change);
    if (this.#summedChanges.length > SUMMED_HEALTH_CHANGES_MAX) this.#summedChanges.shift();
    const event = isSummed ? { ...change, id: '', check: '' } : change;
    const previous = findMergeTarget(ofService, event);
    if (previous === undefined) this.#events.push(event);
    else {
      this.#events.splice(this.#events.indexOf(previous), 1);
      this.#events.push({ ...event, firstTime: previous.firstTime, count: previous.count + 1 });
    }
    if (this.#events.length > HEALTH_EVENTS_MAX) this.#events.shift();
  }
}

/** Returns the latest event of a change's series, unless merging them would lose a cause. */
function findMergeTarget(
  events: readonly HealthChangeEvent[],
  change: HealthChangeEvent,
): HealthChangeEvent | undefined {
  const series: HealthChangeEvent[] = [];
  for (const event of events.toReversed()) {
    if (event.id !== change.id || event.check !== change.check) continue;
    if ((series.at(-1) ?? change).firstTime - event.time > MERGE_WINDOW_MS) break;
    series.push(event);
  }
  const repeats = series.slice(0, change.id === '' ? 1 : FLAPPING_EVENTS);
  const isRepeat =
    (change.id === '' || repeats.length === FLAPPING_EVENTS) &&
    repeats.every(({ output }) => output === change.output);
  return isRepeat || series.length >= EVENTS_PER_SERIES_MAX ? series[0] : undefined;
}

function toExcerpt(output: string): string {
  if (output.length <= OUTPUT_CHARACTERS_MAX) return output;
  // The clone is a copy, whereas a slice would keep the whole output in memory.
  return structuredClone(`${output.slice(0, OUTPUT_CHARACTERS_MAX - 1).toWellFormed()}…`);
}

/**
 * A pending check has no result, as after an undrain. That is neither a failure nor a recovery, so
 * it keeps its entry of `before`.
 */
function listFailures(health: InstanceHealth | undefined, before: Failures): Failures {
  if (health === undefined) return NO_FAILURES;
  const failures = new Map<string, Result>();
  for (const check of health.checks) {
    const result = check.pending ? before.get(check.id) : check;
    if (result !== undefined && result.status !== 'passing') failures.set(check.id, result);
  }
  for (const { reason } of health.maintenance)
    failures.set(MAINTENANCE, { status: 'critical', output: reason });
  return failures;
}
