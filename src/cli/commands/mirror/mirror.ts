/**
 * Keeps the roll in step with another registry while this process is the one to do so. Three loops share a bell: what the
 * registry says, what stands on the roll, and the rounds that bring the second in line with the first. Invariant: a
 * registry that cannot be asked changes nothing.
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

/** Changes that come together are done together. */
const GATHER_MS = 20;
const RETRY_MS = 1_000;
/** Between attempts to follow a registry, which double up to here: soon enough for whoever waits until it is back. */
const RETRY_MS_MAX = 10_000;
/** Who was followed for so long is not in trouble any more: some answer a question, and fail at the next. */
const STEADY_MS = 5_000;
/** With nothing to do, for what was refused. */
const IDLE_MS = 60_000;

interface Heard {
  readonly read: ReadList;
  /** Since the registry was out of reach. */
  readonly isFirst: boolean;
  /** Ends the attempt that has heard it. */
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
  /** Of the latest list. */
  #unusable: readonly string[] = [];

  constructor(client: Client, source: Source, tag: string) {
    this.#client = client;
    this.#source = source;
    this.#tag = tag;
    this.#copier = new Copier(tag);
    this.#own = new OwnCopies(client);
    this.#report = new Report(source.name, tag);
  }

  /** Copies on the roll, as far as is known. */
  get size(): number {
    return this.#own.specs().size;
  }

  /** Until `signal` aborts. The copies stay. */
  async run(signal: AbortSignal): Promise<void> {
    const over = new AbortController();
    const limit = AbortSignal.any([signal, over.signal]);
    limit.addEventListener('abort', () => this.#bell.ring(), { once: true });
    this.#roll = undefined;
    this.#heard = undefined;
    // Whoever waits for an answer from there is not waited for.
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
          // What nobody has looked at yet is still the first.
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

  /** Answers how long nothing is to be done, unless something happens. */
  async #round(expected: Expected): Promise<number> {
    const nowMs = performance.now();
    const isHeard = this.#hear(expected, nowMs);
    const nextMs = expected.settle(nowMs);
    const standing = { tag: this.#tag, roll: this.#roll!.instances, own: this.#own.specs() };
    const plan = planFor(expected.specs, standing);
    const done = await this.#own.carryOut(plan);
    const taken = plan.taken.map((path) => `${path}: another server has that id`);
    this.#report.leaveOut([...this.#unusable, ...taken]);
    const { doubted } = expected;
    this.#report.round(done, { size: this.size, moved: plan.moved, doubted, isHeard });
    return done.isPartial ? RETRY_MS : Math.min(nextMs, IDLE_MS);
  }

  /** Answers whether the registry has said something new. What cannot be read changes nothing. */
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
      this.#report.lost(new Error(`its list makes no sense: ${(error as Error).message}`));
      heard.giveUp();
      return false;
    }
  }

