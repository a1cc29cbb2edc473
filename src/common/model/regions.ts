/**
 * Regions. Each is an independent cluster, whose leader imports chosen services from other regions.
 * An imported instance, a *copy*, is a node of its service with the ID `@REGION:ID`. It has no
 * session, no client can write it, and it never counts as local capacity.
 */
import type { ChangeAuthor } from './audit-records.js';
import type { RollcallError } from './errors.js';
import type { ProtocolData } from './instance-extension.js';
import type { PrimaryStatus } from './primary.js';

/** The name of a region that was given none. It is Consul's default datacenter. */
export const DEFAULT_REGION = 'dc1';
/** In a lookup, selects the cluster's own instances, whatever the name of its region. */
export const LOCAL_REGION = 'local';
/** The options of a lookup by a command that acts on the cluster's own instances, or counts them. */
export const LOCAL_ONLY = { filter: { region: LOCAL_REGION } } as const;
/** In a lookup, selects the local instances and all copies. */
export const ALL_REGIONS = '*';

/** Copies are stale after this long without confirmation from a leader of their region. */
export const REGION_STALE_MS = 10_000;
/** Copies are removed after this long without confirmation. */
export const REGION_EXPIRY_MS = 3_600_000;
/** The label under which a link is listed among the callers of the remote cluster. */
export const LINK_LABEL = 'region link';
/** The limit for all namespaces together. */
export const REGION_LINKS_MAX = 64;
export const LINK_ENDPOINTS_MAX = 16;
export const LINK_SERVICES_MAX = 500;

const COPY_ID = /^@([a-z][a-z0-9-]*):/;
/** These would make a DNS name or a filter ambiguous. */
const RESERVED_NAMES = [LOCAL_REGION, 'service', 'node', 'addr', 'query', 'consul'];

/** Returns an error message unless the name is a lowercase DNS label that is not reserved. */
export function validateRegionName(name: string): string | undefined {
  if (RESERVED_NAMES.includes(name)) return `the region name "${name}" is reserved: choose another`;
  if (/^[a-z](?:[a-z0-9-]{0,30}[a-z0-9])?$/.test(name)) return undefined;
  return `a region name must have at most 32 lowercase letters, digits and inner dashes, and start with a letter, got ${JSON.stringify(name.slice(0, 80))}`;
}

export function toCopyId(region: string, id: string): string {
  return `@${region}:${id}`;
}

/** Returns the region in the ID of a copy, or undefined for any other ID. */
export function getCopyRegion(id: string): string | undefined {
  return id.startsWith('@') ? COPY_ID.exec(id)?.[1] : undefined;
}

/** Returns the ID that an instance has in its own region. */
export function toOriginalId(id: string): string {
  return id.replace(COPY_ID, '');
}

/** Returns whether the last segment of a path is the ID of a copy. */
export function endsWithCopyId(path: string): boolean {
  if (!path.includes('@')) return false;
  const start = path.lastIndexOf('/') + 1;
  return path[start] === '@' && COPY_ID.test(path.slice(start));
}

export const IMPORT_STATES = ['pending', 'current', 'stale', 'expired'] as const;
/** `pending` until the first snapshot, and `expired` once stale copies have been removed. */
export type ImportState = (typeof IMPORT_STATES)[number];

/** What the leader reports about the import of a service. */
export interface ImportStatus {
  readonly state: ImportState;
  /** When confirmations stopped, in Unix milliseconds by the leader's clock. 0 while they arrive. */
  readonly unconfirmedSince: number;
  /** Why confirmations stopped, or why instances are skipped. Empty if there is no error. */
  readonly error: string;
  /** The remote cluster epoch that the copies are from. */
  readonly clusterEpoch: string;
}

/** The import of one service from one region. */
export interface ServiceImport extends ImportStatus {
  readonly service: string;
  readonly copies: number;
  /** When the service failed over to this region, in Unix milliseconds, or 0 if it has not. */
  readonly selectedSince: number;
  /** The revision of the last update. It fences the next one. */
  readonly revision: number;
}

