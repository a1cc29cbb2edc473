/**
 * Reconciles the catalog with another registry while this process is the active mirror. Three loops
 * share one notifier: a watch on the source, a watch on the local catalog, and the reconciler that
 * updates the catalog to match the source. Invariants: an unreachable source never causes changes,
 * and only a list that was read with the confirmed identity causes removals.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { InternalClient } from '../../../client/api/internal.js';
import { Notifier } from '../../../client/core/observable.js';
import type { Client, Election, Registration } from '../../../client/index.js';
import { instancePath, SERVICES_ROOT } from '../../../common/codec/instance.js';
import { count, describeDuration } from '../../../common/format/units.js';
import { exponentialDelayMs } from '../../../common/lib/backoff.js';
import {
  MIRROR_CONCURRENT_WRITES_MAX,
  MIRROR_MASS_LOSS_GRACE_MS,
  MIRROR_SESSION_MS,
} from '../../../common/model/client-limits.js';
import { isRollcallError, toErrorMessage } from '../../../common/model/errors.js';
import { type Instance, isHealthy } from '../../../common/model/instance.js';
import { MIRRORED_FROM } from '../../../common/model/instance-extension.js';
import {
  LOG_LINE_CHARACTERS_MAX,
  MASS_DISCONNECT_SESSIONS_MIN,
  MASS_DISCONNECT_SHARE,
} from '../../../common/model/limits.js';
import { isTransient } from '../../../common/model/registration-errors.js';
import { describeFailure, EXIT, Failure } from '../../errors.js';
import { onSignals, terminationSignals } from '../../exec/signals.js';
import { note, printable, printFailure, printLine } from '../../output.js';
import {
  InstanceCopier,
  type PlannedClaim,
  planReconciliation,
  type ReconcilePlan,
  serializeExtension,
  toInstanceFields,
} from './reconcile-plan.js';
import { IdentityGuard, mirrorPath } from './source-identity.js';
import {
  CatalogReplica,
  forEachInBatches,
  type MirrorSource,
  readProtocolData,
  type SourceInstance,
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
      for (const it of this.#catalog!.instances.values())
        if (isHealthy(it) && it.tags[MIRRORED_FROM] !== this.#tag) otherServices.add(it.service);
      const list = update.read(otherServices);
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

/** Maximum number of errors printed individually. The rest are only counted. */
const REPORTED_ERRORS_MAX = 20;

interface ReconcileStats {
  /** Number of mirrored instances that are currently registered. */
  readonly size: number;
  /** Number of source instances that now register themselves directly. */
  readonly moved: number;
  /**
   * Number of instances that disappeared from the mirrored registry but stay registered for now,
   * because the registry itself may have failed.
   */
  readonly retained: number;
  /** Whether this pass processed a new update from the source. */
  readonly hasUpdate: boolean;
}

/**
 * Prints the mirror's progress: catalog changes to standard output and problems to standard error,
 * each only once.
 */
class MirrorReporter {
  readonly #name: string;
  readonly #tag: string;
  #isUnreachable = false;
  /** True until the first summary of the source's instances has been printed. */
  #isBeforeFirstReport = true;
  #retained = 0;
  #skipped: ReadonlySet<string> = new Set();

  constructor(name: string, tag: string) {
    this.#name = printable(name);
    this.#tag = tag;
  }

