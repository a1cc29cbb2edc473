/**
 * The roll as doors read it that ask again and again: sets at a revision, what has changed since, and waiting for more. What fills
 * it is another's: a member's tree, or lists that somebody has saved.
 */
import type { Instance } from '../model/instance.js';
import type { Split } from '../model/split.js';
import type { RollChange } from './changes.js';
import type { SettingsView } from './service-view.js';

/** A service as one reader sees it. Invariant: all changes up to `revision` are in it, of a session that ended as a whole too. */
export interface RollSet {
  /** In the order of joining; the same array as long as nothing changes, nor the settings. */
  readonly instances: readonly Instance[];
  readonly settings: SettingsView;
  readonly revision: number;
  /** Of its own last change: whoever names it waits for the next one. At least 1. */
  readonly changed: number;
  /** Whose revisions those are. */
  readonly clusterEpoch: string;
  /**
   * What has happened after that revision, in order. Undefined: it is of another history, or too long ago, and the set itself
   * says it.
   */
  since(revision: number): readonly RollChange[] | undefined;
}

/** All services as one reader sees them. The same promise as for one. */
export interface RollWhole {
  /** Those that have instances, in the order of their names; each in the order of joining. */
  readonly services: ReadonlyMap<string, readonly Instance[]>;
  /** Of those services where two versions share the users. With another split `services` is another map. */
  readonly splits: ReadonlyMap<string, Split>;
  readonly revision: number;
  /** Of the last change of any instance, or of the settings of a service. At least 1. */
  readonly changed: number;
  readonly clusterEpoch: string;
}

export interface RollWait {
  /** What the reader has: `changed` of an earlier set. One above the set's own is of elsewhere, and answered at once. */
  readonly after: number;
  readonly waitMs: number;
  /** He waits no longer. */
  readonly signal?: AbortSignal | undefined;
}

export interface RollPort<Reader> {
  /**
   * Never an empty set for want of a better one: rejects with a RollcallError while nothing is known, as after a start, or when the
   * reader may not read there. Without a leader it is the set as it was known last.
   */
  read(service: string, reader: Reader): Promise<RollSet>;
  /** The set when it has changed, or as it is when the time is over. */
  next(service: string, reader: Reader, wait: RollWait): Promise<RollSet>;
  /** Every service that the reader may read, for protocols that ask for all at once. */
  readAll(reader: Reader): Promise<RollWhole>;
  nextOfAll(reader: Reader, wait: RollWait): Promise<RollWhole>;
}
