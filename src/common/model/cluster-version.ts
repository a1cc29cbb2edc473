/**
 * The *cluster version* is a replicated number that gates which formats may be written. Every log
 * entry, state row and checkpoint begins with the version required to read it, so a member that
 * runs an older build stops instead of misreading data. A new cluster starts at the newest version
 * that all initial members support. The leader raises the version once every member supports the
 * next one and an operator requests the upgrade. Until then, every member can roll back to its
 * previous build.
 */
import type { CommandKind } from './command.js';
import { RollcallError } from './errors.js';
import type { Configuration } from './raft-log.js';

/**
 * The cluster version of the first release. Pre-release builds counted from 1, and this build
 * cannot read their data.
 */
export const FIRST_VERSION = 13;

/**
 * The features that each cluster version added, starting with the first version at index 0. Append
 * only.
 */
const VERSION_FEATURES: readonly string[] = [
  'everything up to the first release',
  "a service's token covers /groups/NAME, and Consul's keys below service/NAME and locks/NAME; " +
    'a Consul registration outlasts the expiry of its token; ' +
    'removing an issuer removes its role bindings; ' +
    'a drain that leaves only a canary needs --force; ' +
    'a restored instance has its own timeout; ' +
    'a drain or undrain can be conditional, and a departure names its host; ' +
    'a former primary stays superseded without a record; ' +
    'an undrained instance waits for a new result of its checks',
  'a put creates a node and its parents in one write; ' +
    'callers share the penalty of a faulty server; ' +
    'a grant, a promotion, the drain or removal of a host and the revocation of a session can be conditional; ' +
    "the audit log records every operator's change to a node, and the value history a key's flags; " +
    'an agent keeps the Consul registration of an expired JWT while any of its groups may register it; ' +
    'an ID that left without the primary tag and returns with it has gained it',
];

/** The cluster version from which the role of a service covers its groups and its Consul locks. */
export const SERVICE_GROUPS_VERSION = 14;

/** The cluster version from which a check's result can have a `recheckRevision`. */
export const RECHECK_VERSION = 14;

/** The cluster version from which a drain that leaves only a canary needs confirmation. */
export const CANARY_GUARD_VERSION = 14;

/** The cluster version from which a departure records the host of its instance. */
export const DEPARTURE_HOST_VERSION = 14;

/** The cluster version from which a restored session keeps its timeout, and leaves suspects. */
export const RESTORED_TIMEOUT_VERSION = 14;

/** The cluster version from which a gain of the primary tag supersedes the former primary. */
export const FORMER_PRIMARIES_VERSION = 14;

/** The cluster version from which the command in a stored rejection is quoted for the shell. */
export const QUOTED_HINTS_VERSION = 14;

/** The cluster version from which an ID can gain the primary tag by returning with it. */
export const TAG_HISTORY_VERSION = 15;

/** The cluster version from which members exchange shared penalties. */
export const SHARED_PENALTY_VERSION = 15;

/** The newest cluster version that this build can read and write. */
export const MAX_SUPPORTED_VERSION = FIRST_VERSION + VERSION_FEATURES.length - 1;

/** The highest possible cluster version, because the version is encoded in one byte. */
export const VERSION_MAX = 255;

/** The minimum cluster version of each command kind that was added after the first version. */
const COMMAND_MIN_VERSIONS: Partial<Record<CommandKind, number>> = {};

/** Returns the lowest cluster version at which the given kind of command may be written. */
export function minVersionForCommand(kind: CommandKind): number {
  return COMMAND_MIN_VERSIONS[kind] ?? FIRST_VERSION;
}

/**
 * Lists the features that a cluster gains by upgrading between two versions, as far as this build
 * knows them.
 */
export function listFeaturesBetween(fromVersion: number, toVersion: number): readonly string[] {
  return VERSION_FEATURES.slice(fromVersion - FIRST_VERSION + 1, toVersion - FIRST_VERSION + 1);
}

/** Throws NEWER_VERSION for a Raft configuration that only a newer build can read. */
export function assertConfigurationReadable({ undecoded }: Configuration): void {
  if (undecoded === undefined) return;
  throw newerVersionError('the membership configuration', {
    needed: undecoded.version,
    known: MAX_SUPPORTED_VERSION,
  });
}

/**
 * Creates the error with which a member stops or refuses to start, because `subject` was written
 * under a cluster version that its build does not support.
 */
export function newerVersionError(
  subject: string,
  { needed, known }: { readonly needed: number; readonly known: number },
): RollcallError {
  return new RollcallError(
    'NEWER_VERSION',
    `${subject} requires cluster version ${needed}, but this build supports only up to version ${known}`,
  );
}

/**
 * Creates the error for data written by a pre-release build, which this build neither reads nor
 * modifies.
 */
export function preReleaseFormatError(subject: string): RollcallError {
  return new RollcallError(
    'OLDER_VERSION',
    `${subject} was written by a pre-release build and cannot be read by this build; nothing was changed`,
  );
}
