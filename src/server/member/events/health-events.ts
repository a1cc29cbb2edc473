/**
 * Bounded history of recent changes of health in the default namespace. Repeated changes of one
 * check are merged into one event, and so are the changes of many instances of one service.
 */
import { getHealthEventKey, type HealthChangeEvent } from '../../../common/model/cluster-events.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { InstanceHealth } from '../../../common/model/health-check.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath, ROOT } from '../../../common/model/path.js';
import { HEALTH_EVENTS_MAX } from '../limits.js';

/** A change at most this long after the previous one of the same check is merged with it. */
const MERGE_WINDOW_MS = 5 * 60_000;
/** Maximum number of checks of one service that get their own event within the merge window. */
const EVENTS_PER_SERVICE_MAX = 5;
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
  /** The failures of the registered instances that have any, by path. */
  readonly #failuresByPath = new Map<string, Failures>();

  /** Replaces the known health of all instances, after the member has loaded a checkpoint. */
  reset(instances: Iterable<readonly [path: string, health: InstanceHealth]>): void {
    this.#failuresByPath.clear();
    for (const [path, health] of instances) this.#remember(path, listFailures(health));
  }

  onEvent({ type, path, revision, extension }: TreeEvent, time: number): void {
    if (extension === undefined && this.#failuresByPath.size === 0) return;
    const before = this.#failuresByPath.get(path) ?? NO_FAILURES;
    const after = type === 'deleted' ? NO_FAILURES : listFailures(extension?.health);
    if (before.size + after.size === 0) return;
    this.#remember(path, after);
    // Joins and departures are events of their own.
    if (type === 'created' || type === 'deleted' || extractNamespaceRoot(path) !== ROOT) return;
    const service = lastPathSegment(parentPath(path)!);
    const id = lastPathSegment(path);
    for (const [check, { output }] of new Map([...before, ...after])) {
      const status = after.get(check)?.status ?? 'passing';
      if (status === before.get(check)?.status) continue;
      const change = { time, firstTime: time, revision, count: 1, service, id, check, status };
      this.#add({ type: 'health', ...change, output: toExcerpt(output) });
    }
  }

  /** Returns the events whose latest change was at `from` (Unix milliseconds) or later. */
  since(from: number): HealthChangeEvent[] {
    return this.#events.filter(({ time }) => time >= from);
  }

  #remember(path: string, failures: Failures): void {
    if (failures.size === 0) this.#failuresByPath.delete(path);
    else this.#failuresByPath.set(path, failures);
  }

  #add(change: HealthChangeEvent): void {
    const recent = this.#events.filter(
      ({ service, time }) => service === change.service && change.time - time <= MERGE_WINDOW_MS,
    );
    const findSame = (event: HealthChangeEvent) =>
      recent.find((other) => getHealthEventKey(other) === getHealthEventKey(event));
    const isListed = findSame(change) !== undefined || recent.length < EVENTS_PER_SERVICE_MAX;
    const event = isListed ? change : { ...change, id: '', check: '' };
    const previous = findSame(event);
    if (previous === undefined) this.#events.push(event);
    else {
      this.#events.splice(this.#events.indexOf(previous), 1);
      this.#events.push({ ...event, firstTime: previous.firstTime, count: previous.count + 1 });
    }
    if (this.#events.length > HEALTH_EVENTS_MAX) this.#events.shift();
  }
}

function toExcerpt(output: string): string {
  if (output.length <= OUTPUT_CHARACTERS_MAX) return output;
  return `${output.slice(0, OUTPUT_CHARACTERS_MAX - 1).toWellFormed()}…`;
}

function listFailures(health: InstanceHealth | undefined): Failures {
  if (health === undefined) return NO_FAILURES;
  const failures = new Map<string, Result>();
  for (const check of health.checks) if (check.status !== 'passing') failures.set(check.id, check);
  for (const { reason } of health.maintenance)
    failures.set(MAINTENANCE, { status: 'critical', output: reason });
  return failures;
}
