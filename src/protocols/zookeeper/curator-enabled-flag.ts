/**
 * Sets `enabled: false` in the data that ZooKeeper clients read for instances that must not receive
 * traffic, because clients such as Curator honor no other signal. This covers instances drained by
 * an operator, those with a critical check or in maintenance, those outside the selected region, and
 * those that `catalog/routing.ts` excludes. The stored data is not modified. The instance's own
 * session reads it unchanged, because it may register again with the data that it reads.
 *
 * One watch on the catalog finds the services in which routing can disable an instance: those with
 * a traffic split, an instance of weight 0, or an instance restored from a backup. Only those
 * services are decoded and kept in memory.
 */

import { isInSelectedRegion } from '../../common/catalog/region-view.js';
import { isRoutable, needsRouting } from '../../common/catalog/routing.js';
import { readSettingsView } from '../../common/catalog/service-view.js';
import { parseVersionPolicy } from '../../common/catalog/version-policy.js';
import {
  decodeInstance,
  isCopyPath,
  isInstanceOrCopyPath,
  mayNeedRouting,
  SERVICES_ROOT,
} from '../../common/codec/instance.js';
import { parseObject } from '../../common/codec/untrusted-json.js';
import type { Cancel } from '../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { asRevision, type Revision, type SessionId } from '../../common/model/id-types.js';
import { hasReason } from '../../common/model/instance-status.js';
import type { NodeStat, Override, TreeNode } from '../../common/model/node.js';
import { lastPathSegment, parentPath } from '../../common/model/path.js';
import { getCopyRegion } from '../../common/model/regions.js';
import type { Attachment, Delivery, WatchScope } from '../../server/member/member-api.js';
import type { QueryResult } from '../../server/member/read-query-types.js';
import { attachIsolated, type CallContext, type CallSink } from '../api/fault-isolation.js';
import { getRejection } from '../api/operation.js';
import { toDisabledVersion } from './disabled-version.js';
import { ServiceRouting } from './service-routing.js';

/** Called when the data that clients read at these paths has changed, although the tree has not. */
type Notify = (paths: readonly string[], revision: Revision) => void;

type Update = Extract<Delivery, { readonly type: 'snapshot' | 'events' }>;

/** A service in which routing can, or once could, disable instances for ZooKeeper clients. */
class TrackedService {
  readonly path: string;
  readonly routing = new ServiceRouting();
  /** The ID of the watch on the service's instances, or 0 if there is none. */
  watch = 0;
  /** Whether `routing` has all of the service's instances. */
  isLoaded = false;
  /**
   * Whether a client read one of the service's instances while they were still loading, and so may
   * have missed an `enabled: false` flag.
   */
  wasReadEarly = false;
  /**
   * The minimum `mzxid` reported for the service's instances. It is raised on routing changes,
   * because client caches ignore a node whose `mzxid` is unchanged.
   */
  changed = 0;
  cancelRelease: Cancel | undefined;

  constructor(path: string) {
    this.path = path;
  }
}

const CATALOG_WATCH = 1;
const RETRY_MS = 250;
/**
 * How long a service stays loaded after it no longer needs routing, so that a rollout that starts
 * each instance at weight 0 does not reload it every time.
 */
const RELEASE_AFTER_MS = 60_000;

export class CuratorEnabledFlag implements CallSink {
  readonly #context: CallContext;
  readonly #notify: Notify;
  readonly #byPath = new Map<string, TrackedService>();
  readonly #byWatch = new Map<number, TrackedService>();
  #attachment: Attachment | undefined;
  #lastWatch = CATALOG_WATCH;
  #isClosed = false;

  constructor(context: CallContext, notify: Notify) {
    this.#context = context;
    this.#notify = notify;
  }

