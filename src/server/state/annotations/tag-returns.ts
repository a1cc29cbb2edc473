/**
 * Detects the IDs that left without the primary tag and return with it. Their configuration has
 * changed, which is a failover by restart. A registration that dropped the tag while it ran counts as
 * having had it, because its next start may only repeat its old configuration.
 *
 * A registration ends when its node is deleted, is replaced by another owner or endpoint, or is
 * retained after a timeout or a restore. Its registration time identifies its process across sessions.
 */
import type { PastRegistration } from '../../../common/codec/auxiliary-table-rows.js';
import { decodeSpec, isInstancePath } from '../../../common/codec/instance.js';
import { TAG_HISTORY_VERSION } from '../../../common/model/cluster-version.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { comparePaths, lastPathSegment, parentPath } from '../../../common/model/path.js';
import { hasPrimaryTag } from '../../../common/model/primary.js';
import type { ApplyContext, PreviousVersion } from '../apply-context.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

export type DecodedSpec = NonNullable<ReturnType<typeof decodeSpec>>;

/** The effect of a log entry on one ID. A registration that the cluster only retains is absent. */
interface IdChange {
  readonly path: string;
  readonly before: DecodedSpec | undefined;
  readonly after: DecodedSpec | undefined;
  /** True if `before` and `after` are the same registration. */
  readonly isContinued: boolean;
}

/**
 * Updates the tag history, and returns the paths of the instances that have returned with the tag.
 * `claims` are the entry's events that may concern a claim, by service.
 */
export function recordTagHistory(
  context: ApplyContext,
  claims: ReadonlyMap<string, unknown>,
): ReadonlySet<string> {
  const { events, state } = context;
  const returned = new Set<string>();
  if (state.version.current < TAG_HISTORY_VERSION) return returned;
  const writes = events.filter(({ type, path }) => {
    if (type === 'healthChanged' || type === 'overridden' || !isInstancePath(path)) return false;
    const service = parentPath(path)!;
    return claims.has(service) || hasHadPrimary(service, state);
  });
  for (const [service, serviceEvents] of Map.groupBy(writes, ({ path }) => parentPath(path)!)) {
    if (state.nodes.get(service) === undefined) continue;
    const changes = [...Map.groupBy(serviceEvents, ({ path }) => path)].flatMap(
      ([path, pathEvents]) => readChange(path, pathEvents, context) ?? [],
    );
    const hadClaim = changes.some(({ before }) => before && hasPrimaryTag(before.tags));
    if (!hadClaim && !hasHadPrimary(service, state)) continue;
    for (const path of recordChanges(service, changes, context)) returned.add(path);
  }
  if (state.tagHistory.size === 0) return returned;
  for (const { type, cause, path } of events)
    if (type === 'deleted' && cause !== 'reap') state.tagHistory.removeAt(path);
  return returned;
}

/**
 * Starts the tag history at an upgrade. The older version has not recorded who dropped the tag, so
 * every registered former primary counts as having done so.
 */
export function seedTagHistory({ state, revision }: ApplyContext): void {
  const rows = [...state.formerPrimaries.records()].map(({ row }) => row);
  for (const { path, superseded, lastHolder } of rows.sort((a, b) =>
    comparePaths(a.path, b.path),
  )) {
    const registrations = [...new Set(superseded.concat(lastHolder ?? []))].flatMap((id) => {
      const node = state.nodes.get(`${path}/${id}`);
      const spec = node && decodeSpec('', '', node.data);
      return spec ? { id, registeredAt: getRegistrationTime(spec), hadTag: true } : [];
    });
    state.tagHistory.set(path, registrations, revision);
  }
}

function hasHadPrimary(service: string, state: TreeState): boolean {
  return (
    state.extensions.hasClaims(service) ||
    state.tagHistory.get(service).length > 0 ||
    state.formerPrimaries.get(service).lastHolder !== undefined
  );
}

/** Returns undefined if the entry has neither written nor deleted the node. */
function readChange(
  path: string,
  events: readonly TreeEvent[],
  context: ApplyContext,
): IdChange | undefined {
  const { state, revision } = context;
  const node = state.nodes.get(path);
  const previous = node && context.getPreviousVersion(node);
  const deletion = events.find(({ type }) => type === 'deleted');
  if (previous === undefined && node !== undefined && node.createRevision !== revision)
    return undefined;
  const [before, after] = [previous ?? deletion, node].map((version) => {
    const spec = version && decodeSpec('', '', version.data);
    return spec && !isRetained(spec) ? spec : undefined;
  });
  if (!node || !previous || !before || !after) return { path, before, after, isContinued: false };
  const isContinued =
    node.stat.incarnation !== revision ||
    (hasSameEndpoint(before, after) && hasSameOwner(previous, node, state));
  return { path, before, after, isContinued };
}

/** Returns the paths of the instances that have returned with the tag. */
function recordChanges(
  service: string,
  changes: readonly IdChange[],
  { state, revision }: ApplyContext,
): string[] {
  const history = new Map(state.tagHistory.get(service).map((it) => [it.id, it]));
  const returned: string[] = [];
  let isChanged = false;
  for (const change of changes) {
    const { path, after, isContinued } = change;
    const id = lastPathSegment(path);
    const update = toPastRegistration(change, history.get(id));
    if (update !== undefined) {
      // The map keeps the order of insertion, and the latest IDs are retained.
      history.delete(id);
      history.set(id, update);
      isChanged = true;
    }
    const past = history.get(id);
    if (isContinued || !after || !hasPrimaryTag(after.tags) || past?.hadTag !== false) continue;
    // An older process returns when its ID is free again, with the settings that it had back then.
    if (getRegistrationTime(after) >= past.registeredAt) returned.push(path);
  }
  if (isChanged) state.tagHistory.set(service, [...history.values()], revision);
  return returned;
}

/** Returns what to remember of a registration that has ended or dropped the tag. */
function toPastRegistration(
  { path, before, after, isContinued }: IdChange,
  past: PastRegistration | undefined,
): PastRegistration | undefined {
  if (before === undefined) return undefined;
  const isKnownToHaveHadTag = (spec: DecodedSpec) =>
    past?.hadTag === true && past.registeredAt === getRegistrationTime(spec);
  const hadTag = hasPrimaryTag(before.tags) || isKnownToHaveHadTag(before);
  const id = lastPathSegment(path);
  if (!isContinued) return { id, registeredAt: getRegistrationTime(before), hadTag };
  // A Consul client gets a new registration time with every write.
  if (!hadTag || hasPrimaryTag(after!.tags) || isKnownToHaveHadTag(after!)) return undefined;
  return { id, registeredAt: getRegistrationTime(after!), hadTag };
}

/** A client that writes the node itself can store any number, and a row holds only a safe integer. */
function getRegistrationTime({ registeredAt }: DecodedSpec): number {
  return Math.min(Math.floor(registeredAt), Number.MAX_SAFE_INTEGER);
}

export function hasSameEndpoint(a: DecodedSpec, b: DecodedSpec): boolean {
  return a.address === b.address && a.port === b.port;
}

/** Returns whether the node has the same session as before, or was registered from the same host. */
export function hasSameOwner(
  { owner, extension }: PreviousVersion,
  node: NodeRecord,
  state: TreeState,
): boolean {
  return (
    owner === node.owner && extension?.owner?.host === state.extensions.get(node.path)?.owner?.host
  );
}

/** Returns whether the cluster has kept the data after a lost session or a restore. */
export function isRetained({ marker }: DecodedSpec): boolean {
  return marker === 'session' || marker === 'restored';
}
