/**
 * The table of operator overrides. They are stored separately from instances, so that an override
 * outlives the instance that it applies to.
 */
import { instancePath } from '../codec/instance.js';
import type { OverrideRow } from '../codec/row.js';
import { OVERRIDES_MAX } from '../model/limits.js';
import type { Override, OverrideOf } from '../model/node.js';
import { compareNames } from '../model/path.js';
import { KeptRow, type TrackedRow, type Tracker } from './dirty-tracking.js';
import { PathTable } from './path-table.js';

type OverrideRecord = KeptRow<OverrideRow>;

export interface OverridesRequest {
  /** The service whose overrides to list. Empty selects all services. */
  readonly service: string;
  /** The "service/id" of the last override on the previous page, or empty for the first page. */
  readonly after: string;
  readonly limit: number;
  /** Filter for the overrides to return. Skipped overrides do not count against the page limit. */
  readonly isShown?: (override: OverrideOf) => boolean;
}

/** Operator overrides, keyed by the path of the instance. */
export class OverrideTable extends PathTable<OverrideRecord> {
  /** The overrides that have an expiry time. */
  readonly #timed = new Set<OverrideRecord>();
  /**
   * Lazily built list sorted by "service/id". It is discarded when an override is added or removed.
   */
  #sorted: readonly OverrideRecord[] | undefined;

  constructor(tracker: Tracker) {
    super(tracker, OVERRIDES_MAX);
  }

  get(path: string): Override | undefined {
    return this.byPath.size === 0 ? undefined : this.byPath.get(path)?.row.override;
  }

  *timed(): Iterable<OverrideOf> {
    for (const { row } of this.#timed) yield overrideOf(row);
  }

  page({ service, after, limit, isShown }: OverridesRequest) {
    const overrides: OverrideOf[] = [];
    for (const { row } of this.#inOrder()) {
      if (nameOfOverride(row) <= after) continue;
      if (service !== '' && row.service !== service) continue;
      const override = overrideOf(row);
      if (isShown?.(override) === false) continue;
      if (overrides.length >= limit) return { overrides, more: true };
      overrides.push(override);
    }
    return { overrides, more: false };
  }

  set(service: string, id: string, override: Override): void {
    const row: OverrideRow = { table: 'override', service, id, override };
    const record = this.byPath.get(instancePath(service, id));
    if (record === undefined) return this.tracker.created(this.load(row));
    this.tracker.touch(record);
    record.row = row;
    this.#noteTime(record);
  }

  override lift(path: string): boolean {
    this.#timed.delete(this.byPath.get(path)!);
    this.#sorted = undefined;
    return super.lift(path);
  }

  load(row: OverrideRow): TrackedRow {
    const path = instancePath(row.service, row.id);
    const record = new KeptRow(`v${path}`, row);
    this.byPath.set(path, record);
    this.#sorted = undefined;
    this.#noteTime(record);
    return record;
  }

  #noteTime(record: OverrideRecord): void {
    if (record.row.override.until > 0) this.#timed.add(record);
    else this.#timed.delete(record);
  }

  #inOrder(): readonly OverrideRecord[] {
    this.#sorted ??= [...this.byPath.values()].sort((a, b) =>
      compareNames(nameOfOverride(a.row), nameOfOverride(b.row)),
    );
    return this.#sorted;
  }
}

function overrideOf({ service, id, override }: OverrideRow): OverrideOf {
  return { service, id, override };
}

function nameOfOverride({ service, id }: OverrideRow): string {
  return `${service}/${id}`;
}