  reportReachable(): void {
    if (this.#isUnreachable) note(`rollcall: ${this.#name} is reachable again`);
    this.#isUnreachable = false;
  }

  reportUnreachable(error: unknown): void {
    if (this.#isUnreachable) return;
    this.#isUnreachable = true;
    const reason = printable(toErrorMessage(error));
    const truncatedReason = reason.slice(0, LOG_LINE_CHARACTERS_MAX);
    note(`rollcall: cannot watch ${this.#name}: ${truncatedReason}; its instances stay registered`);
  }

  /** Takes the errors of all instances that cannot be copied, and prints those that are new. */
  reportSkipped(errors: readonly string[]): void {
    printErrors(
      'skipped',
      errors.filter((error) => !this.#skipped.has(error)),
    );
    this.#skipped = new Set(errors);
  }

  reportReconcile(
    { joined, changed, left, rejections }: ApplyResult,
    { size, retained, moved, hasUpdate }: ReconcileStats,
  ): void {
    printErrors('rejected', rejections);
    if (retained > this.#retained) {
      const duration = describeDuration(MIRROR_MASS_LOSS_GRACE_MS);
      note(
        `rollcall: ${this.#name} lost ${retained} instances at once; keeping them for ${duration} in case they return`,
      );
    }
    this.#retained = retained;
    if (joined + changed + left === 0 && !(hasUpdate && this.#isBeforeFirstReport)) return;
    this.#isBeforeFirstReport &&= !hasUpdate;
    const skippedCount = this.#skipped.size;
    const parts = [
      `${joined} joined, ${changed} changed, ${left} left`,
      ...(moved > 0 ? [`${moved} registered directly`] : []),
      ...(skippedCount > 0 ? [`${skippedCount} skipped`] : []),
    ];
    const total = count(size, 'instance');
    printLine(`${this.#tag}: ${total} mirrored from ${this.#name}: ${parts.join(', ')}`);
  }
}

function printErrors(label: string, errors: readonly string[]): void {
  for (const error of errors.slice(0, REPORTED_ERRORS_MAX))
    note(printable(`rollcall: ${label}: ${error}`));
  const omittedCount = errors.length - REPORTED_ERRORS_MAX;
  if (omittedCount > 0) note(`rollcall: ${label}: ${omittedCount} more`);
}

/**
 * Runs the mirror until a termination signal and returns the exit code. One process per tag is
 * elected; the others stand by. The client stays open even after a failure, because closing it
 * would deregister the copies.
 */
export async function runMirror(
  client: Client,
  source: MirrorSource,
  tag: string,
): Promise<number> {
  await client.ready();
  const election = client.election(mirrorPath(tag, 'election'));
  await checkRunningMirror(election, source, tag);
  reportConnectionFaults(client as InternalClient);
  const interruptController = new AbortController();
  const removeSignalHandlers = onSignals(terminationSignals(), () => interruptController.abort());
  const mirror = new Mirror(client, source, tag);
  const options = { value: source.name, signal: interruptController.signal };
  let code: number = EXIT.ok;
  try {
    await election.run(({ signal }) => mirror.run(signal), options);
  } catch (error) {
    if (!interruptController.signal.aborted) code = reportFailure(error);
  }
  removeSignalHandlers();
  const mirroredSummary = `${count(mirror.size, 'instance')} of ${source.name}`;
  const duration = describeDuration(MIRROR_SESSION_MS);
  if (mirror.size > 0)
    note(
      printable(
        `rollcall: keeping ${mirroredSummary} registered for another ${duration}, or until another mirror takes over`,
      ),
    );
  return code;
}

const CONNECTION_TEXTS = {
  unreachable: 'no member is reachable, and the copies are not updated: see `rollcall status`',
  unauthenticated:
    "the cluster refuses the mirror's credentials, and the copies will expire: replace them",
  ok: 'connected to the cluster again',
} as const;

/** Prints changes of the connection's state, because the client retries without an error. */
function reportConnectionFaults(client: InternalClient): void {
  let reported: keyof typeof CONNECTION_TEXTS = 'ok';
  setInterval(() => {
    const state = client.connectionFault ?? 'ok';
    if (state !== reported) note(`rollcall: ${CONNECTION_TEXTS[state]}`);
    reported = state;
  }, RETRY_MS).unref();
}

function reportFailure(error: unknown): number {
  const { message, hint, exitCode } = describeFailure(error, 'the endpoints');
  printFailure(message, hint);
  return exitCode;
}

/**
 * Throws if another process mirrors a different source under this tag, because the two would
 * deregister each other's copies.
 */
async function checkRunningMirror(
  election: Election,
  { name }: MirrorSource,
  tag: string,
): Promise<void> {
  const leader = await election.leader();
  if (leader === undefined) return;
  const runningSource = printable(Buffer.from(leader.value).toString());
  if (runningSource !== printable(name))
    throw new Failure(
      `the tag ${tag} is already used by a mirror of ${runningSource}`,
      'choose another --as',
    );
  note(`rollcall: another process mirrors ${runningSource} as ${tag}; standing by to take over`);
}

/** Instance specs by catalog path. */
type Specs = ReadonlyMap<string, SourceInstance>;

interface MissingInstance {
  /** When the instance is removed if it has not reappeared. */
  readonly removeAtMs: number;
  readonly isRetained: boolean;
}

interface UpdateContext {
  readonly nowMs: number;
  /** Whether this is the first list since the source was connected or reconnected. */
  readonly isFirst: boolean;
  /** How long a missing instance has to reappear before it is removed. */
  readonly graceMs: number;
}

/**
 * The desired state of the mirror: the source instances that should be registered. It performs no
 * I/O. A missing instance has no grace period while another of its service is UP, because it may be
 * about to stop. Otherwise it gets a short one, because servers re-register after a reconnect, and a
 * longer one if the loss is more likely a failure of the source. Until the first source update, the
 * existing copies are the desired state.
 */
export class DesiredInstances {
  #specs: Map<string, SourceInstance>;
  /** Instances that the source no longer lists but that are still within their grace period. */
  readonly #missing = new Map<string, MissingInstance>();

  constructor(existingSpecs: Specs) {
    this.#specs = new Map(existingSpecs);
  }

  get specs(): Specs {
    return this.#specs;
  }

  /**
   * Number of missing instances that have the longer grace period, because their loss may be a
   * failure of the source.
   */
  get retained(): number {
    return [...this.#missing.values()].filter(({ isRetained }) => isRetained).length;
  }

  /** Applies a list of the source. The instances that it lacks stay until `expireMissing`. */
  replace(sourceSpecs: Specs, { nowMs, isFirst, graceMs }: UpdateContext): void {
    const missingSpecs = [...this.#specs].filter(([path]) => !sourceSpecs.has(path));
    const newlyMissing = missingSpecs.filter(([path]) => !this.#missing.has(path));
    const isMassLoss =
      newlyMissing.length >= MASS_DISCONNECT_SESSIONS_MIN &&
      newlyMissing.length > this.#specs.size * MASS_DISCONNECT_SHARE;
    const isRetained = isFirst || isMassLoss;
    const removeAtMs = nowMs + (isRetained ? MIRROR_MASS_LOSS_GRACE_MS : graceMs);
    for (const [path] of newlyMissing) this.#missing.set(path, { removeAtMs, isRetained });
    const upSpecs = [...sourceSpecs.values()].filter(isHealthy);
    const availableServices = new Set(upSpecs.map(({ service }) => service));
    for (const [path, { service }] of missingSpecs)
      if (availableServices.has(service))
        this.#missing.set(path, { removeAtMs: nowMs, isRetained: false });
    for (const path of sourceSpecs.keys()) this.#missing.delete(path);
    this.#specs = new Map([...sourceSpecs, ...missingSpecs]);
  }

  /**
   * Removes the instances whose grace period has expired. Returns the time until the next one
   * expires.
   */
  expireMissing(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [path, { removeAtMs }] of this.#missing) {
      nextMs = removeAtMs > nowMs ? Math.min(nextMs, removeAtMs - nowMs) : nextMs;
      if (removeAtMs > nowMs) continue;
      this.#missing.delete(path);
      this.#specs.delete(path);
    }
    return nextMs;
  }
}

/**
 * Delay before retrying a rejected registration. By then a quota, ACL or operator override may have
 * changed.
 */
const REJECTED_RETRY_MS = 60_000;
/** Error codes that mean another mirror already removed or took over the copy. */
const LOST_RACE_CODES: ReadonlySet<string> = new Set(['NO_NODE', 'REPLACED']);

interface RegisteredCopy {
  readonly registration: Registration;
  spec: SourceInstance;
}

interface ApplyResult {
  joined: number;
  changed: number;
  left: number;
  /** One message per rejected operation, with the reason. */
  readonly rejections: string[];
  /**
   * Whether an operation failed with a transient error, so that the pass should be retried soon.
   */
  isPartial: boolean;
}

/**
 * Manages the registrations of the instances that this process mirrors. They share one session,
 * which outlives the process so that the next mirror process can take them over. An instance that
 * an operator removes or another mirror takes over is left alone.
 */
class CopyRegistrations {
  readonly #client: Client;
  readonly #copies = new Map<string, RegisteredCopy>();
  /** For each rejected path, the earliest time at which to retry. */
  readonly #retryAtMs = new Map<string, number>();

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Returns the last submitted spec of each copy, dropping copies that failed or that another
   * mirror took over.
   */
  specs(): ReadonlyMap<string, SourceInstance> {
    for (const [path, { registration }] of this.#copies)
      if (registration.state === 'CLOSED' || registration.state === 'FAILED')
        this.#copies.delete(path);
    return new Map([...this.#copies].map(([path, { spec }]) => [path, spec]));
  }

  async applyPlan({ claims, changes, leaves, removals }: ReconcilePlan): Promise<ApplyResult> {
    const result: ApplyResult = {
      joined: 0,
      changed: 0,
      left: 0,
      rejections: [],
      isPartial: false,
    };
    const runBatched = <T>(
      items: Iterable<T>,
      operation: (item: T) => Promise<void>,
    ): Promise<void> => forEachInBatches(items, MIRROR_CONCURRENT_WRITES_MAX, operation);
    await runBatched(claims, ([path, claim]) => this.#claim(path, claim, result, 'joined'));
    await runBatched(changes, ([path, spec]) => this.#change(path, spec, result));
    await runBatched(leaves, (path) => this.#leave(path, result));
    await runBatched(removals, (instance) => this.#remove(instance, result));
    return result;
  }

  async #claim(
    path: string,
    { spec, takeover }: PlannedClaim,
    result: ApplyResult,
    counter: 'joined' | 'changed',
  ): Promise<void> {
    if ((this.#retryAtMs.get(path) ?? 0) > performance.now()) return;
    const { service, id, protocolData } = spec;
    const checks = spec.checks?.map(({ id, kind, status, output }) => ({
      id,
      kind,
      status,
      output,
    }));
    const options = {
      id,
      takeover,
      checks,
      protocolData,
      sessionTimeoutMs: MIRROR_SESSION_MS,
      graceMs: 0,
      signals: false,
    };
    await this.#attempt(path, result, async () => {
      const registration = await this.#client.register(service, toInstanceFields(spec), options);
      this.#copies.set(path, { registration, spec });
      void closeIfReplaced(registration);
      result[counter]++;
    });
  }

  async #change(path: string, spec: SourceInstance, result: ApplyResult): Promise<void> {
    const copy = this.#copies.get(path)!;
    const isUpdate = serializeExtension(copy.spec) === serializeExtension(spec);
    copy.spec = spec;
    if (copy.registration.signal.aborted) return;
    if (!isUpdate) {
      // The old registration ends when it is replaced. If this fails, a later pass takes it over.
      this.#copies.delete(path);
      return this.#claim(path, { spec, takeover: true }, result, 'changed');
    }
    await this.#attempt(path, result, async () => {
      await copy.registration.set(toInstanceFields(spec));
      result.changed++;
    });
  }

  async #leave(path: string, result: ApplyResult): Promise<void> {
    const { registration } = this.#copies.get(path)!;
    this.#copies.delete(path);
    if (registration.signal.aborted) return;
    await registration.close();
    result.left++;
  }

  async #remove({ service, id, incarnation }: Instance, result: ApplyResult): Promise<void> {
    await this.#attempt(instancePath(service, id), result, async () => {
      await this.#client.deregister(service, id, { incarnation });
      result.left++;
    });
  }

  async #attempt(path: string, result: ApplyResult, operation: () => Promise<void>): Promise<void> {
    try {
      await operation();
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      if (LOST_RACE_CODES.has(error.code)) return;
      result.isPartial ||= isTransient(error);
      if (isTransient(error)) return;
      this.#retryAtMs.set(path, performance.now() + REJECTED_RETRY_MS);
      result.rejections.push(`${path}: ${error.message}`);
    }
  }
}

/** A replaced copy must not return with its old data. The next pass decides about its ID. */
async function closeIfReplaced(registration: Registration): Promise<void> {
  for await (const { state } of registration.states())
    if (state === 'REPLACED') await registration.close();
}
