/**
 * The replicated history of departures: records of when and why an instance was deregistered. The
 * table keeps the latest records of each service, even after the service is deleted, and drops the
 * oldest when full. An instance's address is parsed from its JSON lazily, because a mass session
 * expiry drops most records unread.
 */

import type { DepartureRow } from '../../common/codec/checkpoint-row.js';
import { decodeLocation } from '../../common/codec/instance.js';
import { LEAVE_REASONS } from '../../common/codec/leave-reason.js';
import { formatHostPort } from '../../common/lib/net/address.js';
import {
  type ChangeAuthor,
  type Departure,
  type DepartureReason,
  TOKEN_EXPIRED,
} from '../../common/model/audit-records.js';
import { isPossibleLoss } from '../../common/model/cluster-events.js';
import type { Cause } from '../../common/model/event.js';
import type { Revision } from '../../common/model/id-types.js';
import { DEPARTURES_PER_SERVICE_MAX, TEXT_BYTES_MAX } from '../../common/model/limits.js';
import { extractNamespaceRoot, qualifyName } from '../../common/model/namespace.js';
import { lastPathSegment } from '../../common/model/path.js';
import { type DirtyTracker, PlainRow, type TrackedRow } from './dirty-tracking.js';
import { DEPARTURES_MAX } from './limits.js';
import type { NodeRecord } from './node-table.js';
import type { RbacPolicy } from './rbac/policy.js';
import type { SessionRecord } from './sessions.js';

/**
 * Maximum size of instance JSON that is parsed for its address, which takes a fraction of a
 * millisecond.
 */
const ADDRESS_PARSE_BYTES_MAX = 64 * 1024;
/** Maximum number of dropped records that are still in memory, as a share of the retained ones. */
const DROPPED_SHARE_MAX = 1 / 32;

/**
 * The record of a deregistered instance, without its address and port, which are parsed lazily from
 * the instance's JSON.
 */
export type DepartureDetails = Omit<Departure, 'address' | 'port'>;

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** An endpoint with the host that its instance named, which is empty if it named none. */
type NamedEndpoint = Endpoint & { readonly host?: string | undefined };

const UNKNOWN_ENDPOINT: Endpoint = { address: '', port: 0 };

class DepartureRecord extends PlainRow {
  readonly details: DepartureDetails;
  readonly ordinal: number;
  readonly rowKey: string;
  readonly #recordsHost: boolean;
  #endpointOrData: NamedEndpoint | Uint8Array;

  constructor(
    details: DepartureDetails,
    ordinal: number,
    endpoint: Endpoint | Uint8Array,
    recordsHost = false,
  ) {
    super();
    this.#recordsHost = recordsHost;
    this.details = details;
    this.ordinal = ordinal;
    this.rowKey = `d${details.revision}.${ordinal}`;
    this.#endpointOrData = endpoint;
  }

  /**
   * Returns the full departure, parsing the address and port from the instance's JSON on first use.
   */
  departure(): Departure {
    const { address, port, host } = this.#resolve();
    const departure = { ...this.details, address, port };
    return this.#recordsHost && host ? { host, ...departure } : departure;
  }

  /** A bounded history is part of the fixed allowance. */
  measure(): number {
    return 0;
  }

  asRow(): DepartureRow {
    return { table: 'departure', ...this.departure(), ordinal: this.ordinal };
  }

  #resolve(): NamedEndpoint {
    if ('address' in this.#endpointOrData) return this.#endpointOrData;
    this.#endpointOrData = parseEndpointFromData(this.#endpointOrData);
    return this.#endpointOrData;
  }
}

export type RecordedDeparture = Pick<DepartureRecord, 'details' | 'departure'>;

