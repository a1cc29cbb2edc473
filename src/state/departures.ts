/**
 * Replicated records of ended registrations, which explain why an instance disappeared. The table
 * retains the latest records of each service up to a total limit, and drops the oldest first.
 * Records outlive the service's node. The address is parsed from the instance's JSON only when the
 * record is read or hashed, because most records of a mass expiry are dropped before that.
 */

import { decodePlace } from '../codec/instance.js';
import { LEAVE_REASONS } from '../codec/leave-reason.js';
import type { DepartureRow } from '../codec/row.js';
import { formatHostPort } from '../lib/net/address.js';
import {
  type Author,
  type Departure,
  type DepartureReason,
  TOKEN_EXPIRED,
} from '../model/audit-records.js';
import type { Cause } from '../model/event.js';
import type { Revision } from '../model/ids.js';
import { DEPARTURES_MAX, DEPARTURES_PER_SERVICE_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { fullName, rootAbove } from '../model/namespace.js';
import { nameOf } from '../model/path.js';
import { PlainRow, type TrackedRow, type Tracker } from './dirty-tracking.js';
import type { NodeRecord } from './nodes.js';
import type { Rights } from './rbac/policy.js';
import type { SessionRecord } from './sessions.js';

/**
 * Maximum size of instance JSON that is parsed for its address, which takes a fraction of a
 * millisecond.
 */
const PLACE_DATA_BYTES_MAX = 64 * 1024;

/** A departure without the address and port, which come from the instance's JSON. */
export type DepartureFacts = Omit<Departure, 'address' | 'port'>;

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

export const NOWHERE: Endpoint = { address: '', port: 0 };

class DepartureRecord extends PlainRow {
  readonly facts: DepartureFacts;
  readonly ordinal: number;
  readonly rowKey: string;
  #place: Endpoint | Uint8Array;

  constructor(facts: DepartureFacts, ordinal: number, place: Endpoint | Uint8Array) {
    super();
    this.facts = facts;
    this.ordinal = ordinal;
    this.rowKey = `d${facts.revision}.${ordinal}`;
    this.#place = place;
  }

  /**
   * Returns the full departure, parsing the address and port from the instance's JSON on first use.
   */
  departure(): Departure {
    const { address, port } = this.#resolve();
    return { ...this.facts, address, port };
  }

  asRow(): DepartureRow {
    return { table: 'departure', ...this.departure(), ordinal: this.ordinal };
  }

  #resolve(): Endpoint {
    if ('address' in this.#place) return this.#place;
    this.#place = placeIn(this.#place);
    return this.#place;
  }
}

export type RecordedDeparture = Pick<DepartureRecord, 'facts' | 'departure'>;

export class DepartureTable {
  readonly #byService = new Map<string, DepartureRecord[]>();
  /**
   * All records in departure order, including dropped ones. The array is compacted when most of its
   * records have been dropped.
   */
  #order: DepartureRecord[] = [];
  #head = 0;
  #size = 0;
  readonly #tracker: Tracker;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#size;
  }

  *records(): Iterable<TrackedRow> {
    for (const list of this.#byService.values()) yield* list;
  }

  /** Yields the number of departure records of each service. */
  *counts(): Iterable<number> {
    for (const list of this.#byService.values()) yield list.length;
  }

  /** Returns a service's departures, oldest first, optionally only those of one instance id. */
  of(service: string, id?: string): Departure[] {
    const list = this.#byService.get(service) ?? [];
    const wanted = id === undefined ? list : list.filter(({ facts }) => facts.id === id);
    return wanted.map((record) => record.departure());
  }

  /** Yields the departures of all services after a revision, in departure order. */
  *since(revision: Revision): Iterable<RecordedDeparture> {
    for (const record of this.#order)
      if (!record.isRemoved && record.facts.revision > revision) yield record;
  }

  add(facts: DepartureFacts, place: Endpoint | Uint8Array): void {
    const last = this.#order.at(-1);
    const ordinal = last?.facts.revision === facts.revision ? last.ordinal + 1 : 0;
    const record = new DepartureRecord(facts, ordinal, place);
    if (place instanceof Uint8Array) this.#tracker.weigh(place.length);
    const list = this.#append(record);
    this.#tracker.created(record);
    if (list.length > DEPARTURES_PER_SERVICE_MAX) this.#drop(list.shift()!);
    else if (this.#size > DEPARTURES_MAX) this.#dropOldest();
    if (this.#order.length > 2 * this.#size + 64) this.#compact();
  }

  /** Adds a stored row. Rows must be loaded in departure order. */
  load(row: DepartureRow): TrackedRow {
    const { table: _, ordinal, address, port, ...facts } = row;
    const record = new DepartureRecord(facts, ordinal, { address, port });
    this.#append(record);
    return record;
  }

  #append(record: DepartureRecord): DepartureRecord[] {
    const { service } = record.facts;
    let list = this.#byService.get(service);
    if (list === undefined) {
      list = [];
      this.#byService.set(service, list);
    }
    list.push(record);
    this.#order.push(record);
    this.#size++;
    return list;
  }

  #drop(record: DepartureRecord): void {
    this.#tracker.removed(record);
    this.#size--;
  }

  /** Drops the oldest record overall, which is also the first in its service's list. */
  #dropOldest(): void {
    while (this.#order[this.#head]!.isRemoved) this.#head++;
    const record = this.#order[this.#head++]!;
    const { service } = record.facts;
    const list = this.#byService.get(service)!;
    list.shift();
    if (list.length === 0) this.#byService.delete(service);
    this.#drop(record);
  }

  #compact(): void {
    this.#order = this.#order.slice(this.#head).filter((record) => !record.isRemoved);
    this.#head = 0;
  }
}

/**
 * Parses the address and port from instance data. Data larger than any real registration is
 * probably application data and is not parsed.
 */
function placeIn(data: Uint8Array): Endpoint {
  const place = data.length > PLACE_DATA_BYTES_MAX ? undefined : decodePlace(data);
  return place === undefined || place.address.length > TEXT_BYTES_MAX ? NOWHERE : place;
}

/** Formats an endpoint as host:port, with an IPv6 address in brackets. */
export function placeText({ address, port }: Endpoint): string {
  return formatHostPort(address, port);
}

/**
 * Maps the cause of a change to a departure reason. After a takeover the id stays in the catalog,
 * and only the old registration has ended.
 */
export const DEPARTURE_REASONS: Readonly<Record<Cause, DepartureReason>> = {
  ...LEAVE_REASONS,
  takeover: 'replaced',
};

export interface Leave {
  readonly cause: Cause;
  readonly revision: Revision;
  readonly time: number;
  readonly hand: Author;
}

/** A registration that ends with the entry that is being applied. */
export interface Leaving {
  readonly node: NodeRecord;
  readonly owner: SessionRecord | undefined;
  readonly leave: Leave;
  readonly data: Uint8Array;
  /**
   * Details captured in advance for a takeover, because the new registration overwrites them in the
   * node.
   */
  readonly facts: DepartureFacts | undefined;
}

/**
 * Keeps only as many departures per service as the table retains, so that most of a mass expiry
 * needs no processing.
 */
export function lastOfEach(leaving: readonly Leaving[]): readonly Leaving[] {
  if (leaving.length <= DEPARTURES_PER_SERVICE_MAX) return leaving;
  const counts = new Map<NodeRecord | undefined, number>();
  const kept: Leaving[] = [];
  for (let i = leaving.length - 1; i >= 0; i--) {
    const one = leaving[i]!;
    const count = counts.get(one.node.parent) ?? 0;
    counts.set(one.node.parent, count + 1);
    if (count < DEPARTURES_PER_SERVICE_MAX) kept.push(one);
  }
  return kept.reverse();
}

/**
 * The ways in which a session can end after its client's credential is rejected. A member closes
 * the sessions that are bound to a stream.
 */
const ENDS_OF_REJECTED: readonly DepartureReason[] = ['closed', 'disconnected', 'expired'];

/**
 * Records token expiry as the cause of a departure if the owner's token has expired. Suspects are
 * excluded, because they timed out earlier.
 */
export function withTokenExpiry(
  facts: DepartureFacts,
  owner: SessionRecord | undefined,
  rights: Pick<Rights, 'hasExpiredToken'>,
): DepartureFacts {
  if (owner === undefined || owner.keeping !== undefined) return facts;
  const isCause =
    ENDS_OF_REJECTED.includes(facts.reason) && rights.hasExpiredToken(owner.identities, facts.time);
  return isCause ? { ...facts, actorReason: TOKEN_EXPIRED } : facts;
}

export function factsOf(
  node: NodeRecord,
  owner: SessionRecord | undefined,
  { cause, revision, time, hand }: Leave,
): DepartureFacts {
  const { stat } = node;
  return {
    service: fullName(rootAbove(node.path), nameOf(node.parent!.path)),
    id: nameOf(node.path),
    revision,
    time,
    reason: DEPARTURE_REASONS[cause],
    sequence: stat.sequence,
    createRevision: stat.createRevision,
    incarnation: stat.incarnation,
    session: stat.owner,
    timeoutMs: owner?.timeoutMs ?? 0,
    graceMs: owner?.graceMs ?? 0,
    member: owner?.member ?? '',
    actor: hand.actor,
    actorReason: hand.reason,
  };
}
