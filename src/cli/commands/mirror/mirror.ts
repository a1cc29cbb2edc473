/**
 * Reconciles the catalog with another registry while this process is the active mirror. Three loops
 * share one notifier: a watch on the source, a watch on the local catalog, and the reconciler that
 * updates the catalog to match the source. Invariant: an unreachable source never causes changes.
 */

import { setTimeout as pass } from 'node:timers/promises';
import { MIRRORED_FROM } from '../../../catalog/reserved-tags.js';
import { Bell } from '../../../client/core/observable.js';
import type { Client, Election, Registration } from '../../../client/index.js';
import { isPassing } from '../../../client/registration/id-claim.js';
import { instancePath, SERVICES_ROOT } from '../../../codec/instance.js';
import { count, describeDuration } from '../../../format/units.js';
import { exponentialDelayMs } from '../../../lib/backoff.js';
import {
  MIRROR_ACTS_MAX,
  MIRROR_DOUBT_MS,
  MIRROR_SESSION_MS,
} from '../../../model/client-limits.js';
import { isRollcallError } from '../../../model/errors.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import {
  LOG_LINE_CHARACTERS_MAX,
  MASS_DISCONNECT_SESSIONS_MIN,
  MASS_DISCONNECT_SHARE,
} from '../../../model/limits.js';
import { childPath } from '../../../model/path.js';
import { describeFailure, EXIT, Failure } from '../../errors.js';
import { endingSignals, onSignals } from '../../exec/signals.js';
import { note, printable, printFailure, printLine } from '../../output.js';
import { Copier, fieldsOf, type Plan, type PlannedClaim, planFor } from './plan.js';
import { inPages, type ReadList, RollNodes, type Source } from './source.js';

/** Delay before reconciling, so that a burst of changes is handled in one pass. */
const GATHER_MS = 20;
const RETRY_MS = 1_000;
/**
 * Upper bound of the exponential backoff between attempts to watch the source, so that its recovery
 * is noticed promptly.
 */
const RETRY_MS_MAX = 10_000;
/**
 * How long a watch must last before the source counts as recovered. A flapping source may serve one
 * request and fail the next.
 */
const STEADY_MS = 5_000;
/** Reconcile interval when nothing changes, so that rejected registrations are retried. */
const IDLE_MS = 60_000;

interface Heard {
  readonly read: ReadList;
  /** Whether this is the first update since the source was connected or reconnected. */
  readonly isFirst: boolean;
  /** Aborts the watch attempt that delivered this update. */
  readonly giveUp: () => void;
}

export class Mirror {
  readonly #client: Client;
  readonly #source: Source;
  readonly #tag: string;
  readonly #copier: Copier;
  readonly #own: OwnCopies;
  readonly #report: Report;
  readonly #bell = new Bell();
  #roll: RollNodes | undefined;
  #heard: Heard | undefined;
  /** Errors for the entries of the latest source list that could not be copied. */
  #unusable: readonly string[] = [];

  constructor(client: Client, source: Source, tag: string) {
    this.#client = client;
    this.#source = source;
    this.#tag = tag;
    this.#copier = new Copier(tag);
    this.#own = new OwnCopies(client);
    this.#report = new Report(source.name, tag);
  }

  /** Number of copies that this process has registered, as far as it knows. */
  get size(): number {
    return this.#own.specs().size;
  }

