/**
 * Reconciles the catalog with another registry while this process is the active mirror. Three loops
 * share one notifier: a watch on the source, a watch on the local catalog, and the reconciler that
 * updates the catalog to match the source. Invariants: an unreachable source never causes changes,
 * and only a list that was read with the confirmed identity causes removals.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Notifier } from '../../../client/core/observable.js';
import type { Client } from '../../../client/index.js';
import { instancePath, SERVICES_ROOT } from '../../../common/codec/instance.js';
import { exponentialDelayMs } from '../../../common/lib/backoff.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { type Instance, isHealthy } from '../../../common/model/instance.js';
import { MIRRORED_FROM } from '../../../common/model/instance-extension.js';
import { isTransient } from '../../../common/model/registration-errors.js';
import { CopyRegistrations } from './copy-registrations.js';
import { DesiredInstances, type Specs } from './desired-instances.js';
import { InstanceCopier, planReconciliation } from './reconcile-plan.js';
import { MirrorReporter } from './reporter.js';
import { IdentityGuard } from './source-identity.js';
import {
  CatalogReplica,
  type MirrorSource,
  readProtocolData,
  type SourceListReader,
} from './source-interface.js';

/** Delay before reconciling, so that a burst of changes is handled in one pass. */
const DEBOUNCE_MS = 20;
const RETRY_MS = 1_000;
/**
 * Upper bound of the exponential backoff between attempts to watch the source, so that its recovery
 * is noticed promptly.
 */
const RETRY_MS_MAX = 10_000;
/**
 * How long a watch on the mirrored registry must last before that registry counts as recovered. An
 * unstable registry may serve one request and fail the next.
 */
const STABLE_AFTER_MS = 5_000;
/** Reconcile interval when nothing changes, so that rejected registrations are retried. */
const IDLE_MS = 60_000;

interface SourceUpdate {
  readonly read: SourceListReader;
  /** Whether this is the first update since the source was connected or reconnected. */
  readonly isFirst: boolean;
  /** Aborts the watch attempt that delivered this update. */
  readonly abortAttempt: () => void;
}

export class Mirror {
  readonly #client: Client;
  readonly #source: MirrorSource;
  readonly #tag: string;
  readonly #copier: InstanceCopier;
  readonly #copies: CopyRegistrations;
  readonly #reporter: MirrorReporter;
  readonly #notifier = new Notifier();
  #catalog: CatalogReplica | undefined;
  #pendingUpdate: SourceUpdate | undefined;
  /** The source and the identity of the latest list that was applied. */
  #identity: string | undefined;
  #hasSourceFailed = false;
  /** Errors for the entries of the latest source list that could not be copied. */
  #unusable: readonly string[] = [];

  constructor(client: Client, source: MirrorSource, tag: string) {
    this.#client = client;
    this.#source = source;
    this.#tag = tag;
    this.#copier = new InstanceCopier(tag);
    this.#copies = new CopyRegistrations(client);
    this.#reporter = new MirrorReporter(source.name, tag);
  }

  /** Number of mirrored instances that this process has registered. */
  get size(): number {
    return this.#copies.specs().size;
  }

