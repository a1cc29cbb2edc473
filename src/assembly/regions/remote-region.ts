/**
 * The connection of one link: it verifies which cluster it has reached, and watches each imported
 * service as an ordinary client. A service that is denied or too large does not affect the others.
 */

import type { InternalClient } from '../../client/api/internal.js';
import type { WatchEvent } from '../../client/index.js';
import { getClusterId, isSupersededBy } from '../../common/catalog/epoch-compare.js';
import type { Time } from '../../common/lib/environment.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { Lag } from '../../common/model/reader-lag.js';
import type { RegionLink, Regions } from '../../common/model/regions.js';
import { LINK_BYTES_MAX, LINK_COPIES_MAX, SERVICE_COPIES_MAX } from './limits.js';
import { measureNodes, RemoteService, type Usage } from './remote-service.js';

export interface RemoteClient
  extends Pick<InternalClient, 'admin' | 'watchExports' | 'reportLag' | 'isLoading' | 'close'> {
  /** Returns whether the files from which the client got its credentials have changed since. */
  hasOutdatedCredentials?(): Promise<boolean>;
}

interface RemoteRegionDeps {
  readonly time: Time;
  /** Creates a client with the current credentials. It may throw. */
  connect(): Promise<RemoteClient>;
  countStored(service: string): number;
  onChange(service: string): void;
}

/** The pause between two attempts to verify the remote cluster. */
const VERIFY_PAUSE_MS = 1_000;
const VERIFY_TIMEOUT_MS = 4_000;
/** The pause before a watch that has failed is started again. */
const WATCH_PAUSE_MS = 5_000;

interface Subscription {
  readonly service: string;
  active: { readonly view: RemoteService; readonly watch: { close(): unknown } } | undefined;
  /** When a remote leader last confirmed the view. Undefined while confirmations arrive. */
  confirmedAtMs: number | undefined;
  error: string;
  retryAtMs: number;
  /** The remote cluster epoch of the last snapshot. Empty if the link was added since. */
  clusterEpoch: string;
  /** It includes the stored copies, which outlive the view. */
  usage: Usage;
}

export type RemoteState =
  | { readonly view: RemoteService }
  | { readonly view?: undefined; readonly unconfirmedMs: number; readonly error: string };

export class RemoteRegion {
  /** The pinned cluster, or empty until one is verified. */
  clusterId: string;
  readonly #region: string;
  readonly #deps: RemoteRegionDeps;
  readonly #subscriptions = new Map<string, Subscription>();
  #client: RemoteClient | undefined;
  #error = '';
  #verifyAtMs = 0;
  #isClosed = false;

