/**
 * At the end nobody is missing whom a loss of too many has taken (contract M1): all of them are suspects, also those who had
 * left before it was known. And nothing is kept for its own sake (M2): a keeper without suspects ends. Counted here from the
 * events alone, as the contract has it: its minute is one of the time that leaders put on changes, which runs ahead when the
 * wall clock of one does.
 */
import { decodePlace, isInstancePath } from '../../../../src/codec/instance.js';
import type { Tree } from '../../../../src/tree/tree.js';
import type { TreeEvent } from '../../../../src/types/event.js';
import { parentPath } from '../../../../src/types/path.js';
import type { Problem } from '../../parts.js';
import type { AppliedEntry, Truth } from '../history.js';

/** Until the leader has looked again, and asked a quorum. */
const SLACK_MS = 2_500;
const WINDOW_MS = 60_000;
const SHARE = 0.3;
const LOST_MIN = 3;

export interface Judged {
  readonly nowMs: number;
  /** Somebody has led since then. */
  readonly ledFromMs: number;
  /** All members remember what was lost behind this revision. */
  readonly knownFrom: number;
  /** By the leader's wall clock. */
  readonly leaderMs: number;
}

interface Lost {
  readonly path: string;
  readonly revision: number;
  readonly atMs: number;
  /** The leader's. */
  readonly time: number;
  readonly isGone: boolean;
}

export class MassLosses {
  readonly #problem: Problem;
  readonly #lost = new Map<string, Lost>();
  /** Of those on the roll, suspects excepted, since when their nodes are there. */
  readonly #there = new Map<string, number>();
  /** Made anew by whoever had been lost. */
  readonly #back = new Set<string>();
  /** Who left on purpose, and when: until the leader has looked again, the share is of a roll with them. */
  readonly #left: { readonly path: string; readonly atMs: number }[] = [];
  /** The keeper of each suspect, by its path. */
  readonly #keeperOf = new Map<string, number>();
  /** By keeper: when one of its suspects was claimed or removed last. */
  readonly #claimedMs = new Map<number, number>();

  constructor(problem: Problem) {
    this.#problem = problem;
  }

  final(truth: Truth, tree: Pick<Tree, 'keepers' | 'revision'>, judged: Judged): void {
    const entries = new Map(truth.entries?.map((entry) => [entry.revision, entry]));
    for (const { revision, events } of truth.batches)
      for (const event of events) this.#heed(event, entries.get(revision)!);
    if (judged.ledFromMs > judged.nowMs - SLACK_MS) return;
    // A claim that is committed and not yet applied has emptied its keeper, and is not among the events.
    for (const { session, paths } of truth.to < tree.revision ? [] : tree.keepers()) {
      const isSeen = (this.#claimedMs.get(session) ?? 0) <= judged.nowMs - SLACK_MS;
      if (paths.length === 0 && isSeen)
        this.#problem(`M2: keeper ${session} has nobody left, and lives`);
    }
    const lost = [...this.#lost.values()];
    if (lost.some(({ atMs }) => atMs > judged.nowMs - SLACK_MS)) return;
    const time = Math.max(judged.leaderMs, truth.entries?.at(-1)?.time ?? 0);
    const recent = lost.filter(
      (one) => one.time > time - WINDOW_MS && one.revision > judged.knownFrom,
    );
    const left = this.#left.filter(({ atMs }) => atMs > judged.nowMs - SLACK_MS);
    this.#judge({ lost: recent, left });
    const services = new Set(recent.map(({ path }) => parentPath(path)!));
    for (const service of services) this.#judge({ lost: recent, left }, service);
  }

  #judge(
    all: { readonly lost: readonly Lost[]; readonly left: readonly { readonly path: string }[] },
    service?: string,
  ): void {
    const isOf = (path: string) => service === undefined || parentPath(path) === service;
    const lost = all.lost.filter(({ path }) => isOf(path));
    const left = all.left.filter(({ path }) => isOf(path)).length;
    const since = Math.min(...lost.map(({ revision }) => revision));
    const there = [...this.#there].filter(([path]) => isOf(path));
    const others = there.filter(([path, made]) => made > since && !this.#back.has(path)).length;
    const missing = lost.length - others;
    const before = there.length - others + lost.length + left;
    const gone = lost.filter(({ isGone }) => isGone);
    if (gone.length === 0 || missing < LOST_MIN || missing <= SHARE * before) return;
    const names = gone.map(({ path, revision }) => `${path} (at ${revision})`).join(', ');
    const where = service ?? 'the whole roll';
    this.#problem(`M1: ${missing} of ${before} of ${where} fell silent; not kept: ${names}`);
  }

  #heed(
    event: TreeEvent,
    { appliedMs: atMs, time }: Pick<AppliedEntry, 'appliedMs' | 'time'>,
  ): void {
    const { type, path, cause, data, revision } = event;
    if (!isInstancePath(path) || decodePlace(data) === undefined) return;
    const keeper = this.#keeperOf.get(path);
    if (keeper !== undefined) this.#claimedMs.set(keeper, atMs);
    if (cause === 'loss' && type !== 'deleted') this.#keeperOf.set(path, event.stat.owner);
    else if (type === 'deleted' || event.stat.owner !== keeper) this.#keeperOf.delete(path);
    if (type === 'deleted') {
      this.#there.delete(path);
      this.#back.delete(path);
      this.#lost.delete(path);
      if (cause === 'expiry' || cause === 'grace')
        this.#lost.set(path, { path, revision, atMs, time, isGone: true });
      else this.#left.push({ path, atMs });
    } else if (cause === 'loss') {
      this.#there.delete(path);
      this.#lost.set(path, { path, revision, atMs, time, isGone: false });
    } else {
      if (this.#lost.delete(path) && type === 'created') this.#back.add(path);
      if (!this.#there.has(path)) this.#there.set(path, type === 'created' ? revision : 0);
    }
  }
}
