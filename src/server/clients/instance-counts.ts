/**
 * Per-service counts of instances by state, and the time of their last change. A service is counted
 * on first request and then updated incrementally. Invariant: the counts always match the current
 * tree.
 */

import type { HealthInput } from '../../catalog/service-health.js';
import { expectedOf } from '../../codec/balancing-fields.js';
import { decodeInstance, isInstancePath, servicePath } from '../../codec/instance.js';
import { decodeSettings } from '../../codec/settings.js';
import type { Departure } from '../../model/audit-records.js';
import type { TreeEvent } from '../../model/event.js';
import type { Revision } from '../../model/ids.js';
import { type ShownState, shownState } from '../../model/instance.js';
import { nameOf, parentPath } from '../../model/path.js';
import type { State } from '../../state/state-machine.js';
import type { StateCounts } from '../query.js';
import { Losses } from './connection-losses.js';

const NOTHING = new Uint8Array();

const ALL = {
  limit: Number.POSITIVE_INFINITY,
  bytesMax: Number.POSITIVE_INFINITY,
  withData: true,
};

export class RollCounts {
  readonly #state: State;
  /** The counts of each tracked service, by service path. */
  readonly #counted = new Map<string, Counted>();

  constructor(state: State) {
    this.#state = state;
  }

  /** Updates the counts from applied events. `time` is the timestamp of their log entry. */
  applied(events: readonly TreeEvent[], time: number): void {
    if (this.#counted.size === 0) return;
    for (const event of events) {
      if (isInstancePath(event.path)) this.#counted.get(parentPath(event.path)!)?.heed(event, time);
      else if (event.type === 'deleted') this.#counted.delete(event.path);
      else this.#counted.get(event.path)?.expect(expectedIn(event.data), time);
    }
  }

  /** Drops all counts. Called when the state machine is replaced. */
  forget(): void {
    this.#counted.clear();
  }

  /** Returns the instance counts of a service, given its full name. */
  of(service: string): StateCounts {
    return this.#of(service);
  }

  /**
   * Returns the inputs for a service's health evaluation. `service` is a full name, and `now` is in
   * milliseconds since the Unix epoch.
   */
  healthInputOf(service: string, now: number): Omit<HealthInput, 'calls'> {
    return this.#of(service).healthInput(() => this.#state.tree.departures(service), now);
  }

  #of(service: string): Counted {
    const path = servicePath(service);
    let counted = this.#counted.get(path);
    if (counted === undefined) {
      counted = this.#count(service, path);
      // No event would ever evict the entry of a service that does not exist.
      if (this.#state.tree.stat(path) !== undefined) this.#counted.set(path, counted);
    }
    return counted;
  }

  #count(service: string, path: string): Counted {
    const { tree } = this.#state;
    const nodes = tree.children(path, ALL)?.nodes ?? [];
    const counted = new Counted();
    for (const node of nodes) counted.set(nameOf(node.path), entryOf(node));
    const left = tree.departures(service).at(-1)?.time ?? 0;
    const own = tree.get(path);
    counted.expect(expectedIn(own?.data), own?.stat.modifyTime ?? 0);
    const latest = Math.max(left, counted.since);
    counted.since = nodes.reduce((time, { stat }) => Math.max(time, stat.modifyTime), latest);
    return counted;
  }
}

class Counted implements StateCounts {
  up = 0;
  starting = 0;
  draining = 0;
  down = 0;
  suspect = 0;
  since = 0;
  readonly #entries = new Map<string, Entry>();
  #expected = 0;
  #losses: Losses | undefined;

  healthInput(departures: () => readonly Departure[], now: number): Omit<HealthInput, 'calls'> {
    const { up, starting, draining, down, suspect } = this;
    this.#losses ??= new Losses(departures(), this.#entries, now);
    const expected = this.#expected;
    return { up, starting, draining, down, suspect, expected, ...this.#losses.at(now) };
  }

  /**
   * Sets the expected instance count. A change resets `since`, because the service may only now be
   * below the expected count.
   */
  expect(expected: number, time: number): void {
    if (expected !== this.#expected) this.since = time;
    this.#expected = expected;
  }

  heed(event: TreeEvent, time: number): void {
    const entry = event.type === 'deleted' ? undefined : entryOf(event);
    if (this.set(nameOf(event.path), entry)) this.since = time;
  }

  /** Returns whether the counts changed. */
  set(id: string, entry: Entry | undefined): boolean {
    const before = this.#entries.get(id);
    this.#losses = undefined;
    if (before !== undefined) this[FIELDS[before.state]]--;
    if (entry === undefined) this.#entries.delete(id);
    else {
      this[FIELDS[entry.state]]++;
      this.#entries.set(id, entry);
    }
    return before?.state !== entry?.state;
  }
}

interface Entry {
  readonly state: ShownState;
  readonly createRevision: Revision;
}

const FIELDS = {
  UP: 'up',
  STARTING: 'starting',
  DRAINING: 'draining',
  DOWN: 'down',
  SUSPECT: 'suspect',
} as const satisfies Record<ShownState, Exclude<keyof StateCounts, 'since'>>;

/**
 * Reads the expected instance count from the data of a service node, which holds the service
 * settings.
 */
function expectedIn(data: Uint8Array = NOTHING): number {
  return expectedOf(decodeSettings(data)?.fields ?? {});
}

/**
 * Returns the state and create revision of an instance node, or undefined if the node is not an
 * instance.
 */
function entryOf(node: Parameters<typeof decodeInstance>[0]): Entry | undefined {
  const instance = decodeInstance(node);
  return instance && { state: shownState(instance), createRevision: instance.createRevision };
}