  /** What a mirror that ran before has left, and our own, which may be about to come back to the roll. */
  #standing(): ReadonlyMap<string, InstanceSpec> {
    const all = [...(this.#roll?.instances ?? [])];
    const left = all.filter(([, { tags }]) => tags[MIRRORED_FROM] === this.#tag);
    return new Map<string, InstanceSpec>([...left, ...this.#own.specs()]);
  }
}

/** Only the first are named; the others appear once these are corrected. */
const NAMED_MAX = 20;

interface Round {
  /** Copies on the roll. */
  readonly size: number;
  /** Servers that have registered themselves meanwhile. */
  readonly moved: number;
  /** The registry has lost them, and they are still believed. */
  readonly doubted: number;
  /** The registry has said something new. */
  readonly isHeard: boolean;
}

/** What a mirror says: changes of the roll on standard output, trouble on standard error, each once. */
class Report {
  readonly #name: string;
  readonly #tag: string;
  #isLost = false;
  /** Nothing was said yet of what the registry has. */
  #isNew = true;
  #doubted = 0;
  #leftOut: ReadonlySet<string> = new Set();

  constructor(name: string, tag: string) {
    this.#name = printable(name);
    this.#tag = tag;
  }

  reached(): void {
    if (this.#isLost) note(`rollcall: ${this.#name} answers again`);
    this.#isLost = false;
  }

  lost(error: unknown): void {
    if (this.#isLost) return;
    this.#isLost = true;
    const why = printable(error instanceof Error ? error.message : String(error));
    const beginning = why.slice(0, LOG_LINE_CHARACTERS_MAX);
    note(
      `rollcall: ${this.#name} cannot be followed: ${beginning}; its instances stay on the roll`,
    );
  }

  /** All that could not be taken along: each is named when it is new. */
  leaveOut(problems: readonly string[]): void {
    nameAll(
      'left out',
      problems.filter((problem) => !this.#leftOut.has(problem)),
    );
    this.#leftOut = new Set(problems);
  }

  round({ joined, changed, left, refused }: Done, { size, doubted, moved, isHeard }: Round): void {
    nameAll('refused', refused);
    if (doubted > this.#doubted) {
      const span = describeDuration(MIRROR_DOUBT_MS);
      note(
        `rollcall: ${this.#name} has lost ${doubted} at once: they may come back, and stay ${span}`,
      );
    }
    this.#doubted = doubted;
    if (joined + changed + left === 0 && !(isHeard && this.#isNew)) return;
    this.#isNew &&= !isHeard;
    const out = this.#leftOut.size;
    const parts = [
      `${joined} joined, ${changed} changed, ${left} left`,
      ...(moved > 0 ? [`${moved} registered by themselves`] : []),
      ...(out > 0 ? [`${out} left out`] : []),
    ];
    const all = count(size, 'instance');
    printLine(`${this.#tag}: ${all} of ${this.#name} on the roll: ${parts.join(', ')}`);
  }
}

function nameAll(what: string, problems: readonly string[]): void {
  for (const problem of problems.slice(0, NAMED_MAX))
    note(printable(`rollcall: ${what}: ${problem}`));
  const more = problems.length - NAMED_MAX;
  if (more > 0) note(`rollcall: ${what}: ${more} more`);
}

/** Here the processes of each tag stand in line. */
const MIRRORS = '/mirrors';

/**
 * One process at a time mirrors under a tag; the others wait to take its place. Until a signal; answers the exit code.
 * The client is left open, also after a failure: its end would take the copies off the roll.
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
        `rollcall: ${copies}: on the roll for another ${span}, or until another mirror takes over`,
      ),
    );
  return code;
}

function sayFailure(error: unknown): number {
  const { message, hint, exitCode } = describeFailure(error, 'the endpoints');
  printFailure(message, hint);
  return exitCode;
}

/** Two registries under one tag would push each other's instances off the roll. */
async function checkOthers(election: Election, { name }: Source, tag: string): Promise<void> {
  const leader = await election.leader();
  if (leader === undefined) return;
  const other = printable(Buffer.from(leader.value).toString());
  if (other !== printable(name))
    throw new Failure(`${tag} is the tag of a mirror of ${other}`, 'choose another --as');
  note(`rollcall: another process mirrors ${other} as ${tag}: waiting to take its place`);
}

/**
 * Who of another registry is to be on the roll: pure but for its memory. Who is missing there has a moment to come back,
 * as servers do that write themselves anew after a reconnect; when it is more likely the registry's trouble than theirs,
 * a longer one. Before the registry has said anything, those are expected who are on the roll already.
 */
type Specs = ReadonlyMap<string, InstanceSpec>;

interface Missing {
  /** When it is believed. */
  readonly atMs: number;
  readonly isDoubted: boolean;
}

interface Hearing {
  readonly nowMs: number;
  /** The registry was out of reach before. */
  readonly isFirst: boolean;
  /** For whoever is missing to come back. */
  readonly graceMs: number;
}

export class Expected {
  #specs: Map<string, InstanceSpec>;
  /** Still expected, and not named any more. */
  readonly #missing = new Map<string, Missing>();

  constructor(standing: Specs) {
    this.#specs = new Map(standing);
  }

  get specs(): Specs {
    return this.#specs;
  }

  /** So many at once that it may be the registry's trouble. */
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

  /** Lets those go who were missing for long enough. Answers how long nobody else will be. */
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

/** For what was refused: a quota, an access list or an operator may have changed. */
const REFUSED_AGAIN_MS = 60_000;
/** Another mirror was faster. */
const GONE: ReadonlySet<string> = new Set(['NO_NODE', 'REPLACED']);

interface Copy {
  readonly registration: Registration;
  spec: InstanceSpec;
}

interface Done {
  joined: number;
  changed: number;
  left: number;
  /** Refused, each with the reason. */
  readonly refused: string[];
  /** The cluster did not answer in time: worth another try soon. */
  isPartial: boolean;
}

/**
 * The copies that this process keeps on the roll, all in one session. It ends long after the process: who comes next
 * takes them over in their places. What others decide of a copy stands: an operator's word, another mirror's claim.
 */
class OwnCopies {
  readonly #client: Client;
  readonly #all = new Map<string, Copy>();
  /** When each that was refused may be tried again. */
  readonly #refused = new Map<string, number>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** As they were said last; without those that another mirror has taken. */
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
