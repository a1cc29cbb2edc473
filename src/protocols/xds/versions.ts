/**
 * The `version_info` of xDS responses: a cluster epoch and a revision. A client names its last
 * version when it reconnects, so that a server that is behind does not send it an older list.
 */
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import { type Routable, route } from '../../common/catalog/routing.js';
import { isLaterEpoch, parseEpochToken } from '../../common/model/cluster-epoch.js';
import { parseRevisionText } from '../../common/model/id-types.js';
import { RESTORED_SESSION_MS } from '../../common/model/limits.js';
import { CATCH_UP_MS } from './limits.js';

export type Version = Pick<ServiceState, 'clusterEpoch' | 'revision'>;

const VERSION_PATTERN = /^([\w.-]{0,160}):(\d+)$/;

export function formatVersion({ clusterEpoch, revision }: Version): string {
  return `${clusterEpoch}:${revision}`;
}

/** Returns undefined if the client has no version, or one from another kind of xDS server. */
export function parseVersion(text: string): Version | undefined {
  const [, clusterEpoch = '', digits] = VERSION_PATTERN.exec(text) ?? [];
  const revision = parseRevisionText(digits);
  return revision === undefined ? undefined : { clusterEpoch, revision };
}

export function isSameOrLater(version: Version, other: Version): boolean {
  return version.clusterEpoch === other.clusterEpoch && version.revision >= other.revision;
}

/** The durations that limit how long an update is withheld. Both are 0 if the server is stale. */
export interface Elapsed {
  /** The time since the client's request. */
  readonly waitedMs: number;
  /** A lower bound on the age of the cluster epoch. A restore or recovery starts a new epoch. */
  readonly epochAgeMs: number;
}

/**
 * Returns whether a state may replace what a client has from an earlier stream.
 *
 * A client's endpoints are newer than those of a backup. As an SDK caller does, it keeps them until
 * no endpoint is from the backup, or until a minute after the restore. Once a client has waited for
 * a minute, a cluster with a leader is authoritative whatever its epoch.
 */
export function mayReplace(
  state: Version & Pick<ServiceState, 'instances'>,
  clientVersion: Version,
  { isAssignment, waitedMs, epochAgeMs }: Elapsed & { readonly isAssignment: boolean },
): boolean {
  if (waitedMs >= RESTORED_SESSION_MS) return true;
  if (!isAtLeast(state, clientVersion, waitedMs >= CATCH_UP_MS)) return false;
  if (!isAssignment || isSettled(state, clientVersion, epochAgeMs)) return true;
  const { endpoints } = route(state.instances);
  return endpoints.length > 0 && !endpoints.some(mayBeFromBackup);
}

/** A copy does not show whether its own region has restored it. */
function mayBeFromBackup({ reasons = [] }: Routable): boolean {
  return reasons.some((it) => it === 'restored' || it === 'stale_copy' || it === 'remote_suspect');
}

/**
 * Like `mayReplace`, for the list of all services. After a restore it waits for the whole minute,
 * because the backup may lack services that the client is calling.
 */
export function mayReplaceCatalog(
  catalog: Version,
  clientVersion: Version,
  { waitedMs, epochAgeMs }: Elapsed,
): boolean {
  if (waitedMs >= RESTORED_SESSION_MS) return true;
  if (!isAtLeast(catalog, clientVersion, waitedMs >= CATCH_UP_MS)) return false;
  return isSettled(catalog, clientVersion, epochAgeMs);
}

/** Returns true if the client has this epoch, or if servers have had a minute to register in it. */
function isSettled(state: Version, clientVersion: Version, epochAgeMs: number): boolean {
  return state.clusterEpoch === clientVersion.clusterEpoch || epochAgeMs >= RESTORED_SESSION_MS;
}

/**
 * Returns whether a state is at least as new as what a client has. `isCaughtUp` means that the
 * state has every change that its cluster made before the client's request. That decides when the
 * revisions do not: an agent's revision does not advance while a service is unchanged, and those of
 * different clusters are not comparable.
 */
export function isAtLeast(state: Version, clientVersion: Version, isCaughtUp: boolean): boolean {
  if (state.clusterEpoch === clientVersion.clusterEpoch)
    return state.revision >= clientVersion.revision || isCaughtUp;
  const epoch = parseEpochToken(state.clusterEpoch);
  const clientEpoch = parseEpochToken(clientVersion.clusterEpoch);
  if (epoch === undefined || clientEpoch === undefined) return isCaughtUp;
  return isLaterEpoch(epoch, clientEpoch) || (isCaughtUp && !isLaterEpoch(clientEpoch, epoch));
}