/** Returns the age of the oldest copies of these imports, or undefined if all are confirmed. */
export function getUnconfirmedMs(
  imports: readonly Pick<ImportStatus, 'state' | 'unconfirmedSince'>[],
  now: number,
): number | undefined {
  const times = imports
    .filter(({ state, unconfirmedSince }) => state !== 'pending' && unconfirmedSince > 0)
    .map(({ unconfirmedSince }) => unconfirmedSince);
  return times.length === 0 ? undefined : Math.max(0, Math.round(now - Math.min(...times)));
}

/** Returns the worst state among the imports of a link. */
export function getLinkState({ imports }: Pick<RegionLink, 'imports'>): ImportState {
  const worstFirst = ['expired', 'stale', 'pending'] as const;
  return worstFirst.find((worst) => imports.some(({ state }) => state === worst)) ?? 'current';
}

/** A namespace's link to the namespace of the same name in another region. */
export interface RegionLink {
  readonly region: string;
  /** The client addresses of the remote members, as HOST:PORT. */
  readonly endpoints: readonly string[];
  /** The remote cluster, which is pinned at the first contact. Empty until then. */
  readonly clusterId: string;
  /** The revision at which the link was last added. */
  readonly revision: number;
  /** Sorted by service. */
  readonly imports: readonly ServiceImport[];
}

/** A cluster's region, and the links of one namespace. */
export interface Regions {
  readonly local: string;
  readonly clusterId: string;
  /** The responding member's time in Unix milliseconds, from which ages are computed. */
  readonly time: number;
  /** Sorted by region. Each has only the imports of the services that the client may read. */
  readonly links: readonly RegionLink[];
}

export interface Copy {
  /** As by `toCopyId`. */
  readonly id: string;
  readonly data: Uint8Array;
  readonly protocolData?: ProtocolData | undefined;
  /** The instance's claim to the primary role of its own region. */
  readonly primary?: PrimaryStatus | undefined;
}

/** A member's replicated state of regions. It does not authorize. `root` is a namespace's root. */
export interface RegionReader {
  readonly localName: string;
  /** Returns the roots of the namespaces that have links. */
  listRoots(): readonly string[];
  listLinks(root: string): readonly RegionLink[];
  getImport(root: string, region: string, service: string): ServiceImport | undefined;
  listCopies(root: string, region: string, service: string): readonly Copy[];
  /**
   * Resolves the region that a lookup names, to `LOCAL_REGION` if it is the cluster's own. Returns
   * INVALID_ARGUMENT if the region is unknown or the service is not imported from it, and
   * NO_INSTANCE if the import is pending or has expired.
   */
  resolve(root: string, region: string, service?: string): string | RollcallError;
}

/** Leader-only command that names the cluster's region. */
export interface NameRegion {
  readonly kind: 'nameRegion';
  readonly region: string;
}

/** Adds or replaces a link. It then accepts any remote cluster that has the region's name. */
export interface AddRegion extends ChangeAuthor {
  readonly kind: 'addRegion';
  readonly region: string;
  readonly endpoints: readonly string[];
  readonly services: readonly string[];
}

/** Removes a link with its copies. */
export interface RemoveRegion extends ChangeAuthor {
  readonly kind: 'removeRegion';
  readonly region: string;
}

export interface ImportUpdate extends ImportStatus {
  readonly service: string;
  /** The update applies only if the import is still at this revision. */
  readonly revision: number;
  readonly removedIds: readonly string[];
  readonly written: readonly Copy[];
}

/** Leader-only command that updates imports. It applies only in the term that proposed it. */
export interface UpdateImports {
  readonly kind: 'updateImports';
  readonly region: string;
  readonly term: number;
  /** The revision of the link. */
  readonly revision: number;
  readonly clusterId: string;
  readonly updates: readonly ImportUpdate[];
}

export type RegionCommand = NameRegion | AddRegion | RemoveRegion | UpdateImports;
