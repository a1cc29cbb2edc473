/**
 * Decides what the files do not own: the state that a failover, an evacuation, a block, a drain or a key
 * rotation changes in the cluster. A file holds at most a copy of it, which may be outdated. Each
 * function returns the reason if it leaves a difference. Pure.
 */

import type { DepartureView, Instance, OverrideView } from '../../../client/index.js';
import { isClaimant } from '../../../common/catalog/roles.js';
import {
  getFailoverPolicy,
  REGION_MINIMUM_FIELD,
  REGIONS_FIELD,
} from '../../../common/codec/balancing-fields.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import type { Host } from '../../../common/model/hosts.js';
import { hasPrimaryTag, hasValuelessPrimaryTag } from '../../../common/model/primary.js';
import { describeAuthor } from '../../instance-actions.js';
import {
  fromInstance,
  getResourceKey,
  getServiceKey,
  type Resource,
  type ResourceOf,
  type ResourcesByKey,
  toInstanceFields,
} from './resources.js';

export interface ServiceState {
  /** All local instances, including those that are not static. */
  readonly instances: readonly Instance[];
  readonly overrides: readonly OverrideView[];
  /** The hosts that have an agent or a drain. They are read only for `--prune`. */
  readonly hosts?: readonly Host[];
  /** Oldest first. */
  readonly departures: readonly DepartureView[];
}

interface MergeResult<Item> {
  readonly resource: Item;
  readonly reason?: string;
}

type TextMap = Readonly<Record<string, string>>;

/** Returns the declared resource with the live values of the fields that the files do not own. */
export function mergeLiveFields<Item extends Resource>(
  declared: Item,
  live: Item,
  localRegion: string,
): MergeResult<Item> {
  const [from, to]: readonly [Resource, Resource] = [live, declared];
  let kept: LiveFields | undefined;
  if (from.kind === 'Instance' && to.kind === 'Instance')
    kept = keepPrimaryAddress(to, from) ?? keepPrimaryTag(to.tags, from.tags);
  if (from.kind === 'Issuer' && to.kind === 'Issuer') kept = keepKeySource(to, from);
  if (from.kind === 'Service' && to.kind === 'Service')
    kept = keepEvacuation(to.fields, from.fields, localRegion);
  if (kept === undefined) return { resource: declared };
  return { resource: { ...declared, ...kept.values }, reason: kept.reason };
}

interface LiveFields {
  readonly values: Resource | { tags: TextMap } | { fields: TextMap } | { keys: string };
  readonly reason: string;
}

/** A failover can also point the primary's entry to another server, which the other fields describe. */
function keepPrimaryAddress(
  declared: ResourceOf<'Instance'>,
  live: ResourceOf<'Instance'>,
): LiveFields | undefined {
  const hasMoved = declared.address !== live.address || declared.port !== live.port;
  if (!hasMoved || !hasPrimaryTag(declared.tags) || !hasPrimaryTag(live.tags)) return undefined;
  const reason = `not changed, because it has the primary tag and the address ${live.address}, port ${live.port}; update the file, or move it with \`rollcall register --static --takeover\``;
  return { values: live, reason };
}

function keepPrimaryTag(declared: TextMap, live: TextMap): LiveFields | undefined {
  if (!hasPrimaryTag(declared) && !hasPrimaryTag(live)) return undefined;
  const isClaim = (name: string, value: string) =>
    name === 'role' || hasValuelessPrimaryTag({ [name]: value });
  const tags = keepEntries(declared, live, isClaim);
  const state = hasPrimaryTag(live) ? 'has the primary tag' : 'does not have the primary tag';
  const reason = `kept its role, because it ${state} in the cluster; update the file, or change the tag with \`rollcall register --static\``;
  return tags && { values: { tags }, reason };
}

function keepEvacuation(declared: TextMap, live: TextMap, region: string): LiveFields | undefined {
  const isEvacuated = (fields: TextMap) =>
    (getFailoverPolicy(fields)?.regions.indexOf(region) ?? 0) > 0;
  if (!isEvacuated(declared) && !isEvacuated(live)) return undefined;
  const isFailover = (name: string) => name === REGIONS_FIELD || name === REGION_MINIMUM_FIELD;
  const fields = keepEntries(declared, live, isFailover);
  const reason = `kept its regions, because ${region} is ${isEvacuated(live) ? '' : 'not '}evacuated in the cluster; update the file, or use \`rollcall services set --regions\``;
  return fields && { values: { fields }, reason };
}

/**
 * The keys may have been replaced or pinned after a leak, and the URL changed by a restore into
 * another Kubernetes cluster. The other fields describe the tokens of one URL, so they stay with it.
 */