  start(): void {
    if (this.#isClosed) return;
    const principal = { identities: [LOCAL_MEMBER_IDENTITY], ordered: false, isInternal: true };
    this.#attachment = attachIsolated(this.#context, principal, this);
    this.#watch(CATALOG_WATCH, SERVICES_ROOT, 'subtree');
    // After a watch failure, reload the tracked services: they may have disabled instances that
    // should be enabled again.
    for (const path of this.#byPath.keys()) this.#track(path);
  }

  close(): void {
    this.#isClosed = true;
    for (const service of this.#byWatch.values()) service.cancelRelease?.();
    this.#attachment?.close('local');
  }

  /** Returns the result of reading the node at `path`, adjusted for the client of this session. */
  adjustResult(path: string, result: QueryResult, session: SessionId): QueryResult {
    const service = this.#byPath.size === 0 ? undefined : this.#byPath.get(parentPath(path) ?? '');
    const minModifyRevision = service?.changed ?? 0;
    if (service !== undefined && service.watch !== 0 && !service.isLoaded)
      service.wasReadEarly = true;
    if (result.type === 'stat' && result.stat !== undefined && service !== undefined)
      return { ...result, stat: withMinRevision(result.stat, minModifyRevision) };
    if (result.type !== 'node' || result.node === undefined) return result;
    const { node } = result;
    const health = node.extension?.health;
    const isSelected = isNodeInSelectedRegion(path, node);
    const instance = isInstanceOrCopyPath(path) ? decodeInstance(node) : undefined;
    // Without checks, the stored `enabled` already reflects every own reason except the address.
    const isFailing =
      instance && (health ? !isRoutable(instance) : hasReason(instance, 'invalid_address'));
    if (isSelected && !isFailing && !service && !node.override && !health) return result;
    const minRevision = Math.max(minModifyRevision, health?.revision ?? 0);
    const adjustedNode = { ...node, stat: withMinRevision(node.stat, minRevision) };
    if (node.stat.owner === session) return { ...result, node: adjustedNode };
    if (node.override !== undefined)
      return { ...result, node: markDrained(adjustedNode, node.override) };
    const isDisabled = isFailing || !isSelected || service?.routing.isDisabled(path);
    return { ...result, node: isDisabled ? markDisabled(adjustedNode) : adjustedNode };
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      if (getRejection(delivery) !== undefined) return this.fail();
      if (delivery.type !== 'snapshot' && delivery.type !== 'events') continue;
      const service = this.#byWatch.get(delivery.watch);
      if (service !== undefined) this.#onInstances(service, delivery);
      else if (delivery.watch === CATALOG_WATCH) this.#onCatalog(delivery);
    }
  }

  unsentBytes(): number {
    return 0;
  }

  /**
   * Restarts the catalog watches after a failure. Instances that were disabled stay disabled until
   * the new watches have reloaded their services.
   */
  fail(): void {
    const { deps } = this.#context;
    const failedAttachment = this.#attachment;
    this.#attachment = undefined;
    for (const service of [...this.#byWatch.values()]) this.#unwatch(service);
    deps.defer(() => failedAttachment?.close('local'));
    if (!this.#isClosed) deps.after(RETRY_MS, () => this.start());
  }

  #onCatalog(update: Update): void {
    const { revision } = update.type === 'events' ? update.batch : update;
    for (const [path, node] of listChanges(update)) {
      const parent = parentPath(path)!;
      if (parent === SERVICES_ROOT) this.#onService(path, node, revision);
      if (node === undefined || !isInstanceOrCopyPath(path) || this.#byPath.get(parent)?.watch)
        continue;
      const instance = mayNeedRouting(node) && decodeInstance(node);
      if (instance && needsRouting(instance)) this.#track(parent);
    }
  }

  #onService(path: string, node: TreeNode | undefined, revision: Revision): void {
    const trackedService = this.#byPath.get(path);
    if (node === undefined) {
      if (trackedService !== undefined) this.#unwatch(trackedService);
      this.#byPath.delete(path);
      return;
    }
    const settings = readSettingsView(node);
    const versions = parseVersionPolicy(settings);
    if (versions === undefined && trackedService === undefined) return;
    const service = this.#track(path);
    if (trackedService === undefined) service.changed = settings.revision;
    service.routing.setVersionPolicy(versions);
    this.#apply(service, revision);
  }

  #onInstances(service: TrackedService, update: Update): void {
    const { routing } = service;
    if (update.type === 'snapshot') {
      if (service.isLoaded || update.restarted) routing.clear();
      service.isLoaded = update.complete;
    }
    for (const [path, node] of listChanges(update)) routing.set(path, node && decodeInstance(node));
    this.#apply(service, update.type === 'events' ? update.batch.revision : update.revision);
  }

  #apply(service: TrackedService, revision: Revision): void {
    if (!service.isLoaded) return;
    const paths = service.routing.update();
    // If a client read an instance while the service was loading, report a higher revision. The
    // client may have cached the unadjusted data under the current one, and would ignore the
    // update.
    const reportedRevision = service.wasReadEarly ? revision + 1 : revision;
    service.wasReadEarly = false;
    this.#scheduleRelease(service);
    if (paths.length === 0) return;
    service.changed = Math.max(service.changed, reportedRevision);
    this.#notify(paths, revision);
  }

  #scheduleRelease(service: TrackedService): void {
    if (service.routing.isNeeded) {
      service.cancelRelease?.();
      service.cancelRelease = undefined;
      return;
    }
    const { deps } = this.#context;
    service.cancelRelease ??= deps.after(RELEASE_AFTER_MS, () => this.#unwatch(service));
  }

  #track(path: string): TrackedService {
    const service = this.#byPath.get(path) ?? new TrackedService(path);
    this.#byPath.set(path, service);
    if (service.watch !== 0) return service;
    const watch = ++this.#lastWatch;
    service.watch = watch;
    this.#byWatch.set(watch, service);
    // Start the watch in a later event-loop iteration, because the member's API must not be called
    // from inside one of its own callbacks.
    this.#context.deps.defer(() => {
      if (service.watch === watch) this.#watch(watch, path, 'children');
    });
    return service;
  }

  #watch(watch: number, path: string, scope: WatchScope): void {
    this.#attachment?.submit([
      { type: 'watch', id: watch, watch, timeoutMs: 0, path, scope, start: 'snapshot' },
    ]);
  }

  #unwatch(service: TrackedService): void {
    const { watch } = service;
    if (watch === 0) return;
    this.#byWatch.delete(watch);
    service.watch = 0;
    service.isLoaded = false;
    service.routing.clear();
    service.cancelRelease?.();
    service.cancelRelease = undefined;
    this.#context.deps.defer(() => this.#attachment?.submit([{ type: 'unwatch', watch }]));
  }
}

