/** A node as a line of JSON: what `rollcall tree export` prints and `rollcall tree import` reads, and the page as well. */

/** Only the path must be there. */
export interface NodeLine {
  readonly path: string;
  readonly data?: string;
  /** base64: the data is no text. */
  readonly encoding?: 'utf8' | 'base64';
  /** No data at all, which ZooKeeper's clients tell from empty data. */
  readonly isNull?: boolean;
  readonly kind?: 'persistent' | 'container' | 'ttl';
  readonly ttlMs?: number;
  readonly version?: number;
  readonly createCount?: number;
  /** Empty: everyone may do everything. */
  readonly acl?: readonly string[];
}
