/**
 * Bounded in-memory history of recent cluster events (instances joining or leaving, changes of
 * health, and leader changes) in the default namespace. After a restart, only deregistrations are
 * restored, from the replicated state; other members still have the remaining events.
 */

import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import type { DepartureReason } from '../../../common/model/audit-records.js';
import {
  type AttributeName,
  type BulkChangeEvent,
  type BulkChangeKind,
  CHANGE_KIND_BY_REASON,
  COMMON_ATTRIBUTE_NAMES,
  type CommonAttribute,
  type LeaderEvent,
  type RecentEvents as RecentEventList,
} from '../../../common/model/cluster-events.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { getHostName } from '../../../common/model/hosts.js';
import { NO_INDEX, type Revision } from '../../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { isWithin, lastPathSegment, parentPath, ROOT } from '../../../common/model/path.js';
import { endsWithCopyId } from '../../../common/model/regions.js';
import { DEPARTURE_REASONS, type PendingDeparture } from '../../state/departed-instances.js';
import type { State } from '../../state/state-machine.js';
import {
  type AppliedEntry,
  getPath,
  type Registration,
  type ServiceIndex,
} from '../indexes/service-index.js';
import {
  BULK_CHANGE_EVENTS_MAX,
  BULK_CHANGE_SAMPLE_MAX,
  COMMON_ATTRIBUTE_CHARACTERS_MAX,
  COMMON_ATTRIBUTE_DATA_BYTES_MAX,
  COMMON_ATTRIBUTE_VALUES_MAX,
  LEADER_EVENTS_MAX,
  REPLAYED_DEPARTURES_MAX,
  SEARCHABLE_CHANGES_MAX,
  TRACKED_DEPARTED_INSTANCES_MAX,
} from '../limits.js';
import { HealthEvents } from './health-events.js';
import { PrimaryEvents } from './primary-events.js';
import { RegionEvents } from './region-events.js';

export class RecentEvents implements ServiceIndex {
  readonly departures = new DepartureCounts();
  readonly #state: State;
  readonly #since: number;
  readonly #bulkChanges = new Fifo<BulkChange>();
  /**
   * Sequence number for the next bulk change (a group of instances that joined or left together).
   */
  #nextBulkChangeNumber = 0;
  /** The latest instances of the bulk changes, each of which names only its first few. */
  readonly #searchable = new Fifo<SearchableChange>();
  readonly #departureIndex = new DepartureIndex();
  /** The bulk change that last counted each suspect, which the leader may unlist and list again. */
  readonly #suspectIndex = new DepartureIndex();
  /**
   * The latest bulk change (a group of instances that joined or left together) of each kind.
   * Further instances may still be added to it.
   */
  readonly #latest = new Map<BulkChangeKind, BulkChange>();
  readonly #healthEvents = new HealthEvents();
  readonly #primaryEvents = new PrimaryEvents();
  readonly #regionEvents = new RegionEvents();
  readonly #leaders = new Fifo<LeaderEvent>();
  /** The highest revision processed so far, whether applied or backfilled. */
  #seenRevision: Revision = NO_INDEX;

  /** `now` is in milliseconds since the Unix epoch. */
  constructor(state: State, now: number) {
    this.#state = state;
    this.#since = now;
    this.reset();
  }

  onApplied(entry: AppliedEntry): void {
    const { revision, events, departures, time } = entry;
    if (revision === undefined) return;
    this.#seenRevision = revision;
    for (const event of events) {
      this.#healthEvents.onEvent(event, time);
      if (isSuspectListed(event, entry)) this.#add('suspect', this.#toJoinChange(event, entry));
      else if (isJoin(event) || isReclaim(event))
        this.#add('joined', this.#toJoinChange(event, entry));
    }
    this.#primaryEvents.onEvents(events, time);
    this.#regionEvents.onApplied(this.#state.tree, time);
    for (const departure of departures) this.#recordDeparture(departure, entry);
  }

