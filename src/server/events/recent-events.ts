/**
 * Bounded in-memory history of recent cluster events in the default namespace, as applied by this
 * member. After a restart it contains only what the replicated departure records provide; the other
 * members have the rest.
 */
import { decodeSpec, SERVICES_ROOT } from '../../codec/instance.js';
import { Fifo } from '../../lib/collections/queue.js';
import type { DepartureReason } from '../../model/audit-records.js';
import {
  type AttributeName,
  type BulkChangeEvent,
  type BulkChangeKind,
  type CommonAttribute,
  type LeaderEvent,
  MOVEMENT_OF,
  type Timeline,
  TRAITS,
} from '../../model/cluster-events.js';
import type { TreeEvent } from '../../model/event.js';
import { NO_INDEX, type Revision } from '../../model/ids.js';
import {
  CROWD_SAMPLE_MAX,
  TIMELINE_CROWDS_MAX,
  TIMELINE_LEADERS_MAX,
  TIMELINE_LEAVERS_MAX,
  TIMELINE_RECALLED_MAX,
  TRAIT_CHARACTERS_MAX,
  TRAIT_VALUES_MAX,
  TRAITS_DATA_BYTES_MAX,
} from '../../model/limits.js';
import { rootAbove } from '../../model/namespace.js';
import { isWithin, nameOf, parentPath, ROOT } from '../../model/path.js';
import { DEPARTURE_REASONS, type Leaving } from '../../state/departures.js';
import type { ApplyResult, State } from '../../state/state-machine.js';

export class RecentEvents {
  readonly departures = new DepartureCounts();
  readonly #state: State;
  readonly #since: number;
  readonly #crowds = new Fifo<Crowd>();
  /** Number of bulk changes created so far, used to number the next one. */
  #begun = 0;
  readonly #leavers = new Leavers();
  /** The latest bulk change of each kind, to which instances may still be added. */
  readonly #latest = new Map<BulkChangeKind, Crowd>();
  readonly #leaders = new Fifo<LeaderEvent>();
  /** The highest revision processed so far, whether applied or backfilled. */
  #seen: Revision = NO_INDEX;

  /** `now` is in milliseconds since the Unix epoch. */
  constructor(state: State, now: number) {
    this.#state = state;
    this.#since = now;
    this.recall();
  }

  applied({ applied, events, left }: ApplyResult, time: number): void {
    if (applied === undefined) return;
    this.#seen = applied.revision;
    for (const event of events) {
      if (isSuspectListed(event)) this.#add('suspect', this.#joiner(event, time));
      else if (isJoin(event) || isReclaim(event)) this.#add('joined', this.#joiner(event, time));
    }
    if (left !== undefined) for (const one of left) this.#leave(one);
  }

