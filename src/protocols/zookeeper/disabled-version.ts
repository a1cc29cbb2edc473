/**
 * The `version` of an instance whose data is reported with `enabled: false`. It must differ from the
 * stored one, because CuratorCache, on which Curator's ServiceCache is built, ignores a change of
 * data unless the version has changed too.
 */
import { isInstanceOrCopyPath } from '../../common/codec/instance.js';

const DISABLED_OFFSET = 2 ** 30;

export function toDisabledVersion(version: number): number {
  return version + DISABLED_OFFSET;
}

/** Returns the stored version for one that a client has read, so that conditional writes work. */
export function toStoredVersion(path: string, version: number): number {
  return version >= DISABLED_OFFSET && isInstanceOrCopyPath(path)
    ? version - DISABLED_OFFSET
    : version;
}
