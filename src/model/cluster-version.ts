/**
 * The *cluster version*: a replicated number that says what may be written. Every entry of the log, every row of
 * the state and every checkpoint begins with the version that one must know to read it, so a member of an older
 * build stops before it misreads anything. A new cluster begins with the newest version that all its founders know. Later the
 * leader raises it once every member knows the next one and an operator says so: until then every member can go back to the
 * build that it had.
 */
import type { CommandKind } from './command.js';
import { RollcallError } from './errors.js';
import type { Configuration } from './raft-log.js';

/** That of the first release. Builds before it counted from 1, and this one reads nothing that they wrote. */
export const FIRST_VERSION = 10;

/** What came with each version, the first at position 0. Append only. */
const VERSIONS: readonly string[] = ['everything up to the first release'];

/** The newest that this build reads and writes. */
export const KNOWN_VERSION = FIRST_VERSION + VERSIONS.length - 1;

/** It stands in one byte. */
export const VERSION_MAX = 255;

/** Kinds of command that came after the first version, with theirs. */
const SINCE: Partial<Record<CommandKind, number>> = {};

/** The cluster version from which on a kind of command may be written. */
export function sinceVersion(kind: CommandKind): number {
  return SINCE[kind] ?? FIRST_VERSION;
}

/** What a cluster gets that goes from one version to a later one, as far as this build knows. */
export function newsBetween(from: number, to: number): readonly string[] {
  return VERSIONS.slice(from - FIRST_VERSION + 1, to - FIRST_VERSION + 1);
}

/** Refuses a configuration that only a newer build can read. */
export function refuseUnread({ unread }: Configuration): void {
  if (unread === undefined) return;
  throw newerVersion('who the members are', { needed: unread.version, known: KNOWN_VERSION });
}

/** Why a member stops, or does not start: `what` was written under a version that its build does not know. */
export function newerVersion(
  what: string,
  { needed, known }: { readonly needed: number; readonly known: number },
): RollcallError {
  return new RollcallError(
    'NEWER_VERSION',
    `${what} needs cluster version ${needed}, and this build knows ${known}`,
  );
}

/** Why this build leaves alone what one from before the first release wrote. */
export function beforeFirstRelease(what: string): RollcallError {
  return new RollcallError(
    'OLDER_VERSION',
    `${what} was written by a build from before the first release, which this one cannot read; nothing was changed`,
  );
}
