/**
 * Bounded in-memory record of how each service changed in the last hour: its instance count,
 * registrations, departures, rollout steps and configuration. It stores differences only, so an
 * unchanged service costs nothing, and earlier counts follow from the current one.
 */

import { isInstancePath, isServicePath, servicePath } from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import {
  type BulkChangeKind,
  CHANGE_KIND_BY_REASON,
} from '../../../common/model/cluster-events.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { Revision } from '../../../common/model/id-types.js';
import { CALLS_MINUTES } from '../../../common/model/limits.js';
import {
  extractNamespaceRoot,
  qualifyName,
  toClientPath,
} from '../../../common/model/namespace.js';
import { parentPath, ROOT } from '../../../common/model/path.js';
import type {
  ConfigChange,
  InstanceChanges,
  RolloutStep,
  ServiceHistory,
} from '../../../common/model/service-history.js';
import { DEPARTURE_REASONS } from '../../state/departed-instances.js';
import type { State } from '../../state/state-machine.js';
import {
  COMMON_ATTRIBUTE_CHARACTERS_MAX,
  COMMON_ATTRIBUTE_DATA_BYTES_MAX,
  SERVICE_HISTORY_ROW_BYTES,
  SERVICE_HISTORY_ROWS_MAX,
  SERVICE_HISTORY_SAMPLE_BYTES,
  SERVICE_HISTORY_SAMPLES_MAX,
} from '../limits.js';
import {
  type AppliedEntry,
  getPath,
  type Registration,
  type ServiceIndex,
} from './service-index.js';

const BYTES_MAX = SERVICE_HISTORY_ROWS_MAX * SERVICE_HISTORY_ROW_BYTES;
const MINUTE_MS = 60_000;
/** Captures the service in the path of its configuration, as its built-in role defines it. */
const CONFIG_PATH = /^(?:\/kv)?\/config\/([^/]+)/;

type VersionList = 'versions' | 'earlierVersions';

interface VersionSample {
  readonly version: string;
  /** The path of the instance, whose ACL decides who may see the version. */
  readonly path: string;
}

interface Row {
  /** Tells the service's namespace apart from an earlier one with the same name. */
  readonly namespaceRevision: number;
  netChange: number;
  upChange: number;
  lowestUpChange: number;
  readonly configChanges: ConfigChange[];
  readonly revision: Revision;
  /** The number of instances whose version tag was read, for each list of versions. */
  readonly sampleCounts: Record<VersionList, number>;
  readonly earlierVersions: VersionSample[];
  readonly changes: { [Kind in BulkChangeKind]?: InstanceChanges };
  readonly versions: VersionSample[];
  readonly rolloutSteps: RolloutStep[];
}

interface MinuteBucket {
  readonly time: number;
  /** The rows by service path. */
  readonly rows: Map<string, Row>;
  /** Its estimated memory in bytes. */
  size: number;
}

export class ServiceHistories implements ServiceIndex {
  readonly #state: State;
  /** Oldest first. */
  #minutes: MinuteBucket[] = [];
  #bytes = 0;
  #since = 0;

  constructor(state: State) {
    this.#state = state;
  }

  reset(time: number): void {
    this.#minutes = [];
    this.#bytes = 0;
    this.#since = time;
  }

  onApplied(entry: AppliedEntry): void {
    const { events, departures, time } = entry;
    for (const event of events) {
      if (event.type !== 'changed' && isInstancePath(event.path)) this.#recordCount(event, entry);
      else if (isServicePath(event.path)) this.#recordRollout(event, time);
      else if (event.path.includes('/config/')) this.#recordConfig(event, time);
    }
    for (const departure of departures) {
      const { node, departureCause } = departure;
      const kind = CHANGE_KIND_BY_REASON[DEPARTURE_REASONS[departureCause.cause]];
      const row = this.#getRow(parentPath(node.path)!, time);
      addChange(row, kind, time);
      this.#sampleVersion(row, 'earlierVersions', departure, entry);
      const successor = kind === 'replaced' && events.findLast(({ path }) => path === node.path);
      if (successor) this.#sampleVersion(row, 'versions', successor, entry);
    }
  }

  /** Records how one entry changed the number of UP instances of the service with this path. */
  recordUpChange(path: string, change: number, time: number): void {
    const row = this.#getRow(path, time);
    row.upChange += change;
    row.lowestUpChange = Math.min(row.lowestUpChange, row.upChange);
  }