export class DepartureTable {
  readonly #byService = new Map<string, DepartureRecord[]>();
  /**
   * All departure records, oldest first. Dropped records are only flagged, and are removed from the
   * array once they exceed DROPPED_SHARE_MAX.
   */
  #order: DepartureRecord[] = [];
  #head = 0;
  #size = 0;
  readonly #tracker: DirtyTracker;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#size;
  }

  *records(): Iterable<TrackedRow> {
    for (const list of this.#byService.values()) yield* list;
  }

  /** Yields, for each service, how many records of deregistered instances are stored. */
  *counts(): Iterable<number> {
    for (const list of this.#byService.values()) yield list.length;
  }

  /** Returns whether an instance of the service left by a timeout, disconnect, restore or revocation. */
  hasLoss(service: string): boolean {
    return this.#byService.get(service)?.some(({ details }) => isPossibleLoss(details)) ?? false;
  }

  /** Returns a service's departures, oldest first, optionally only those of one instance id. */
  listForService(service: string, id?: string): Departure[] {
    const list = this.#byService.get(service) ?? [];
    const matchingRecords =
      id === undefined ? list : list.filter(({ details }) => details.id === id);
    return matchingRecords.map((record) => record.departure());
  }

  /**
   * Returns false only if the instance has certainly not departed after a revision. A full history
   * that starts after that revision may have dropped the record.
   */
  mayHaveDepartedSince(service: string, id: string, revision: number): boolean {
    const list = this.#byService.get(service) ?? [];
    const isLater = ({ details }: DepartureRecord): boolean => details.revision > revision;
    if (list.length >= DEPARTURES_PER_SERVICE_MAX && isLater(list[0]!)) return true;
    if (this.#size >= DEPARTURES_MAX && isLater(this.#findOldest())) return true;
    return list.some((record) => isLater(record) && record.details.id === id);
  }

  /** Yields the departures of all services after a revision, in departure order. */
  *since(revision: Revision): Iterable<RecordedDeparture> {
    for (const record of this.#order)
      if (!record.isRemoved && record.details.revision > revision) yield record;
  }

  /** With `recordsHost`, a departure whose details have no host gets the one in the instance's data. */
  add(details: DepartureDetails, endpoint: Endpoint | Uint8Array, recordsHost = false): void {
    const lastRecord = this.#order.at(-1);
    const ordinal = lastRecord?.details.revision === details.revision ? lastRecord.ordinal + 1 : 0;
    const record = new DepartureRecord(details, ordinal, endpoint, recordsHost);
    if (endpoint instanceof Uint8Array) this.#tracker.addUnhashedBytes(endpoint.length);
    const list = this.#append(record);
    this.#tracker.markCreated(record);
    if (list.length > DEPARTURES_PER_SERVICE_MAX) this.#drop(list.shift()!);
    else if (this.#size > DEPARTURES_MAX) this.#dropOldest();
    if (this.#order.length > this.#size * (1 + DROPPED_SHARE_MAX) + 64) this.#compact();
  }

  /** Adds a stored row. Rows must be loaded in departure order. */
  load(row: DepartureRow): TrackedRow {
    const { table: _, ordinal, address, port, ...details } = row;
    const record = new DepartureRecord(details, ordinal, { address, port });
    this.#append(record);
    return record;
  }

  #append(record: DepartureRecord): DepartureRecord[] {
    const { service } = record.details;
    const list = this.#byService.getOrInsertComputed(service, () => []);
    list.push(record);
    this.#order.push(record);
    this.#size++;
    return list;
  }

  #drop(record: DepartureRecord): void {
    this.#tracker.markRemoved(record);
    this.#size--;
  }

  #findOldest(): DepartureRecord {
    while (this.#order[this.#head]!.isRemoved) this.#head++;
    return this.#order[this.#head]!;
  }

  /** Drops the oldest record overall, which is also the first in its service's list. */
  #dropOldest(): void {
    const record = this.#findOldest();
    const { service } = record.details;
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
function parseEndpointFromData(data: Uint8Array): NamedEndpoint {
  const endpoint = data.length > ADDRESS_PARSE_BYTES_MAX ? undefined : decodeLocation(data);
  return endpoint === undefined || endpoint.address.length > TEXT_BYTES_MAX
    ? UNKNOWN_ENDPOINT
    : endpoint;
}

/** Formats an endpoint as host:port, with an IPv6 address in brackets. */
export function formatEndpoint({ address, port }: Endpoint): string {
  return formatHostPort(address, port);
}

/**
 * Maps the cause of a node change to the reason recorded for the end of a registration. A takeover
 * (a new registration under the same id) is recorded as `replaced`, because the id stays in the
 * catalog.
 */
export const DEPARTURE_REASONS: Readonly<Record<Cause, DepartureReason>> = {
  ...LEAVE_REASONS,
  takeover: 'replaced',
};

export interface DepartureCause {
  readonly cause: Cause;
  readonly revision: Revision;
  readonly time: number;
  readonly author: ChangeAuthor;
}

/**
 * An instance registration that the current log entry has ended, and that is not yet recorded in
 * the departure history.
 */
export interface PendingDeparture {
  readonly node: NodeRecord;
  readonly owner: SessionRecord | undefined;
  readonly departureCause: DepartureCause;
  readonly data: Uint8Array;
  /** The host whose agent advertises the instance's address, if there is one. */
  readonly agentHost: string | undefined;
  /**
   * The old registration's details, saved in advance when a new registration replaces it and
   * overwrites its node. Undefined if the node was deleted.
   */
  readonly details: DepartureDetails | undefined;
}

/**
 * Returns only each service's last `DEPARTURES_PER_SERVICE_MAX` deregistrations. The history would
 * drop the others anyway, so this saves work when many sessions expire at once.
 */
export function keepLatestPerService(
  departures: readonly PendingDeparture[],
): readonly PendingDeparture[] {
  if (departures.length <= DEPARTURES_PER_SERVICE_MAX) return departures;
  const counts = new Map<NodeRecord | undefined, number>();
  const retainedDepartures: PendingDeparture[] = [];
  for (let i = departures.length - 1; i >= 0; i--) {
    const departure = departures[i]!;
    const count = counts.get(departure.node.parent) ?? 0;
    counts.set(departure.node.parent, count + 1);
    if (count < DEPARTURES_PER_SERVICE_MAX) retainedDepartures.push(departure);
  }
  return retainedDepartures.reverse();
}

/**
 * The departure reasons that an expired token can cause: once a client's token is rejected, its
 * session is closed, disconnected or left to expire.
 */
const REASONS_AFTER_AUTH_FAILURE: readonly DepartureReason[] = [
  'closed',
  'disconnected',
  'expired',
];

/**
 * Returns the departure details with "token expired" as the reason if the token of the instance's
 * session has expired. Instances that had already timed out or were restored from a backup are left
 * unchanged.
 */
export function withTokenExpiry(
  details: DepartureDetails,
  owner: SessionRecord | undefined,
  policy: Pick<RbacPolicy, 'hasExpiredToken'>,
): DepartureDetails {
  if (owner === undefined || owner.placeholderKind !== undefined) return details;
  const isCausedByExpiry =
    REASONS_AFTER_AUTH_FAILURE.includes(details.reason) &&
    policy.hasExpiredToken(owner.identities, details.time);
  return isCausedByExpiry ? { ...details, actorReason: TOKEN_EXPIRED } : details;
}

export function buildDepartureDetails(
  node: NodeRecord,
  owner: SessionRecord | undefined,
  { cause, revision, time, author }: DepartureCause,
): DepartureDetails {
  const { stat } = node;
  return {
    service: qualifyName(extractNamespaceRoot(node.path), lastPathSegment(node.parent!.path)),
    id: lastPathSegment(node.path),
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
    actor: author.actor,
    actorReason: author.reason,
  };
}
