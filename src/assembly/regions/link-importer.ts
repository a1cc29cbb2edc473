/**
 * Reconciles the copies of one link with the remote region, for one term as the leader. It queues no
 * changes: each write is the difference between the remote view and the replicated state.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { truncateText } from '../../common/lib/truncate-text.js';
import type { Lag } from '../../common/model/reader-lag.js';
import {
  type Copy,
  type ImportStatus,
  type ImportUpdate,
  REGION_EXPIRY_MS,
  REGION_STALE_MS,
  type RegionLink,
  type ServiceImport,
  type UpdateImports,
} from '../../common/model/regions.js';
import { type CopyChanges, diffCopies } from './copies.js';
import {
  BATCH_BYTES,
  BATCH_COPIES,
  ERROR_BYTES_MAX,
  WRITE_BYTES_PER_MS,
  WRITE_PAUSE_MS,
} from './limits.js';
import { type RemoteClient, RemoteRegion } from './remote-region.js';
import type { RemoteService } from './remote-service.js';

export interface LinkDeps {
  readonly time: Time;
  connect(): Promise<RemoteClient>;
  /** Returns undefined once the service is no longer imported. */
  getImport(service: string): ServiceImport | undefined;
  /** Returns how late the local callers see a change of the service in the other region. */
  getLag(service: string): Lag;
  listCopies(service: string): readonly Copy[];
  /** Resolves once this member has applied the write. */
  write(batch: Pick<UpdateImports, 'clusterId' | 'updates'>): Promise<unknown>;
  onError(error: unknown): void;
}

/** A shorter interruption, such as an election in either region, is not written to the log. */
const UNCONFIRMED_MS_MIN = 2_000;
/** An error's text can differ at each attempt, so it is rewritten at most this often. */
const ERROR_INTERVAL_MS = 10_000;
const RETRY_MS = 500;
const NO_CHANGES: CopyChanges = { removedIds: [], written: [], bytes: 0, isComplete: true };

interface Plan extends CopyChanges {
  readonly status: ImportStatus;
}

export class LinkImporter {
  readonly #deps: LinkDeps;
  readonly #remote: RemoteRegion;
  /** The time of each service's last write, the least recent first, so that none starves. */
  readonly #writtenAtMs: Map<string, number>;
  /** The revision of each import that is known to match its remote view. */
  readonly #reconciled = new Map<string, number>();
  #isFlushing = false;
  #cancelPause: Cancel | undefined;
  #isClosed = false;

