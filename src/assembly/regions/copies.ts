/** Decides which instances of a remote service are copied, and computes the changes to write. Pure. */
import { validateSpec } from '../../common/catalog/registration-spec.js';
import { isCurrentPrimary } from '../../common/catalog/roles.js';
import { isRoutable, route } from '../../common/catalog/routing.js';
import { decodeHostPort, encodeInstance, markAsSuspect } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { type Instance, isHealthy } from '../../common/model/instance.js';
import { validateName } from '../../common/model/path.js';
import { type Copy, type ImportUpdate, toCopyId } from '../../common/model/regions.js';
import type { VersionPolicy } from '../../common/model/split.js';
import { COPY_BYTES_MAX } from './limits.js';

/**
 * Applies the remote version policy. Under a split, only the version with the larger share is
 * copied, because the calls of other regions are not part of a rollout's analysis.
 */
export function selectExports(
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
): readonly Instance[] {
  const { endpoints, sides, isUnapproved } = route(instances, versions);
  const byShare =
    sides && (versions!.split!.weight > 50 ? [sides.new, sides.old] : [sides.old, sides.new]);
  const selected = new Set(
    byShare ? (byShare.find((side) => side.some(isHealthy)) ?? byShare[0]) : endpoints,
  );
  return instances.flatMap((instance) => {
    if (!isRoutable(instance)) return instance;
    if (selected.has(instance)) return isUnapproved ? asLastResort(instance) : instance;
    // A lookup of the region's primary finds it whatever its version or weight.
    return isCurrentPrimary(instance) ? withoutWeight(instance) : [];
  });
}

/** An unapproved version is routed only for lack of another, so it must not attract a failover. */
const asLastResort = memoizeWeak(
  (instance: Instance): Instance => ({ ...instance, suspect: true }),
);
const withoutWeight = memoizeWeak((instance: Instance): Instance => ({ ...instance, weight: 0 }));

type CopyResult = { ok: true; copy: Copy } | { ok: false; error: string };

/** Returns the copy of an instance with its `curatorFields`, or the reason why it cannot have one. */
export function toCopy(
  region: string,
  instance: Instance,
  curatorFields: string | undefined,
): CopyResult {
  const reject = (reason: string): CopyResult => ({
    ok: false,
    error: `${instance.id}: ${reason}`,
  });
  const id = toCopyId(region, instance.id);
  const error = validateName(id) ?? validateSpec(instance, true);
  if (error !== undefined) return reject(error);
  const { annotations, extension, suspect } = instance;
  const host = annotations?.host ?? instance.host;
  const data = encodeInstance({ ...instance, id, host, curatorFields });
  const copy = { id, data, protocolData: extension?.protocolData, primary: annotations?.primary };
  const bytes = getCopyBytes(copy);
  if (bytes > COPY_BYTES_MAX)
    return reject(`it has ${bytes} bytes, and ${COPY_BYTES_MAX} is the limit`);
  return { ok: true, copy: suspect ? { ...copy, data: markAsSuspect(data, 'session')! } : copy };
}

function getCopyBytes({ id, data, protocolData }: Copy): number {
  return Buffer.byteLength(id) + data.length + Buffer.byteLength(protocolData?.json ?? '');
}

/**
 * Adds the copies from before a remote restore whose servers have not registered again, as suspects.
 * They are newer than the remote's backup.
 */
export function withPreRestoreCopies(confirmed: readonly Copy[], earlier: readonly Copy[]): Copy[] {
  const getEndpoint = ({ data }: Copy) => JSON.stringify(decodeHostPort(data));
  const endpoints = new Set(confirmed.map(getEndpoint));
  const unconfirmed = earlier
    .filter((copy) => !endpoints.has(getEndpoint(copy)))
    .map((copy): Copy => {
      return {
        ...copy,
        data: markAsSuspect(copy.data, 'session')!,
        primary: copy.primary && 'superseded',
      };
    });
  return [...unconfirmed, ...confirmed];
}

export interface CopyChanges extends Pick<ImportUpdate, 'removedIds' | 'written'> {
  readonly bytes: number;
  /** False if more copies remain to be written. */
  readonly isComplete: boolean;
}

/**
 * Returns the changes from `stored` toward `desired`, with at least one write. All removals come
 * first, so that a replaced instance is never listed beside its successor.
 */
export function diffCopies(
  stored: readonly Copy[],
  desired: readonly Copy[],
  bytesMax: number,
): CopyChanges {
  const storedById = new Map(stored.map((copy) => [copy.id, copy]));
  const desiredIds = new Set(desired.map(({ id }) => id));
  const removedIds = [...storedById.keys()].filter((id) => !desiredIds.has(id));
  const outdated = desired.filter((copy) => !isSameCopy(copy, storedById.get(copy.id)));
  // A change of an existing copy may end its traffic, so it is more urgent than an addition.
  outdated.sort((a, b) => Number(storedById.has(b.id)) - Number(storedById.has(a.id)));
  let bytes = removedIds.reduce((sum, id) => sum + Buffer.byteLength(id), 0);
  const written: Copy[] = [];
  for (const copy of outdated) {
    written.push(copy);
    bytes += getCopyBytes(copy);
    if (bytes >= bytesMax) break;
  }
  return { removedIds, written, bytes, isComplete: written.length === outdated.length };
}

function isSameCopy(a: Copy, b: Copy | undefined): boolean {
  if (b === undefined || a.primary !== b.primary) return false;
  return a.protocolData?.json === b.protocolData?.json && Buffer.compare(a.data, b.data) === 0;
}