  /**
   * Returns the history of a service, given its namespace-qualified name. It has only the versions
   * and configuration changes whose path is visible.
   */
  read(
    service: string,
    isVisible: (path: string) => boolean,
  ): Omit<ServiceHistory, 'up' | 'upCountedSince'> {
    const path = servicePath(service);
    const listVisible = (samples: readonly VersionSample[]) =>
      samples.filter((sample) => isVisible(sample.path)).map(({ version }) => version);
    const minutes = this.#listMinutes(path).map((minute) => ({
      ...minute,
      versions: listVisible(minute.versions),
      earlierVersions: listVisible(minute.earlierVersions),
      configChanges: minute.configChanges
        .filter((change) => isVisible(change.path))
        .map((change) => ({ ...change, path: toClientPath(change.path) })),
    }));
    return { since: this.#since, instances: this.#state.tree.regions.countLocal(path), minutes };
  }

  #listMinutes(path: string): (Row & { readonly time: number })[] {
    const namespaceRevision = this.#getNamespaceRevision(path);
    return this.#minutes.flatMap(({ time, rows }) => {
      const row = rows.get(path);
      return row?.namespaceRevision === namespaceRevision ? [{ time, ...row }] : [];
    });
  }

  #getNamespaceRevision(path: string): number {
    const root = extractNamespaceRoot(path);
    return root === ROOT ? 0 : (this.#state.tree.stat(root)?.createRevision ?? 0);
  }

  #recordCount(event: TreeEvent, entry: AppliedEntry): void {
    const { time } = entry;
    const { type, path } = event;
    if (type !== 'created' && type !== 'deleted') return;
    const row = this.#getRow(parentPath(path)!, time);
    row.netChange += type === 'created' ? 1 : -1;
    if (type === 'deleted') return;
    addChange(row, 'joined', time);
    this.#sampleVersion(row, 'versions', event, entry);
  }

  #recordConfig({ type, path, revision }: TreeEvent, time: number): void {
    const name = CONFIG_PATH.exec(toClientPath(path))?.[1];
    if (name === undefined) return;
    const service = servicePath(qualifyName(extractNamespaceRoot(path), name));
    if (this.#state.tree.stat(service) === undefined) return;
    // Record only the target of a write: skip the descendants of a recursive delete, and the parents
    // that were created implicitly.
    const parent = parentPath(path)!;
    if (CONFIG_PATH.test(toClientPath(parent)) && this.#state.tree.stat(parent) === undefined)
      return;
    const { configChanges } = this.#getRow(service, time);
    const last = configChanges.at(-1);
    if (last?.revision === revision && last.type === 'created' && last.path === parent)
      configChanges.pop();
    configChanges.push({ type, path, revision, time });
    if (configChanges.length > SERVICE_HISTORY_SAMPLES_MAX) configChanges.shift();
    this.#grow(2 * path.length);
  }

  #recordRollout({ type, path, data, revision }: TreeEvent, time: number): void {
    const rollout = type === 'deleted' ? undefined : decodeServiceNode(data).release.rollout;
    if (rollout === undefined) return;
    // Writes of the settings repeat the step, and so may the rollout itself.
    const previous = this.#listMinutes(path)
      .flatMap(({ rolloutSteps }) => rolloutSteps)
      .at(-1);
    const { split, state, steps, reason } = rollout;
    const isRepeat =
      previous === undefined
        ? rollout.since < time - MINUTE_MS
        : previous.state === state &&
          previous.split.seed === split.seed &&
          previous.split.weight === split.weight;
    if (isRepeat) return;
    const { rolloutSteps } = this.#getRow(path, time);
    rolloutSteps.push({ time, revision, split, state, steps, reason });
    if (rolloutSteps.length > SERVICE_HISTORY_SAMPLES_MAX) rolloutSteps.shift();
    // The texts and the list of steps are bounded only by the size of the release state.
    const bytes = 2 * (reason.length + split.tag.length + split.value.length) + 8 * steps.length;
    this.#grow(bytes);
  }

  #sampleVersion(row: Row, list: VersionList, source: Registration, entry: AppliedEntry): void {
    // Reading the data allocates, and most registrations of a burst are not sampled.
    if (row.sampleCounts[list] >= SERVICE_HISTORY_SAMPLES_MAX) return;
    if (source.data.length > COMMON_ATTRIBUTE_DATA_BYTES_MAX) return;
    row.sampleCounts[list]++;
    const version = entry.getSpec(source)?.tags.version;
    if (!version || version.length > COMMON_ATTRIBUTE_CHARACTERS_MAX) return;
    const isSame = (sample: VersionSample) => sample.version === version;
    if (row.versions.some(isSame) || row[list].some(isSame)) return;
    const path = getPath(source);
    row[list].push({ version, path });
    this.#grow(SERVICE_HISTORY_SAMPLE_BYTES + path.length + version.length);
  }

  #getRow(path: string, time: number): Row {
    const minuteStart = time - (time % MINUTE_MS);
    let bucket = this.#minutes.at(-1);
    if (bucket === undefined || bucket.time < minuteStart) {
      bucket = { time: minuteStart, rows: new Map(), size: 0 };
      this.#minutes.push(bucket);
    }
    const existingRow = bucket.rows.get(path);
    const namespaceRevision = this.#getNamespaceRevision(path);
    if (existingRow?.namespaceRevision === namespaceRevision) return existingRow;
    const row: Row = {
      namespaceRevision,
      netChange: 0,
      upChange: 0,
      lowestUpChange: 0,
      configChanges: [],
      revision: this.#state.tree.revision,
      sampleCounts: { versions: 0, earlierVersions: 0 },
      earlierVersions: [],
      changes: {},
      versions: [],
      rolloutSteps: [],
    };
    bucket.rows.set(path, row);
    this.#grow(SERVICE_HISTORY_ROW_BYTES);
    return row;
  }

  /** Counts bytes against the latest minute, unless it has just been evicted. */
  #grow(bytes: number): void {
    const bucket = this.#minutes.at(-1);
    if (bucket === undefined) return;
    bucket.size += bytes;
    this.#bytes += bytes;
    this.#evict(bucket.time - CALLS_MINUTES * MINUTE_MS);
  }

  /** Drops the minutes up to `expiredTime`, and then the oldest until the rows fit their limit. */
  #evict(expiredTime: number): void {
    for (let oldest = this.#minutes[0]; oldest !== undefined; oldest = this.#minutes[0]) {
      if (oldest.time > expiredTime && this.#bytes <= BYTES_MAX) return;
      this.#minutes.shift();
      this.#bytes -= oldest.size;
      this.#since = Math.max(this.#since, oldest.time + MINUTE_MS);
    }
  }
}

function addChange({ changes }: Row, kind: BulkChangeKind, time: number): void {
  changes[kind] = { time: changes[kind]?.time ?? time, count: (changes[kind]?.count ?? 0) + 1 };
}