  constructor(link: RegionLink, deps: LinkDeps) {
    this.#deps = deps;
    this.#writtenAtMs = new Map(
      link.imports.map(({ service }) => [service, Number.NEGATIVE_INFINITY]),
    );
    this.#remote = new RemoteRegion(link, {
      ...deps,
      countStored: (service) => deps.getImport(service)?.copies ?? 0,
      onChange: (service) => {
        this.#reconciled.delete(service);
        this.#scheduleFlush();
      },
    });
  }

  tick(): void {
    this.#remote.tick();
    for (const service of this.#writtenAtMs.keys())
      this.#remote.reportLag(this.#deps.getLag(service));
    this.#scheduleFlush();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPause?.();
    this.#remote.close();
  }

  #scheduleFlush(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#deps.time.defer(() => void this.#flush());
  }

  async #flush(): Promise<void> {
    if (this.#isClosed) return;
    let pauseMs = RETRY_MS;
    try {
      const { updates, bytes } = this.#planBatch();
      this.#isFlushing = updates.length > 0;
      if (!this.#isFlushing) return;
      await this.#deps.write({ clusterId: this.#remote.clusterId, updates });
      pauseMs = WRITE_PAUSE_MS + Math.ceil(bytes / WRITE_BYTES_PER_MS);
    } catch (error) {
      this.#deps.onError(error);
    }
    if (!this.#isClosed)
      this.#cancelPause = this.#deps.time.after(pauseMs, () => void this.#flush());
  }

  #planBatch() {
    const batch = { updates: [] as ImportUpdate[], bytes: 0, copies: 0 };
    for (const service of [...this.#writtenAtMs.keys()]) {
      if (batch.bytes >= BATCH_BYTES || batch.copies >= BATCH_COPIES) break;
      const stored = this.#deps.getImport(service);
      const plan = stored && this.#plan(stored, BATCH_BYTES - batch.bytes);
      if (plan === undefined) continue;
      const { status, removedIds, written } = plan;
      // A service that does not fit is the first of the next batch, so that it is split only if it must be.
      if (batch.updates.length > 0 && batch.bytes + plan.bytes >= BATCH_BYTES) break;
      batch.updates.push({ ...status, service, revision: stored!.revision, removedIds, written });
      batch.bytes += plan.bytes + Buffer.byteLength(service + status.error + status.clusterEpoch);
      batch.copies +=
        removedIds.length + written.length + (status.state === stored!.state ? 0 : stored!.copies);
      this.#writtenAtMs.delete(service);
      this.#writtenAtMs.set(service, this.#deps.time.nowMs());
    }
    return batch;
  }

  /** Returns undefined if the import is up to date. */
  #plan(stored: ServiceImport, bytesMax: number): Plan | undefined {
    const { service, revision } = stored;
    const remote = this.#remote.getState(service);
    if (remote.view && this.#reconciled.get(service) === revision) return undefined;
    const plan = remote.view
      ? this.#planConfirmed(stored, remote.view, bytesMax)
      : this.#planUnconfirmed(stored, remote);
    if (plan.removedIds.length + plan.written.length > 0 || !isSameStatus(plan.status, stored))
      return plan;
    // After a remote restore, the desired copies also change with time.
    if (remote.view?.clusterEpoch === stored.clusterEpoch) this.#reconciled.set(service, revision);
    return undefined;
  }

  #planConfirmed(stored: ServiceImport, view: RemoteService, bytesMax: number): Plan {
    const storedCopies = this.#deps.listCopies(stored.service);
    const { copies, error, clusterEpoch } = view.getDesired(
      storedCopies,
      stored.clusterEpoch,
      this.#deps.time.nowMs(),
    );
    const changes = diffCopies(storedCopies, copies, bytesMax);
    // A service that changes faster than it can be written must not stay current.
    const status: ImportStatus = changes.isComplete
      ? { state: 'current', unconfirmedSince: 0, error: limitError(error), clusterEpoch }
      : this.#age(
          stored,
          0,
          stored.state === 'current' ? 'the copies are still being written' : stored.error,
        );
    return { ...changes, status };
  }

  #planUnconfirmed(
    stored: ServiceImport,
    { unconfirmedMs, error }: { readonly unconfirmedMs: number; readonly error: string },
  ): Plan {
    if (stored.unconfirmedSince === 0 && unconfirmedMs < UNCONFIRMED_MS_MIN)
      return { ...NO_CHANGES, status: stored };
    const status = this.#age(
      stored,
      unconfirmedMs,
      limitError(error) || (stored.unconfirmedSince > 0 ? stored.error : ''),
    );
    const isRecent =
      this.#deps.time.nowMs() - this.#writtenAtMs.get(stored.service)! < ERROR_INTERVAL_MS;
    if (isRecent && stored.error !== '' && isSameStatus({ ...status, error: stored.error }, stored))
      return { ...NO_CHANGES, status: stored };
    if (status.state !== 'expired' || stored.copies === 0) return { ...NO_CHANGES, status };
    return { ...diffCopies(this.#deps.listCopies(stored.service), [], 0), status };
  }

  /** The time is replicated, so a new leader does not restart the timeouts. */
  #age(stored: ServiceImport, unconfirmedMs: number, error: string): ImportStatus {
    const now = this.#deps.time.wallMs();
    const unconfirmedSince =
      stored.unconfirmedSince || Math.max(1, Math.floor(now - unconfirmedMs));
    // The wall clock may have stepped back.
    const ageMs = Math.max(unconfirmedMs, now - unconfirmedSince);
    let { state } = stored;
    if (state === 'current' && ageMs >= REGION_STALE_MS) state = 'stale';
    if ((state !== 'pending' || stored.copies > 0) && ageMs >= REGION_EXPIRY_MS) state = 'expired';
    return { state, unconfirmedSince, error, clusterEpoch: stored.clusterEpoch };
  }
}

function limitError(error: string): string {
  return truncateText(error.toWellFormed(), ERROR_BYTES_MAX);
}

function isSameStatus(a: ImportStatus, b: ImportStatus): boolean {
  return (['state', 'unconfirmedSince', 'error', 'clusterEpoch'] as const).every(
    (name) => a[name] === b[name],
  );
}