/** Returns each changed path with its node, or with undefined if the node was deleted. */
function listChanges(update: Update): (readonly [string, TreeNode | undefined])[] {
  if (update.type === 'snapshot') return update.nodes.map((node) => [node.path, node]);
  const { events } = update.batch;
  return events.map((event) => [event.path, event.type === 'deleted' ? undefined : event]);
}

function isNodeInSelectedRegion(path: string, { extension }: TreeNode): boolean {
  const region = isCopyPath(path) ? getCopyRegion(lastPathSegment(path)) : undefined;
  return isInSelectedRegion({
    annotations: extension?.health.annotations ?? {},
    ...(region && { region }),
  });
}

function withMinRevision(stat: NodeStat, revision: number): NodeStat {
  return { ...stat, modifyRevision: asRevision(Math.max(stat.modifyRevision, revision)) };
}

/**
 * Returns the node of a drained instance with `enabled: false`. Its reported revision is chosen to
 * differ from the one that the node will have once the drain ends, because clients assume that the
 * same revision means the same data.
 */
function markDrained(node: TreeNode, { revision, host }: Override): TreeNode {
  // The start and the end of a host's drain both raise the revision of the instance's health.
  if (host !== undefined) return markDisabled(node);
  const { stat } = node;
  const modifyRevision = asRevision(Math.max(revision, stat.modifyRevision - 1));
  return markDisabled({ ...node, stat: { ...stat, modifyRevision } });
}

function markDisabled(node: TreeNode): TreeNode {
  const payload = parseObject(node.data);
  if (payload === undefined) return node;
  const data = Buffer.from(JSON.stringify({ ...payload, enabled: false }));
  const version = toDisabledVersion(node.stat.version);
  return { ...node, data, stat: { ...node.stat, version, dataLength: data.length } };
}