  /**
   * Backfills from the replicated departure records the departures that this member did not apply
   * itself, because it loaded a checkpoint.
   */
  recall(): void {
    const { tree } = this.#state;
    const missed = [...tree.departuresSince(this.#seen)].slice(-TIMELINE_RECALLED_MAX);
    for (const record of missed) {
      const { service, id, time, revision, reason } = record.facts;
      if (rootAbove(service) !== ROOT) continue;
      const traits = (): Traits => {
        const { address: host, member } = record.departure();
        return { service, reason, host, member };
      };
      this.#add(MOVEMENT_OF[reason], { name: `${service}/${id}`, time, revision, traits }, true);
    }
    this.#latest.clear();
    this.#seen = tree.revision;
  }

  /**
   * Records a leader change. `leader` is the leader's name, or empty if there is none. `now` is in
   * milliseconds since the Unix epoch.
   */
  follows(leader: string, term: number, now: number): void {
    const last = this.#leaders.at(this.#leaders.length - 1);
    if (last?.leader === leader && (last.term === term || leader === '')) return;
    const leaderlessMs = last?.leader === '' ? Math.max(0, now - last.time) : 0;
    this.#leaders.push({ type: 'leader', time: now, term, leader, leaderlessMs });
    if (this.#leaders.length > TIMELINE_LEADERS_MAX) this.#leaders.shift();
  }

  /**
   * Returns the events that lasted until `from` (milliseconds since the Unix epoch) or later. If
   * `instance` is given, returns only the bulk change in which it last left.
   */
  timeline(from: number, instance = ''): Timeline {
    if (instance !== '') {
      const events = this.#crowdOf(instance).filter(({ until }) => until >= from);
      return { since: this.#since, events };
    }
    const crowds = [...this.#crowds].filter(({ until }) => until >= from);
    const events = [
      ...crowds.map(({ event }) => event),
      ...[...this.#leaders].filter(({ time }) => time >= from),
    ];
    return { since: this.#since, events: events.sort((a, b) => a.time - b.time) };
  }

  /**
   * Returns the bulk change in which the instance last left, as a list with at most one element.
   */
  #crowdOf(instance: string): BulkChangeEvent[] {
    const number = this.#leavers.crowdOf(instance);
    const crowds = [...this.#crowds].filter((crowd) => crowd.number === number);
    return crowds.map(({ event }) => ({ ...event, names: [instance] }));
  }

  #leave({ node, owner, leave, data }: Leaving): void {
    if (rootAbove(node.path) !== ROOT) return;
    // A suspect that registers again has recovered, so this is not a replacement.
    if (leave.cause === 'takeover' && owner?.keeping === 'loss') return;
    const service = nameOf(node.parent!.path);
    const id = nameOf(node.path);
    const reason = DEPARTURE_REASONS[leave.cause];
    // Do not count departures from before startup: the log replays entries that were already
    // counted.
    if (leave.time >= this.#since) this.departures.add(service, reason);
    const traits = (): Traits => {
      return { ...traitsOf(service, id, data), reason, member: owner?.member ?? '' };
    };
    const { time, revision } = leave;
    this.#add(MOVEMENT_OF[reason], { name: `${service}/${id}`, time, revision, traits });
  }

  #joiner({ path, revision, data, stat }: TreeEvent, time: number): Mover {
    const service = nameOf(parentPath(path)!);
    const id = nameOf(path);
    const traits = (): Traits => {
      const { member = '' } = this.#state.tree.sessionInfo(stat.owner) ?? {};
      return { ...traitsOf(service, id, data), member };
    };
    return { name: `${service}/${id}`, time, revision, traits };
  }

  #add(type: BulkChangeKind, mover: Mover, isPartial = false): void {
    const latest = this.#latest.get(type);
    const isSame = latest?.takes(mover) === true;
    if (isSame) latest.add(mover);
    const crowd = isSame ? latest : this.#begin(type, mover, isPartial);
    if (type !== 'joined') this.#leavers.add(mover.name, crowd.number);
  }

  #begin(type: BulkChangeKind, first: Mover, isPartial: boolean): Crowd {
    const crowd = new Crowd(this.#begun++, type, first, isPartial);
    this.#latest.set(type, crowd);
    this.#crowds.push(crowd);
    if (this.#crowds.length > TIMELINE_CROWDS_MAX) this.#crowds.shift();
    return crowd;
  }
}

function traitsOf(service: string, id: string, data: Uint8Array): Traits {
  const isRead = data.length <= TRAITS_DATA_BYTES_MAX;
  const spec = isRead ? decodeSpec(service, id, data) : undefined;
  return { service, zone: spec?.zone, host: spec?.address, version: spec?.tags.version };
}

/** Number of elements when an instance path such as "/services/web/a" is split at slashes. */
const INSTANCE_DEPTH = 4;

/**
 * Returns whether the event lists a suspect. The cause 'loss' also ends a listing, by a deletion or
 * by state DOWN after a probe timeout.
 */
function isSuspectListed({ type, cause, path, data }: TreeEvent): boolean {
  if (cause !== 'loss' || type === 'deleted' || !isWithin(path, SERVICES_ROOT)) return false;
  return decodeSpec('', '', data)?.suspect === true;
}

/** A listed suspect registered again. An unlisted one has no node, and joins like any instance. */
function isReclaim({ cause, path }: TreeEvent): boolean {
  return cause === 'reclaim' && isWithin(path, SERVICES_ROOT);
}

/**
 * Returns whether the event registers a new instance. A node that has no data yet does not count.
 */
function isJoin(event: TreeEvent): boolean {
  const { type, path } = event;
  if (type !== 'created' && event.wasVacant !== true) return false;
  if (!isWithin(path, SERVICES_ROOT)) return false;
  return path.split('/').length === INSTANCE_DEPTH && event.data.length > 0;
}

/**
 * Maps each departed instance to the bulk change in which it last left. A bulk change names only
 * three instances and the replicated records keep fifty per service, which cannot explain 200
 * simultaneous departures. The map has two generations, and the older one is dropped as a whole.
 */
export class Leavers {
  /** Bulk change number by "service/id". */
  #latest = new Map<string, number>();
  #former: ReadonlyMap<string, number> = new Map();

  add(name: string, crowd: number): void {
    if (this.#latest.size >= TIMELINE_LEAVERS_MAX / 2) {
      this.#former = this.#latest;
      this.#latest = new Map();
    }
    this.#latest.set(name, crowd);
  }

  crowdOf(name: string): number | undefined {
    return this.#latest.get(name) ?? this.#former.get(name);
  }
}

/**
 * Maximum number of services with their own counters, the same as in other metrics. The rest are
 * summed under "(other)".
 */
const SERVICES_MAX = 100;
const OTHER = '(other)';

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
  begin(service: string): Counts {
    const name = this.#services.size < SERVICES_MAX ? service : OTHER;
    const known = this.#services.get(service) ?? this.#services.get(name);
    if (known !== undefined) return known;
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
    this.begin(service)[reason]++;
  }

  /**
   * Lists all counters. `services` are the existing services, which are included with 0 if they
   * have no departures.
   */
  all(services: readonly string[] = []): DepartureCount[] {
    for (const service of services) this.begin(service);
    return [...this.#services].flatMap(([service, counts]) =>
      Object.entries(counts).map(([reason, count]) => ({ service, reason, count })),
    );
  }
}

/** An instance change within this time of the previous one belongs to the same bulk change. */
const GAP_MS = 10_000;
/** Maximum duration of a bulk change, so that an hour-long rolling update is not a single event. */
const SPAN_MS = 60_000;
const NAMES_MAX = 3;
/** Number of most common values to report per attribute. */
const SHARES_MAX = 3;
/** After CROWD_SAMPLE_MAX instances, only one in this many is sampled for attributes. */
const SAMPLED_OF = 16;

type Traits = { readonly [Name in AttributeName]?: string | undefined };

interface Mover {
  /** The instance name, as "service/id". */
  readonly name: string;
  readonly time: number;
  readonly revision: Revision;
  /** Returns the instance's attributes. Called only for sampled instances. */
  readonly traits: () => Traits;
}

type Facts = {
  -readonly [Name in keyof Omit<
    BulkChangeEvent,
    'names' | 'commonAttributes'
  >]: BulkChangeEvent[Name];
};

/**
 * Aggregates instances that joined or left together, with the attributes they have in common. For
 * example, 200 instances lost with their zone become one small event that names the zone.
 */
class Crowd {
  /** Sequence number, unique on this member. */
  readonly number: number;
  readonly #facts: Facts;
  readonly #names: string[] = [];
  readonly #shares = new Map<AttributeName, Map<string, number>>();
  #event: BulkChangeEvent | undefined;

  constructor(number: number, type: BulkChangeKind, first: Mover, isPartial: boolean) {
    this.number = number;
    const { time, revision } = first;
    this.#facts = { type, time, until: time, revision, count: 0, sample: 0, isPartial };
    this.add(first);
  }

  takes({ time }: Mover): boolean {
    return time - this.until <= GAP_MS && time - this.#facts.time <= SPAN_MS;
  }

  add({ name, time, revision, traits }: Mover): void {
    const facts = this.#facts;
    this.#event = undefined;
    facts.count++;
    facts.until = time;
    facts.revision = revision;
    if (this.#names.length < NAMES_MAX) this.#names.push(name);
    if (facts.count > CROWD_SAMPLE_MAX && facts.count % SAMPLED_OF !== 0) return;
    facts.sample++;
    const shown = traits();
    for (const trait of TRAITS) if (shown[trait]) this.#note(trait, shown[trait]);
  }

  get until(): number {
    return this.#facts.until;
  }

  /** The aggregated event, cached until another instance is added. */
  get event(): BulkChangeEvent {
    const shares = () => [...this.#shares].flatMap(([trait, counts]) => largest(trait, counts));
    this.#event ??= { ...this.#facts, names: [...this.#names], commonAttributes: shares() };
    return this.#event;
  }

  /**
   * Counts an attribute value. New values beyond the limit are ignored, because an attribute with
   * that many values is not a common one.
   */
  #note(trait: AttributeName, value: string): void {
    if (value.length > TRAIT_CHARACTERS_MAX) return;
    let counts = this.#shares.get(trait);
    if (counts === undefined) {
      counts = new Map();
      this.#shares.set(trait, counts);
    }
    const count = counts.get(value);
    if (count !== undefined || counts.size < TRAIT_VALUES_MAX) counts.set(value, (count ?? 0) + 1);
  }
}

function largest(name: AttributeName, counts: ReadonlyMap<string, number>): CommonAttribute[] {
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, SHARES_MAX)
    .map(([value, count]) => ({ name, value, count }));
}