  /**
   * Mirrors the source registry until `signal` aborts. The mirrored instances stay registered
   * afterwards.
   */
  async run(signal: AbortSignal): Promise<void> {
    const stopController = new AbortController();
    const runSignal = AbortSignal.any([signal, stopController.signal]);
    runSignal.addEventListener('abort', () => this.#notifier.notify(), { once: true });
    this.#catalog = undefined;
    this.#identity = undefined;
    this.#pendingUpdate = undefined;
    // Not awaited, so that shutdown does not block on a pending request to the source.
    void this.#watchSource(runSignal);
    const loops = [this.#watchCatalog(runSignal), this.#reconcileLoop(runSignal)];
    const results = await Promise.allSettled(
      loops.map((loop) => loop.finally(() => stopController.abort())),
    );
    const failedLoop = results.find((result) => result.status === 'rejected');
    if (failedLoop !== undefined) throw failedLoop.reason;
  }

  async #watchCatalog(signal: AbortSignal): Promise<void> {
    const catalog = new CatalogReplica();
    for await (const event of this.#client.watch(SERVICES_ROOT, { scope: 'subtree', signal })) {
      if (!catalog.applyEvent(event)) continue;
      this.#catalog = catalog;
      this.#notifier.notify();
    }
  }

  async #watchSource(signal: AbortSignal): Promise<void> {
    for (let failures = 0; !signal.aborted; failures++) {
      const attemptController = new AbortController();
      const abortAttempt = () => attemptController.abort();
      let stableTimer: NodeJS.Timeout | undefined;
      try {
        let isFirst = true;
        for await (const read of this.#source.watch(
          AbortSignal.any([signal, attemptController.signal]),
        )) {
          stableTimer ??= setTimeout(() => {
            this.#reporter.reportReachable();
            failures = 0;
          }, STABLE_AFTER_MS);
          // Keep the "first update since connecting" flag if this update replaces a first update
          // that was not processed yet.
          isFirst ||= this.#pendingUpdate?.isFirst === true;
          this.#pendingUpdate = { read, isFirst, abortAttempt };
          this.#hasSourceFailed = false;
          isFirst = false;
          this.#notifier.notify();
        }
      } catch (error) {
        this.#hasSourceFailed ||= !signal.aborted;
        if (!signal.aborted) this.#reporter.reportUnreachable(error);
      }
      clearTimeout(stableTimer);
      const pauseMs = exponentialDelayMs({ baseMs: RETRY_MS, maxMs: RETRY_MS_MAX }, failures);
      await sleep(pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  async #reconcileLoop(signal: AbortSignal): Promise<void> {
    while (this.#catalog === undefined && !signal.aborted) await this.#notifier.wait();
    const desired = new DesiredInstances(await this.#readExistingCopies(signal));
    const guard = new IdentityGuard(this.#client, this.#tag);
    while (!signal.aborted) {
      const nextMs = await this.#reconcile(desired, guard);
      const timer = setTimeout(() => this.#notifier.notify(), nextMs);
      await this.#notifier.wait();
      clearTimeout(timer);
      await sleep(DEBOUNCE_MS);
    }
  }

  /**
   * Runs one reconciliation pass. Returns the delay until the next pass, unless an event triggers
   * it earlier.
   */
  async #reconcile(desired: DesiredInstances, guard: IdentityGuard): Promise<number> {
    const nowMs = performance.now();
    const hasUpdate = this.#applySourceUpdate(desired, nowMs);
    const isCurrent = hasUpdate || !this.#hasSourceFailed;
    const canRemove =
      isCurrent && this.#identity !== undefined && (await guard.check(this.#identity));
    const nextMs = canRemove ? desired.expireMissing(nowMs) : RETRY_MS;
    const currentState = {
      tag: this.#tag,
      catalog: this.#catalog!.instances,
      ownCopies: this.#copies.specs(),
    };
    const plan = planReconciliation(desired.specs, currentState);
    const result = await this.#copies.applyPlan(plan);
    const conflictErrors = plan.conflicts.map((path) => `${path}: another server uses that ID`);
    this.#reporter.reportSkipped([...this.#unusable, ...conflictErrors]);
    const retained = canRemove ? desired.retained : 0;
    this.#reporter.reportReconcile(result, {
      size: this.size,
      moved: plan.selfRegistered,
      retained,
      hasUpdate,
    });
    return result.isPartial ? RETRY_MS : Math.min(nextMs, IDLE_MS);
  }

  /**
   * Applies the pending source update to the desired state, and returns whether it did. An
   * unreadable list changes nothing.
   */
  #applySourceUpdate(desired: DesiredInstances, nowMs: number): boolean {
    const update = this.#pendingUpdate;
    this.#pendingUpdate = undefined;
    if (update === undefined) return false;
    try {
      const otherServices = new Set<string>();
      const copies: Instance[] = [];
      for (const it of this.#catalog!.instances.values())
        if (it.tags[MIRRORED_FROM] === this.#tag) copies.push(it);
        else if (isHealthy(it)) otherServices.add(it.service);
      const list = update.read(otherServices, copies);
      const { specs, unusable } = this.#copier.copy(list);
      this.#identity = `${this.#source.name} as ${list.identity}`;
      desired.replace(specs, { nowMs, isFirst: update.isFirst, graceMs: this.#source.graceMs });
      this.#unusable = unusable;
      return true;
    } catch (error) {
      this.#reporter.reportUnreachable(
        new Error(`its instance list is invalid: ${(error as Error).message}`),
      );
      update.abortAttempt();
      return false;
    }
  }

  /**
   * Returns the mirrored instances that already exist: those left in the catalog by a previous
   * mirror process, and those registered by this one.
   */
  async #readExistingCopies(signal: AbortSignal): Promise<Specs> {
    while (!signal.aborted) {
      const instances = [...this.#catalog!.instances.values()];
      const leftovers = instances.filter(({ tags }) => tags[MIRRORED_FROM] === this.#tag);
      try {
        const specs = [...(await readProtocolData(this.#client, leftovers, signal)).values()];
        const entries = specs.map((spec) => [instancePath(spec.service, spec.id), spec] as const);
        return new Map([...entries, ...this.#copies.specs()]);
      } catch (error) {
        if (!signal.aborted && !(isRollcallError(error) && isTransient(error))) throw error;
        await sleep(RETRY_MS, undefined, { signal }).catch(() => {});
      }
    }
    return new Map();
  }
}