  constructor({ region, clusterId, imports }: RegionLink, deps: RemoteRegionDeps) {
    this.#region = region;
    this.clusterId = clusterId;
    this.#deps = deps;
    const initial = {
      active: undefined,
      confirmedAtMs: deps.time.nowMs(),
      error: '',
      retryAtMs: 0,
    };
    for (const { service, copies: count, clusterEpoch } of imports)
      this.#subscriptions.set(service, {
        ...initial,
        service,
        clusterEpoch: clusterId && clusterEpoch,
        usage: { count, bytes: 0 },
      });
  }

  getState(service: string): RemoteState {
    const { active, confirmedAtMs, error } = this.#subscriptions.get(service)!;
    if (confirmedAtMs === undefined) return { view: active!.view };
    return { unconfirmedMs: this.#deps.time.nowMs() - confirmedAtMs, error: this.#error || error };
  }

  tick(): void {
    const nowMs = this.#deps.time.nowMs();
    if (nowMs < this.#verifyAtMs) return;
    const needsAttempt = ({ confirmedAtMs, retryAtMs }: Subscription) =>
      confirmedAtMs !== undefined && nowMs >= retryAtMs;
    if ([...this.#subscriptions.values()].some(needsAttempt)) void this.#verify();
  }

  reportLag(lag: Lag): void {
    this.#client?.reportLag(lag);
  }

  close(): void {
    this.#isClosed = true;
    this.#disconnect('');
  }

  /** After a failure the client is replaced, which reloads the credentials. */
  async #verify(): Promise<void> {
    const { time, connect } = this.#deps;
    this.#verifyAtMs = Number.POSITIVE_INFINITY;
    try {
      // Valid credentials that lack a grant fail only the watch, not the connection.
      if (await this.#client?.hasOutdatedCredentials?.()) this.#disconnect('');
      this.#client ??= await connect();
      if (this.#isClosed) return this.#disconnect('');
      const client = this.#client;
      const remote = await client.admin.regions({ timeoutMs: VERIFY_TIMEOUT_MS });
      if (client !== this.#client) return;
      const mismatch = this.#findMismatch(remote);
      if (mismatch !== undefined) return this.#disconnect(mismatch);
      this.clusterId = remote.clusterId;
      this.#error = '';
      for (const subscription of this.#subscriptions.values())
        if (!subscription.active && time.nowMs() >= subscription.retryAtMs)
          this.#subscribe(client, subscription);
    } catch (error) {
      // The request may have waited behind a snapshot, which a new client would start again.
      if (isRollcallError(error, 'TIMEOUT') && this.#client?.isLoading()) return;
      this.#disconnect(this.#describeFailure(error));
    } finally {
      this.#verifyAtMs = time.nowMs() + VERIFY_PAUSE_MS;
    }
  }

  /** Without a CA, the SDK's messages recommend environment variables that a link ignores. */
  #describeFailure(error: unknown): string {
    const reason = isRollcallError(error) ? error.reason : undefined;
    if (reason !== 'TLS_REQUIRED' && reason !== 'PLAINTEXT_TOKEN') return (error as Error).message;
    return `the link needs TLS, but the leader has no file ${this.#region}.ca.crt in a --regions-dir`;
  }

  #findMismatch({ local, clusterId }: Pick<Regions, 'local' | 'clusterId'>): string | undefined {
    const region = this.#region;
    if (local !== region)
      return `the cluster at these addresses is region ${local}, not ${region}: correct the addresses, or start it with --region ${region}`;
    if (this.clusterId === '' || this.clusterId === clusterId) return undefined;
    return `these addresses now belong to cluster ${clusterId}, not ${this.clusterId}: if ${region} was rebuilt, add the region again to accept it`;
  }

  /** The SDK follows a cluster that has replaced its own, and a new client accepts any epoch. */
  #findEpochMismatch(clusterEpoch: string, previous: string): string | undefined {
    if (isSupersededBy(clusterEpoch, previous))
      return `a member at these addresses has cluster epoch ${clusterEpoch}, which a restore or recovery has replaced with ${previous}: stop the old members, or add the region again to accept them`;
    return this.#findMismatch({ local: this.#region, clusterId: getClusterId(clusterEpoch) });
  }

  #disconnect(error: string): void {
    this.#error = error;
    for (const subscription of this.#subscriptions.values()) this.#unsubscribe(subscription);
    void this.#client?.close();
    this.#client = undefined;
  }

  #subscribe(client: RemoteClient, subscription: Subscription): void {
    const { service } = subscription;
    const watch = client.watchExports(service, (nodes) =>
      this.#admit(subscription, measureNodes(nodes)),
    );
    const active = { watch, view: new RemoteService(this.#region, service) };
    subscription.active = active;
    watch.deliverTo({
      onEvent: (event) => subscription.active === active && this.#onEvent(subscription, event),
      onEnd: (error) =>
        subscription.active === active && this.#fail(subscription, error?.message ?? ''),
    });
  }

  #onEvent(subscription: Subscription, event: WatchEvent): void {
    const nowMs = this.#deps.time.nowMs();
    if (event.type === 'snapshot') {
      const { clusterEpoch = '' } = event;
      const mismatch = this.#findEpochMismatch(clusterEpoch, subscription.clusterEpoch);
      if (mismatch !== undefined) return this.#disconnect(mismatch);
      subscription.clusterEpoch = clusterEpoch;
    }
    const { view } = subscription.active!;
    view.apply(event, nowMs);
    const error = this.#admit(subscription, view.usage);
    if (error !== undefined) return this.#fail(subscription, error.message);
    if (event.type === 'stale') subscription.confirmedAtMs ??= nowMs - event.ageMs;
    if (event.type === 'live') {
      subscription.confirmedAtMs = undefined;
      subscription.error = '';
    }
    this.#deps.onChange(subscription.service);
  }

  /** Records a service's usage, unless it has grown beyond a limit. */
  #admit(subscription: Subscription, { count, bytes }: Usage): RollcallError | undefined {
    const { service, usage } = subscription;
    if (count > SERVICE_COPIES_MAX)
      return new RollcallError(
        'TOO_LARGE',
        `${service} has more than ${SERVICE_COPIES_MAX} instances, the limit for an import`,
      );
    const total = { count, bytes };
    for (const other of this.#subscriptions.values()) {
      total.count += other === subscription ? 0 : other.usage.count;
      total.bytes += other === subscription ? 0 : other.usage.bytes;
    }
    if ((count > usage.count && total.count > LINK_COPIES_MAX) || total.bytes > LINK_BYTES_MAX)
      return new RollcallError(
        'TOO_LARGE',
        `with ${service}, the link would exceed ${LINK_COPIES_MAX} instances or ${LINK_BYTES_MAX} bytes: import fewer services`,
      );
    const isConfirmed = subscription.confirmedAtMs === undefined;
    subscription.usage = {
      count: isConfirmed ? count : Math.max(count, this.#deps.countStored(service)),
      bytes,
    };
    return undefined;
  }

  #fail(subscription: Subscription, error: string): void {
    subscription.error = error;
    subscription.retryAtMs = this.#deps.time.nowMs() + WATCH_PAUSE_MS;
    this.#unsubscribe(subscription);
  }

  #unsubscribe(subscription: Subscription): void {
    const { active, service } = subscription;
    subscription.active = undefined;
    subscription.confirmedAtMs ??= this.#deps.time.nowMs();
    subscription.usage = { bytes: 0, count: this.#deps.countStored(service) };
    void active?.watch.close();
  }
}
