/**
 * Immutable indexes of the whole catalog. Each is derived from that of an earlier state, so that its
 * cost depends on the services that have changed.
 */
import type { CatalogState } from '../../../common/catalog/catalog-reader.js';
import { getMemoryBudgets } from '../../../common/lib/memory/process-memory.js';
import { runInSlices, type SliceTime, type Steps } from '../../../common/lib/time/time-slicing.js';

export type Catalog = Pick<CatalogState, 'services' | 'versionPolicies' | 'readerKey'>;

/** Maximum number of clients with a partial catalog whose last index is retained. */
const PARTIAL_READERS_MAX = 16;
/** Measured memory of an instance in all indexes together. */
const INDEXED_INSTANCE_BYTES = 256;

export interface CatalogChange {
  readonly before: Catalog;
  readonly after: Catalog;
  /** The services that were added or removed, or whose instances or version policy differ. */
  readonly names: ReadonlySet<string>;
}

export const EMPTY_CATALOG: Catalog = { services: new Map(), versionPolicies: new Map() };

/** Estimates the memory of the indexes that may be built from these services, and live as long. */
export function estimateIndexBytes(services: Catalog['services']): number {
  let count = 0;
  for (const { length } of services.values()) count += length;
  return count * INDEXED_INSTANCE_BYTES;
}

export function compareCatalogs(before: Catalog, after: Catalog): CatalogChange {
  const names = new Set<string>();
  addChangedKeys(before.services, after.services, names);
  addChangedKeys(before.versionPolicies, after.versionPolicies, names);
  return { before, after, names };
}

function addChangedKeys(
  before: ReadonlyMap<string, object>,
  after: ReadonlyMap<string, object>,
  keys: Set<string>,
): void {
  if (before === after) return;
  let commonCount = 0;
  after.forEach((value, key) => {
    const previous = before.get(key);
    if (previous !== undefined) commonCount++;
    if (previous !== value) keys.add(key);
  });
  if (commonCount < before.size)
    for (const key of before.keys()) if (!after.has(key)) keys.add(key);
}

/**
 * Returns a function that resolves with the index of a catalog. `update` must not modify the earlier
 * index, and its result must not depend on which state that was.
 */
export function createCatalogIndex<Index>(
  empty: Index,
  update: (index: Index, change: CatalogChange) => Steps<Index>,
): (catalog: Catalog, time: SliceTime) => Promise<Index> {
  const initial = { catalog: EMPTY_CATALOG, index: empty };
  /** States that share an instance list form a series, whose updates run one at a time. */
  type SeriesByList = WeakMap<object, { latest: Promise<typeof initial> }>;
  const fullSeries: SeriesByList = new WeakMap();
  /** In one series, a full and a partial catalog would undo each other's updates. */
  const partialSeries = new Map<string, { seriesByList: SeriesByList; bytes: number }>();
  /** Returns a client's series, and evicts the least recently used others beyond the limits. */
  const usePartialSeries = (readerKey: string, services: Catalog['services']): SeriesByList => {
    const seriesByList = partialSeries.get(readerKey)?.seriesByList ?? new WeakMap();
    const bytes = estimateIndexBytes(services);
    partialSeries.delete(readerKey);
    let totalBytes = [...partialSeries.values()].reduce((sum, other) => sum + other.bytes, bytes);
    for (const [key, other] of partialSeries) {
      if (
        partialSeries.size < PARTIAL_READERS_MAX &&
        totalBytes <= getMemoryBudgets().partialIndexes
      )
        break;
      partialSeries.delete(key);
      totalBytes -= other.bytes;
    }
    partialSeries.set(readerKey, { seriesByList, bytes });
    return seriesByList;
  };
  const indexes = new WeakMap<object, Promise<Index>>();
  const findSeries = ({ services }: Catalog, seriesByList: SeriesByList) => {
    for (const list of services.values())
      if (seriesByList.has(list)) return seriesByList.get(list)!;
    const series = { latest: Promise.resolve(initial) };
    for (const list of services.values()) seriesByList.set(list, series);
    return series;
  };
  return (catalog, time) => {
    const { services, readerKey } = catalog;
    if (indexes.has(services)) return indexes.get(services)!;
    const seriesByList =
      readerKey === undefined ? fullSeries : usePartialSeries(readerKey, services);
    const series = findSeries(catalog, seriesByList);
    const result = series.latest.then((previous) => {
      const change = compareCatalogs(previous.catalog, catalog);
      for (const name of change.names)
        if (services.has(name)) seriesByList.set(services.get(name)!, series);
      return runInSlices(update(previous.index, change), time);
    });
    series.latest = result.then((index) => ({ catalog, index })).catch(() => initial);
    indexes.set(services, result);
    return result;
  };
}