  /** Mirrors until `signal` aborts. The copies stay registered afterwards. */
  async run(signal: AbortSignal): Promise<void> {
    const over = new AbortController();
    const limit = AbortSignal.any([signal, over.signal]);
    limit.addEventListener('abort', () => this.#bell.ring(), { once: true });
    this.#roll = undefined;
    this.#heard = undefined;
    // Not awaited, so that shutdown does not block on a pending request to the source.
    void this.#followSource(limit);
    const loops = [this.#followRoll(limit), this.#keep(limit)];
    const ends = await Promise.allSettled(loops.map((loop) => loop.finally(() => over.abort())));
    const failed = ends.find((end) => end.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  }

  async #followRoll(signal: AbortSignal): Promise<void> {
    const roll = new RollNodes();
    for await (const event of this.#client.watch(SERVICES_ROOT, { scope: 'subtree', signal })) {
      if (!roll.take(event)) continue;
      this.#roll = roll;
      this.#bell.ring();
    }
  }

  async #followSource(signal: AbortSignal): Promise<void> {
    for (let failures = 0; !signal.aborted; failures++) {
      const attempt = new AbortController();
      const giveUp = () => attempt.abort();
      let steady: NodeJS.Timeout | undefined;
      try {
        let isFirst = true;
        for await (const read of this.#source.follow(AbortSignal.any([signal, attempt.signal]))) {
          steady ??= setTimeout(() => {
            this.#report.reached();
            failures = 0;
          }, STEADY_MS);
          // If an unprocessed first update is overwritten, its replacement still counts as the
          // first.
          isFirst ||= this.#heard?.isFirst === true;
          this.#heard = { read, isFirst, giveUp };
          isFirst = false;
          this.#bell.ring();
        }
      } catch (error) {
        if (!signal.aborted) this.#report.lost(error);
      }
      clearTimeout(steady);
      const pauseMs = exponentialDelayMs({ baseMs: RETRY_MS, maxMs: RETRY_MS_MAX }, failures);
      await pass(pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  async #keep(signal: AbortSignal): Promise<void> {
    while (this.#roll === undefined && !signal.aborted) await this.#bell.rung();
    const expected = new Expected(this.#standing());
    while (!signal.aborted) {
      const nextMs = await this.#round(expected);
      const timer = setTimeout(() => this.#bell.ring(), nextMs);
      await this.#bell.rung();
      clearTimeout(timer);
      await pass(GATHER_MS);
    }
  }

  /**
   * Runs one reconciliation pass. Returns the delay until the next pass, unless an event triggers
   * it earlier.
   */
  async #round(expected: Expected): Promise<number> {
    const nowMs = performance.now();
    const isHeard = this.#hear(expected, nowMs);
    const nextMs = expected.settle(nowMs);
    const standing = { tag: this.#tag, roll: this.#roll!.instances, own: this.#own.specs() };
    const plan = planFor(expected.specs, standing);
    const done = await this.#own.carryOut(plan);
    const taken = plan.taken.map((path) => `${path}: another server uses that ID`);
    this.#report.leaveOut([...this.#unusable, ...taken]);
    const { doubted } = expected;
    this.#report.round(done, { size: this.size, moved: plan.moved, doubted, isHeard });
    return done.isPartial ? RETRY_MS : Math.min(nextMs, IDLE_MS);
  }

  /**
   * Applies the pending source update to the desired state, and returns whether it did. An
   * unreadable list changes nothing.
   */
  #hear(expected: Expected, nowMs: number): boolean {
    const heard = this.#heard;
    this.#heard = undefined;
    if (heard === undefined) return false;
    try {
      const { specs, unusable } = this.#copier.copy(heard.read());
      expected.replace(specs, { nowMs, isFirst: heard.isFirst, graceMs: this.#source.graceMs });
      this.#unusable = unusable;
      return true;
    } catch (error) {
      this.#report.lost(new Error(`its instance list is invalid: ${(error as Error).message}`));
      heard.giveUp();
      return false;
    }
  }

  /**
   * Returns the copies left by a previous mirror, plus this process's own, which may be about to
   * re-register.
   */
  #standing(): ReadonlyMap<string, InstanceSpec> {
    const all = [...(this.#roll?.instances ?? [])];
    const left = all.filter(([, { tags }]) => tags[MIRRORED_FROM] === this.#tag);
    return new Map<string, InstanceSpec>([...left, ...this.#own.specs()]);
  }
}

/** Maximum number of errors printed individually. The rest are only counted. */
const NAMED_MAX = 20;

interface Round {
  /** Number of registered copies. */
  readonly size: number;
  /** Number of source instances that now register themselves directly. */
  readonly moved: number;
  /**
   * Number of instances missing from the source that are retained because the loss may be a source
   * failure.
   */
  readonly doubted: number;
  /** Whether this pass processed a new update from the source. */
  readonly isHeard: boolean;
}

/**
 * Prints the mirror's progress: catalog changes to standard output and problems to standard error,
 * each only once.
 */
class Report {
  readonly #name: string;
  readonly #tag: string;
  #isLost = false;
  /** True until the first summary of the source's instances has been printed. */
  #isNew = true;
  #doubted = 0;
  #leftOut: ReadonlySet<string> = new Set();

  constructor(name: string, tag: string) {
    this.#name = printable(name);
    this.#tag = tag;
  }

  reached(): void {
    if (this.#isLost) note(`rollcall: ${this.#name} is reachable again`);
    this.#isLost = false;
  }

  lost(error: unknown): void {
    if (this.#isLost) return;
    this.#isLost = true;
    const why = printable(error instanceof Error ? error.message : String(error));
    const beginning = why.slice(0, LOG_LINE_CHARACTERS_MAX);
    note(
      `rollcall: cannot watch ${this.#name}: ${beginning}; its instances stay registered`,
    );
  }

  /** Takes the errors of all instances that cannot be copied, and prints those that are new. */
  leaveOut(problems: readonly string[]): void {
    nameAll(
      'skipped',
      problems.filter((problem) => !this.#leftOut.has(problem)),
    );
    this.#leftOut = new Set(problems);
  }

  round({ joined, changed, left, refused }: Done, { size, doubted, moved, isHeard }: Round): void {
    nameAll('rejected', refused);
    if (doubted > this.#doubted) {
      const span = describeDuration(MIRROR_DOUBT_MS);
      note(
        `rollcall: ${this.#name} lost ${doubted} instances at once; keeping them for ${span} in case they return`,
      );
    }
    this.#doubted = doubted;
    if (joined + changed + left === 0 && !(isHeard && this.#isNew)) return;
    this.#isNew &&= !isHeard;
    const out = this.#leftOut.size;
    const parts = [
      `${joined} joined, ${changed} changed, ${left} left`,
      ...(moved > 0 ? [`${moved} registered directly`] : []),
      ...(out > 0 ? [`${out} skipped`] : []),
    ];
    const all = count(size, 'instance');
    printLine(`${this.#tag}: ${all} mirrored from ${this.#name}: ${parts.join(', ')}`);
  }
}

function nameAll(what: string, problems: readonly string[]): void {
  for (const problem of problems.slice(0, NAMED_MAX))
    note(printable(`rollcall: ${what}: ${problem}`));
  const more = problems.length - NAMED_MAX;
  if (more > 0) note(`rollcall: ${what}: ${more} more`);
}

/** Parent node of the leader elections among mirror processes, one election per tag. */
const MIRRORS = '/mirrors';

/**
 * Runs the mirror until a termination signal and returns the exit code. One process per tag is
 * elected; the others stand by. The client stays open even after a failure, because closing it
 * would deregister the copies.
 */
export async function runMirror(client: Client, source: Source, tag: string): Promise<number> {
  await client.ready();
  const election = client.election(childPath(MIRRORS, tag));
  await checkOthers(election, source, tag);
  const told = new AbortController();
  const release = onSignals(endingSignals(), () => told.abort());
  const mirror = new Mirror(client, source, tag);
  const terms = { value: source.name, signal: told.signal };
  let code: number = EXIT.ok;
  try {
    await election.run(({ signal }) => mirror.run(signal), terms);
  } catch (error) {
    if (!told.signal.aborted) code = sayFailure(error);
  }
  release();
  const copies = `${count(mirror.size, 'instance')} of ${source.name}`;
  const span = describeDuration(MIRROR_SESSION_MS);
  if (mirror.size > 0)
    note(
      printable(
        `rollcall: keeping ${copies} registered for another ${span}, or until another mirror takes over`,
      ),
    );
  return code;
}

function sayFailure(error: unknown): number {
  const { message, hint, exitCode } = describeFailure(error, 'the endpoints');
  printFailure(message, hint);
  return exitCode;
}

/**
 * Throws if another process mirrors a different source under this tag, because the two would
 * deregister each other's copies.
 */
async function checkOthers(election: Election, { name }: Source, tag: string): Promise<void> {
  const leader = await election.leader();
  if (leader === undefined) return;
  const other = printable(Buffer.from(leader.value).toString());
  if (other !== printable(name))
    throw new Failure(`the tag ${tag} is already used by a mirror of ${other}`, 'choose another --as');
  note(`rollcall: another process mirrors ${other} as ${tag}; standing by to take over`);
}

/** Instance specs by catalog path. */
type Specs = ReadonlyMap<string, InstanceSpec>;

interface Missing {
  /** When the instance is removed if it has not reappeared. */
  readonly atMs: number;
  readonly isDoubted: boolean;
}

interface Hearing {
  readonly nowMs: number;
  /** Whether this is the first list since the source was connected or reconnected. */
  readonly isFirst: boolean;
  /** How long a missing instance has to reappear before it is removed. */
  readonly graceMs: number;
}

/**
 * The desired state of the mirror: the source instances that should be registered. It performs no
 * I/O. A missing instance gets a short grace period, because servers re-register after a reconnect,
 * and a longer one if the loss is more likely a failure of the source. Until the first source
 * update, the existing copies are the desired state.
 */
export class Expected {
  #specs: Map<string, InstanceSpec>;
  /** Instances that the source no longer lists but that are still within their grace period. */
  readonly #missing = new Map<string, Missing>();

  constructor(standing: Specs) {
    this.#specs = new Map(standing);
  }

  get specs(): Specs {
    return this.#specs;
  }

  /**
   * Number of missing instances that have the longer grace period, because their loss may be a
   * failure of the source.
   */
  get doubted(): number {
    return [...this.#missing.values()].filter(({ isDoubted }) => isDoubted).length;
  }

  replace(named: Specs, { nowMs, isFirst, graceMs }: Hearing): void {
    const gone = [...this.#specs].filter(([path]) => !named.has(path));
    const fresh = gone.filter(([path]) => !this.#missing.has(path));
    const isMass =
      fresh.length >= MASS_DISCONNECT_SESSIONS_MIN &&
      fresh.length > this.#specs.size * MASS_DISCONNECT_SHARE;
    const isDoubted = isFirst || isMass;
    const atMs = nowMs + (isDoubted ? MIRROR_DOUBT_MS : graceMs);
    for (const [path] of fresh) this.#missing.set(path, { atMs, isDoubted });
    for (const path of named.keys()) this.#missing.delete(path);
    this.#specs = new Map([...named, ...gone]);
    this.settle(nowMs);
  }

  /**
   * Removes the instances whose grace period has expired. Returns the time until the next one
   * expires.
   */
  settle(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [path, { atMs }] of this.#missing) {
      nextMs = atMs > nowMs ? Math.min(nextMs, atMs - nowMs) : nextMs;
      if (atMs > nowMs) continue;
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
const REFUSED_AGAIN_MS = 60_000;
/** Error codes that mean another mirror already removed or took over the copy. */
const GONE: ReadonlySet<string> = new Set(['NO_NODE', 'REPLACED']);

interface Copy {
  readonly registration: Registration;
  spec: InstanceSpec;
}

interface Done {
  joined: number;
  changed: number;
  left: number;
  /** One message per rejected operation, with the reason. */
  readonly refused: string[];
  /**
   * Whether an operation failed with a transient error, so that the pass should be retried soon.
   */
  isPartial: boolean;
}

/**
 * The registrations of this process's copies, all in one session. The session outlives the process,
 * so that the next mirror can take them over in place. External decisions about a copy are
 * respected, such as an operator's removal or another mirror's takeover.
 */
class OwnCopies {
  readonly #client: Client;
  readonly #all = new Map<string, Copy>();
  /** For each rejected path, the earliest time at which to retry. */
  readonly #refused = new Map<string, number>();

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Returns the last submitted spec of each copy, dropping copies that failed or that another
   * mirror took over.
   */
  specs(): ReadonlyMap<string, InstanceSpec> {
    for (const [path, { registration }] of this.#all)
      if (registration.state === 'REPLACED' || registration.state === 'FAILED')
        this.#all.delete(path);
    return new Map([...this.#all].map(([path, { spec }]) => [path, spec]));
  }

  async carryOut({ claims, changes, leaves, removals }: Plan): Promise<Done> {
    const done: Done = { joined: 0, changed: 0, left: 0, refused: [], isPartial: false };
    const all = <T>(items: Iterable<T>, act: (item: T) => Promise<void>): Promise<void> =>
      inPages(items, MIRROR_ACTS_MAX, act);
    await all(claims, ([path, claim]) => this.#claim(path, claim, done));
    await all(changes, ([path, spec]) => this.#change(path, spec, done));
    await all(leaves, (path) => this.#leave(path, done));
    await all(removals, (instance) => this.#remove(instance, done));
    return done;
  }

  async #claim(path: string, { spec, takeover }: PlannedClaim, done: Done): Promise<void> {
    if ((this.#refused.get(path) ?? 0) > performance.now()) return;
    const { service, id } = spec;
    const terms = { id, takeover, sessionTimeoutMs: MIRROR_SESSION_MS, graceMs: 0 };
    await this.#attempt(path, done, async () => {
      const registration = await this.#client.register(service, fieldsOf(spec), terms);
      this.#all.set(path, { registration, spec });
      done.joined++;
    });
  }

  async #change(path: string, spec: InstanceSpec, done: Done): Promise<void> {
    const copy = this.#all.get(path)!;
    copy.spec = spec;
    if (copy.registration.signal.aborted) return;
    await this.#attempt(path, done, async () => {
      await copy.registration.set(fieldsOf(spec));
      done.changed++;
    });
  }

  async #leave(path: string, done: Done): Promise<void> {
    const { registration } = this.#all.get(path)!;
    this.#all.delete(path);
    if (registration.signal.aborted) return;
    await registration.close();
    done.left++;
  }

  async #remove({ service, id, incarnation }: Instance, done: Done): Promise<void> {
    await this.#attempt(instancePath(service, id), done, async () => {
      await this.#client.deregister(service, id, { incarnation });
      done.left++;
    });
  }

  async #attempt(path: string, done: Done, act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      if (GONE.has(error.code)) return;
      done.isPartial ||= isPassing(error);
      if (isPassing(error)) return;
      this.#refused.set(path, performance.now() + REFUSED_AGAIN_MS);
      done.refused.push(`${path}: ${error.message}`);
    }
  }
}