function keepKeySource(
  declared: ResourceOf<'Issuer'>,
  live: ResourceOf<'Issuer'>,
): LiveFields | undefined {
  const hint = 'update the file, or use `rollcall access issuer set`';
  if (declared.issuer !== live.issuer)
    return { values: live, reason: `not changed, because its URL is ${live.issuer}; ${hint}` };
  if (declared.keys === live.keys) return undefined;
  const reason = `kept its keys, which differ from the file's; ${hint}`;
  return { values: { keys: live.keys }, reason };
}

/** Replaces the selected entries by the live ones. Returns undefined if that changes nothing. */
function keepEntries(
  declared: TextMap,
  live: TextMap,
  isSelected: (name: string, value: string) => boolean,
): TextMap | undefined {
  const result = Object.fromEntries([
    ...Object.entries(declared).filter((entry) => !isSelected(...entry)),
    ...Object.entries(live).filter((entry) => isSelected(...entry)),
  ]);
  const isSame = Object.keys({ ...declared, ...result }).every((it) => declared[it] === result[it]);
  return isSame ? undefined : result;
}

/** `service` is undefined in a namespace that does not exist yet. */
export function findCreateConflict(
  resource: ResourceOf<'Instance'>,
  service: ServiceState | undefined,
  declared: ResourcesByKey,
): string | undefined {
  if (service === undefined) return undefined;
  const { id } = toInstanceFields(resource);
  const block = service.overrides.find((it) => it.id === id && it.action === 'block');
  if (block !== undefined)
    return `not created, because its ID is blocked by ${describeAuthor(block)}; remove it from the files, or use \`rollcall undrain\``;
  const drained = service.instances.find((it) => escapesDrain(resource, it, service, declared));
  if (drained !== undefined)
    return `not created, because ${drained.id} at its address and port is drained; ${suggestUndrain(drained)}`;
  if (!hasPrimaryTag(resource.tags)) return undefined;
  const hint = 'update the files, or register it with `rollcall register --static`';
  if (service.departures.findLast((it) => it.id === id)?.reason === 'deregistered')
    return `not created, because it has the primary tag and was deregistered; ${hint}`;
  // The files may give the tag to several instances, such as one for each shard.
  const successor = service.instances.filter(isClaimant).find((instance) => {
    const item = declared.get(getResourceKey(fromInstance(resource.namespace, instance)));
    return item?.kind !== 'Instance' || !hasPrimaryTag(item.tags);
  });
  return successor && `not created, because ${successor.id} has the primary tag instead; ${hint}`;
}

export function findDeleteConflict(
  resource: ResourceOf<'Instance'>,
  instances: readonly Instance[],
): string | undefined {
  const { id } = toInstanceFields(resource);
  if (!instances.some((it) => it.id === id && isClaimant(it))) return undefined;
  return 'not deleted, because it has the primary tag; add it to the files, or use `rollcall deregister`';
}

/** Without the instance, the next run could not tell that its new name is that of a drained server. */
export function findRenameConflict(
  resource: ResourceOf<'Instance'>,
  service: ServiceState,
  declared: ResourcesByKey,
): string | undefined {
  const { id } = toInstanceFields(resource);
  const instance = service.instances.find((it) => it.id === id);
  if (instance?.override === undefined) return undefined;
  const isRenamed = [...declared.values()].some(
    (item) =>
      item.kind === 'Instance' &&
      getServiceKey(item) === getServiceKey(resource) &&
      escapesDrain(item, instance, service, declared),
  );
  return isRenamed
    ? `not deleted, because it is drained and the files rename it; ${suggestUndrain(instance)}`
    : undefined;
}

/** Returns whether the resource is a new, undrained name for the server of a drained instance. */
function escapesDrain(
  resource: ResourceOf<'Instance'>,
  instance: Instance,
  { instances, overrides }: ServiceState,
  declared: ResourcesByKey,
): boolean {
  if (instance.address !== resource.address || instance.port !== resource.port) return false;
  const isDrained = (id: string) => overrides.some((it) => it.id === id && it.action === 'drain');
  const { id } = toInstanceFields(resource);
  return (
    isDrained(instance.id) &&
    !isDrained(id) &&
    !instances.some((it) => it.id === id) &&
    !declared.has(getResourceKey(fromInstance(resource.namespace, instance)))
  );
}

function suggestUndrain({ service, id }: Instance): string {
  return `run ${inlineCommand`rollcall undrain ${service}/${id}`} once its server may get traffic`;
}