  /**
   * Adds the instance deregistrations that this member missed because it loaded a checkpoint
   * instead of applying their log entries. They are read from the departure records in the
   * replicated state.
   */
  reset(): void {
    const { tree } = this.#state;
    const missedDepartures = [...tree.departuresSince(this.#seenRevision)].slice(
      -REPLAYED_DEPARTURES_MAX,
    );
    for (const record of missedDepartures) {
      const { service, id, time, revision, reason } = record.details;
      if (extractNamespaceRoot(service) !== ROOT) continue;
      const getAttributes = (): InstanceAttributes => {
        const { host, address, member } = record.departure();
        return { service, reason, host: host ?? address, member };
      };
      this.#add(
        CHANGE_KIND_BY_REASON[reason],
        { name: `${service}/${id}`, time, revision, getAttributes },
        true,
      );
    }
    this.#latest.clear();
    this.#healthEvents.reset(tree.instanceHealth());
    this.#primaryEvents.reset(tree.instanceHealth());
    this.#regionEvents.reset(tree);
    this.#seenRevision = tree.revision;
  }

  /**
   * Records a leader change. `leader` is the leader's name, or empty if there is none. `now` is in
   * milliseconds since the Unix epoch.
   */
  recordLeader(leader: string, term: number, now: number): void {
    const lastLeaderEvent = this.#leaders.at(this.#leaders.length - 1);
    if (lastLeaderEvent?.leader === leader && (lastLeaderEvent.term === term || leader === ''))
      return;
    const leaderlessMs =
      lastLeaderEvent?.leader === '' ? Math.max(0, now - lastLeaderEvent.time) : 0;
    this.#leaders.push({ type: 'leader', time: now, term, leader, leaderlessMs });
    if (this.#leaders.length > LEADER_EVENTS_MAX) this.#leaders.shift();
  }

  /**
   * Returns the events that lasted until `from` (milliseconds since the Unix epoch) or later. If
   * `instance` is given, returns only the bulk change in which it last left. With `find`, bulk
   * changes list the instances whose name or host contains it, and the instance with that name gets
   * health events even for changes that are summed with others.
   */
  timeline(from: number, instance = '', find = ''): RecentEventList {
    if (instance !== '') {
      const events = this.#findDepartureEvent(instance).filter(({ until }) => until >= from);
      return { since: this.#since, events };
    }
    const bulkChanges = [...this.#bulkChanges].filter(({ until }) => until >= from);
    const matchesByNumber = this.#findMatches(find.toLowerCase());
    const events = [
      ...bulkChanges.map(({ event, number }) => {
        const matches = matchesByNumber.get(number);
        return matches === undefined ? event : { ...event, matches };
      }),
      ...this.#healthEvents.since(from, find.toLowerCase()),
      ...this.#primaryEvents.since(from),
      ...this.#regionEvents.since(from),
      ...[...this.#leaders].filter(({ time }) => time >= from),
    ];
    return { since: this.#since, events: events.sort((a, b) => a.time - b.time) };
  }

  /** Returns the first few matching instances of each bulk change, by its sequence number. */
  #findMatches(text: string): ReadonlyMap<number, readonly string[]> {
    const matchesByNumber = new Map<number, string[]>();
    if (text === '') return matchesByNumber;
    for (const { name, host, number } of this.#searchable) {
      const label = host ? `${name} on ${host}` : name;
      const matches = matchesByNumber.get(number) ?? [];
      if (matches.length < NAMES_MAX && label.toLowerCase().includes(text))
        matchesByNumber.set(number, [...matches, label]);
    }
    return matchesByNumber;
  }

  /**
   * Returns the event that records the instance's most recent deregistration, as a list with at
   * most one element.
   */
  #findDepartureEvent(instance: string): BulkChangeEvent[] {
    const number = this.#departureIndex.getBulkChangeNumber(instance);
    const bulkChanges = [...this.#bulkChanges].filter((bulkChange) => bulkChange.number === number);
    return bulkChanges.map(({ event }) => ({ ...event, names: [instance] }));
  }

  #recordDeparture(departure: PendingDeparture, entry: AppliedEntry): void {
    const { node, owner, departureCause, agentHost } = departure;
    if (extractNamespaceRoot(node.path) !== ROOT) return;
    // When a suspect registers again, it has recovered, so do not record it as replaced.
    if (departureCause.cause === 'takeover' && owner?.placeholderKind === 'loss') return;
    const service = lastPathSegment(node.parent!.path);
    const id = lastPathSegment(node.path);
    const reason = DEPARTURE_REASONS[departureCause.cause];
    // Do not count departures from before startup: the log replays entries that were already
    // counted.
    if (departureCause.time >= this.#since) this.departures.add(service, reason);
    const getAttributes = (): InstanceAttributes => {
      return {
        ...decodeAttributes(departure, entry, agentHost),
        reason,
        member: owner?.member ?? '',
      };
    };
    const { time, revision } = departureCause;
    this.#add(CHANGE_KIND_BY_REASON[reason], {
      name: `${service}/${id}`,
      time,
      revision,
      getAttributes,
    });
  }

  #toJoinChange(event: TreeEvent, entry: AppliedEntry): InstanceChange {
    const { time } = entry;
    const { path, revision } = event;
    const getAttributes = (): InstanceAttributes => {
      const { member = '' } = this.#state.tree.sessionInfo(event.stat.owner) ?? {};
      const agentHost = this.#state.tree.extensions.get(path)?.health.annotations?.host;
      return { ...decodeAttributes(event, entry, agentHost), member };
    };
    return { name: path.slice(SERVICES_ROOT.length + 1), time, revision, getAttributes };
  }

  #add(type: BulkChangeKind, change: InstanceChange, isPartial = false): void {
    const latestBulkChange = this.#latest.get(type);
    const extendsLatest = latestBulkChange?.accepts(change) === true;
    const isCounted =
      type === 'suspect' &&
      this.#suspectIndex.getBulkChangeNumber(change.name) === latestBulkChange?.number;
    const bulkChange = extendsLatest
      ? latestBulkChange
      : this.#startBulkChange(type, change, isPartial);
    if (!extendsLatest || !isCounted) {
      const host = bulkChange.add(change)?.host;
      this.#searchable.push({ name: change.name, host, number: bulkChange.number });
      if (this.#searchable.length > SEARCHABLE_CHANGES_MAX) this.#searchable.shift();
    }
    if (type !== 'joined') this.#departureIndex.add(change.name, bulkChange.number);
    if (type === 'suspect') this.#suspectIndex.add(change.name, bulkChange.number);
  }

  #startBulkChange(
    type: BulkChangeKind,
    firstChange: InstanceChange,
    isPartial: boolean,
  ): BulkChange {
    const bulkChange = new BulkChange(this.#nextBulkChangeNumber++, type, firstChange, isPartial);
    this.#latest.set(type, bulkChange);
    this.#bulkChanges.push(bulkChange);
    if (this.#bulkChanges.length > BULK_CHANGE_EVENTS_MAX) this.#bulkChanges.shift();
    return bulkChange;
  }
}

function decodeAttributes(
  source: Registration,
  entry: AppliedEntry,
  agentHost: string | undefined,
): InstanceAttributes {
  const service = lastPathSegment(parentPath(getPath(source))!);
  const isSmallEnough = source.data.length <= COMMON_ATTRIBUTE_DATA_BYTES_MAX;
  const spec = isSmallEnough ? entry.getSpec(source) : undefined;
  const host = agentHost ?? (spec && getHostName(spec));
  return { service, zone: spec?.zone, host, version: spec?.tags.version };
}

/** Matches an instance path in the default namespace, such as "/services/web/a". */
const INSTANCE_PATH = new RegExp(`^${SERVICES_ROOT}/[^/]+/[^/]+$`);

/**
 * Returns whether the event adds a suspect to the catalog. The cause 'loss' alone is not enough,
 * because it is also used when a suspect is deleted or marked DOWN.
 */
function isSuspectListed(event: TreeEvent, entry: AppliedEntry): boolean {
  const { type, cause, path } = event;
  if (cause !== 'loss' || type === 'deleted' || !isWithin(path, SERVICES_ROOT)) return false;
  return entry.getSpec(event)?.marker !== undefined;
}

/**
 * Returns whether the event re-registers a suspect: a timed-out instance that was still listed in
 * the catalog. An instance that is no longer listed counts as an ordinary join.
 */
function isReclaim({ cause, path }: TreeEvent): boolean {
  return cause === 'reclaim' && isWithin(path, SERVICES_ROOT);
}

/**
 * Returns whether the event registers a new instance. A node that has no data yet does not count.
 */
function isJoin(event: TreeEvent): boolean {
  const { type, path } = event;
  if (type !== 'created' && event.wasVacant !== true) return false;
  return INSTANCE_PATH.test(path) && !endsWithCopyId(path) && event.data.length > 0;
}

/**
 * Maps each deregistered instance to the bulk change (a group of instances that left together) that
 * last included it. The index is needed because a bulk change stores only three names, and the
 * replicated state only fifty departures per service. To bound memory, entries are kept in two
 * maps, and the older map is dropped when the newer one is full.
 */
export class DepartureIndex {
  /**
   * Maps an instance name ("service/id") to the sequence number of the event in which the instance
   * left.
   */
  #latest = new Map<string, number>();
  #previous: ReadonlyMap<string, number> = new Map();

  add(name: string, bulkChangeNumber: number): void {
    if (this.#latest.size >= TRACKED_DEPARTED_INSTANCES_MAX / 2) {
      this.#previous = this.#latest;
      this.#latest = new Map();
    }
    this.#latest.set(name, bulkChangeNumber);
  }

  getBulkChangeNumber(name: string): number | undefined {
    return this.#latest.get(name) ?? this.#previous.get(name);
  }
}

/**
 * Maximum number of services with their own counters, the same as in other metrics. The rest are
 * summed under "(other)".
 */
const COUNTED_SERVICES_MAX = 100;
const OTHER_SERVICES_LABEL = '(other)';

type Counts = Record<DepartureReason, number>;

export interface DepartureCount {
  readonly service: string;
  readonly reason: string;
  readonly count: number;
}

/**
 * Counts ended registrations since startup, by service and reason. A service keeps its own counter
 * until the member restarts, because moving a count between labels would look like new departures.
 */
export class DepartureCounts {
  readonly #services = new Map<string, Counts>();

  /**
   * Returns a service's counters, creating them at 0 so that the first departure shows as an
   * increase.
   */
  getOrCreate(service: string): Counts {
    const name = this.#services.size < COUNTED_SERVICES_MAX ? service : OTHER_SERVICES_LABEL;
    const existing = this.#services.get(service) ?? this.#services.get(name);
    if (existing !== undefined) return existing;
    const counts = {
      closed: 0,
      disconnected: 0,
      expired: 0,
      deregistered: 0,
      revoked: 0,
      restored: 0,
      replaced: 0,
    };
    this.#services.set(name, counts);
    return counts;
  }

  add(service: string, reason: DepartureReason): void {
    this.getOrCreate(service)[reason]++;
  }

  /**
   * Lists all counters. `services` are the existing services, which are included with 0 if they
   * have no departures.
   */
  list(services: readonly string[] = []): DepartureCount[] {
    for (const service of services) this.getOrCreate(service);
    return [...this.#services].flatMap(([service, counts]) =>
      Object.entries(counts).map(([reason, count]) => ({ service, reason, count })),
    );
  }
}

/**
 * Instances that join or leave at most this long after one another are grouped into one event (a
 * bulk change).
 */
const BULK_CHANGE_GAP_MS = 10_000;
/** Maximum duration of a bulk change, so that an hour-long rolling update is not a single event. */
const BULK_CHANGE_SPAN_MS = 60_000;
const NAMES_MAX = 3;
/** Number of most common values to report per attribute. */
const TOP_VALUES_MAX = 3;
/**
 * In a group of more than BULK_CHANGE_SAMPLE_MAX instances that join or leave together, only one
 * further instance in this many is sampled for common attributes such as the zone. It is prime, so
 * that instances that alternate between zones are sampled from each.
 */
const SAMPLING_INTERVAL = 61;

type InstanceAttributes = { readonly [Name in AttributeName]?: string | undefined };

interface InstanceChange {
  /** The instance name, as "service/id". */
  readonly name: string;
  readonly time: number;
  readonly revision: Revision;
  /** Returns the instance's attributes. Called only for sampled instances. */
  readonly getAttributes: () => InstanceAttributes;
}

interface SearchableChange {
  /** The instance name, as "service/id". */
  readonly name: string;
  /** Undefined if the instance was not sampled. */
  readonly host: string | undefined;
  /** The sequence number of its bulk change. */
  readonly number: number;
}

type BulkChangeStats = {
  -readonly [Name in keyof Omit<
    BulkChangeEvent,
    'names' | 'commonAttributes'
  >]: BulkChangeEvent[Name];
};

/**
 * Aggregates instances that joined or left together, with the attributes they have in common. For
 * example, 200 instances lost with their zone become one small event that names the zone.
 */
class BulkChange {
  /** Sequence number, unique on this member. */
  readonly number: number;
  readonly #stats: BulkChangeStats;
  readonly #names: string[] = [];
  readonly #attributeCounts = new Map<AttributeName, Map<string, number>>();
  #event: BulkChangeEvent | undefined;

  constructor(
    number: number,
    type: BulkChangeKind,
    firstChange: InstanceChange,
    isPartial: boolean,
  ) {
    this.number = number;
    const { time, revision } = firstChange;
    this.#stats = { type, time, until: time, revision, count: 0, sample: 0, isPartial };
  }

  accepts({ time }: InstanceChange): boolean {
    return (
      time - this.until <= BULK_CHANGE_GAP_MS && time - this.#stats.time <= BULK_CHANGE_SPAN_MS
    );
  }

  /** Counts an instance. Returns its attributes if it is sampled. */
  add({ name, time, revision, getAttributes }: InstanceChange): InstanceAttributes | undefined {
    const stats = this.#stats;
    this.#event = undefined;
    stats.count++;
    stats.until = time;
    stats.revision = revision;
    if (this.#names.length < NAMES_MAX) this.#names.push(name);
    if (stats.count > BULK_CHANGE_SAMPLE_MAX && stats.count % SAMPLING_INTERVAL !== 0)
      return undefined;
    stats.sample++;
    const attributes = getAttributes();
    for (const attribute of COMMON_ATTRIBUTE_NAMES)
      if (attributes[attribute]) this.#countAttribute(attribute, attributes[attribute]);
    return attributes;
  }

  get until(): number {
    return this.#stats.until;
  }

  /** The aggregated event, cached until another instance is added. */
  get event(): BulkChangeEvent {
    const getCommonAttributes = () =>
      [...this.#attributeCounts].flatMap(([attribute, counts]) =>
        mostCommonValues(attribute, counts),
      );
    this.#event ??= {
      ...this.#stats,
      names: [...this.#names],
      commonAttributes: getCommonAttributes(),
    };
    return this.#event;
  }

  /**
   * Increments the count of an attribute value, such as a zone name. Once the attribute has the
   * maximum number of distinct values, new values are ignored, because the instances clearly do not
   * share it.
   */
  #countAttribute(attribute: AttributeName, value: string): void {
    if (value.length > COMMON_ATTRIBUTE_CHARACTERS_MAX) return;
    const counts = this.#attributeCounts.getOrInsertComputed(attribute, () => new Map());
    const count = counts.get(value);
    if (count !== undefined || counts.size < COMMON_ATTRIBUTE_VALUES_MAX)
      counts.set(value, (count ?? 0) + 1);
  }
}

function mostCommonValues(
  name: AttributeName,
  counts: ReadonlyMap<string, number>,
): CommonAttribute[] {
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, TOP_VALUES_MAX)
    .map(([value, count]) => ({ name, value, count }));
}
