/**
 * Partitions a history into independent parts whose linearizability can be checked separately. A
 * part consists of directories rather than single nodes, because a create or delete changes the
 * parent's child list. A directory that is created or deleted joins its parent's part, and
 * directories that one transaction touches share a part. Changes to the catalog or to ACLs, by the
 * leader, or by unrecorded clients are not checked here.
 */
import type { CommandBody } from '../../../../src/model/command.js';
import { parentPath } from '../../../../src/model/path.js';
import type { History, OperationRecord } from '../history.js';
import { keyOf } from '../model/model.js';
import { type Replay, replayOf, revisionOf } from '../model/replay.js';
import { Directories, type DirectoryStep } from './directory.js';
import {
  actOf,
  changesNothing,
  directoriesOf,
  goesByItself,
  type Judged,
  makesEphemerals,
  mortalsOf,
  readOf,
  wantedOf,
} from './steps.js';

export interface Part {
  readonly directories: readonly string[];
  readonly steps: readonly DirectoryStep[];
  begin(): Directories;
}

const KINDS: ReadonlySet<string> = new Set(['create', 'set', 'delete', 'transact', 'deleteTree']);

export function partsOf(history: History): readonly Part[] {
  return new Cutting(history).parts();
}

/** Defaults for a step that no client observed, and that may not have happened at all. */
const NEVER = { endMs: Infinity, isOptional: true, chain: 0, index: 0, seen: undefined } as const;
/**
 * Offset for the negative IDs of reap steps, so that they do not collide with those of session end
 * steps.
 */
const REAP_IDS = 1_000_000_000;

class Cutting {
  readonly #history: History;
  readonly #replay: Replay;
  /** The revision of the state before the first recorded write. */
  readonly #from: number;
  /** When the starting revision was applied. */
  readonly #fromMs: number;
  readonly #groups = new Groups();
  readonly #skipped = new Set<string>();
  readonly #chains = new Map<string, number>();
  readonly #repeats = new Set<string>();
  #applied: ReadonlyMap<string, number[]> | undefined;

  constructor(history: History) {
    this.#history = history;
    this.#replay = replayOf(history);
    const changes = history.operations.filter(({ request }) => request.type === 'change');
    const applied = appliedOf(history, this.#replay);
    const revisions = changes.flatMap((one) => firstOf(one, applied) ?? []);
    this.#from = Math.min(history.truth.to + 1, ...revisions) - 1;
    const last = history.truth.entries?.findLast(({ revision }) => revision <= this.#from);
    this.#fromMs = last?.appliedMs ?? 0;
  }

  parts(): readonly Part[] {
    const judged = this.#history.operations.flatMap((operation) => this.#judged(operation) ?? []);
    for (const { directories } of judged)
      for (const path of directories) this.#groups.join(directories[0]!, path);
    this.#skipForeign();
    for (const path of this.#groups.all()) if (!this.#isFixed(path)) this.#joinAbove(path);
    const byGroup = new Map<string, Judged[]>();
    for (const one of judged) {
      const group = this.#groups.of(one.directories[0]!);
      const steps = byGroup.get(group);
      if (steps === undefined) byGroup.set(group, [one]);
      else steps.push(one);
    }
    return [...byGroup].flatMap(([group, steps]) => this.#part(group, steps) ?? []);
  }

  #part(group: string, judged: readonly Judged[]): Part | undefined {
    const directories = this.#groups.all().filter((path) => this.#groups.of(path) === group);
    if (directories.some((path) => this.#isSkipped(path))) return undefined;
    const within = new Set(directories);
    const { versions } = this.#replay;
    const at = this.#from;
    const isInside = (path: string) => within.has(parentPath(path) ?? '');
    const steps = judged.map(({ step }) => step);
    return {
      directories,
      steps: [...steps, ...this.#ends(steps, within), ...this.#reaps(steps, within)],
      begin: () =>
        new Directories({
          nodes: directories.flatMap((path) => versions.childrenAt(path, at)),
          creates: new Map(
            directories.map((path) => [path, versions.at(path, at)?.stat.createCount ?? 0]),
          ),
          fixed: (path) => (isInside(path) ? undefined : versions.at(path, at)),
        }),
    };
  }

  /**
   * Creates an optional end step for each session that owned a node in this part, because it may
   * have ended at any time.
   */
  #ends(steps: readonly DirectoryStep[], within: ReadonlySet<string>): DirectoryStep[] {
    const owners = new Set(steps.filter(makesEphemerals).map(({ session }) => session));
    const here = [...within].flatMap((path) => this.#replay.versions.childrenAt(path, this.#from));
    for (const { stat } of here) if (stat.owner !== 0) owners.add(stat.owner);
    const known = new Map(this.#history.sessions.map((one) => [one.session, one.openedMs]));
    return [...owners].map((session) => ({
      ...NEVER,
      id: -session,
      session,
      startMs: known.get(session) ?? 0,
      act: { type: 'end' },
      hint: this.#replay.ended.get(session)?.revision ?? Infinity,
    }));
  }

  /**
   * Creates an optional reap step for each container or TTL node, once for every time that it may
   * have been created.
   */
  #reaps(steps: readonly DirectoryStep[], within: ReadonlySet<string>): DirectoryStep[] {
    const here = [...within].flatMap((path) => this.#replay.versions.childrenAt(path, this.#from));
    const standing = here.filter(({ stat }) => goesByItself(stat.kind));
    const mortal = standing.map(({ path }) => ({ path, startMs: 0 }));
    for (const step of steps)
      for (const path of mortalsOf(step)) mortal.push({ path, startMs: step.startMs });
    const reaped = this.#reapedWithin(within);
    return mortal.map(({ path, startMs }, i) => ({
      ...NEVER,
      id: -(REAP_IDS + i),
      session: 0,
      startMs,
      act: { type: 'reap', path },
      hint: reaped.get(path)?.shift() ?? Infinity,
    }));
  }

  /** Returns the revisions at which each path in these directories was reaped. */
  #reapedWithin(within: ReadonlySet<string>): ReadonlyMap<string, number[]> {
    const reaped = new Map<string, number[]>();
    for (const { revision, events } of this.#history.truth.batches)
      for (const { path, cause } of events) {
        if (cause !== 'reap' || !within.has(parentPath(path) ?? '')) continue;
        reaped.set(path, [...(reaped.get(path) ?? []), revision]);
      }
    return reaped;
  }

  #judged(operation: OperationRecord): Judged | undefined {
    const { request } = operation;
    const judged =
      request.type === 'read' ? readOf(operation) : this.#changeOf(operation, request.body);
    if (judged === undefined || judged.directories.includes('')) return undefined;
    // Skip an early read or rejected write, because it may have observed a state from before the
    // unrecorded setup writes.
    const isEarly = operation.startMs < this.#fromMs && changesNothing(judged.step);
    return isEarly ? undefined : judged;
  }

  #changeOf(operation: OperationRecord, body: CommandBody): Judged | undefined {
    if (!KINDS.has(body.kind) || this.#isRepeat(operation)) return undefined;
    const seen = wantedOf(operation);
    if (seen === 'nothing') return undefined;
    const { id, session, startMs, endMs } = operation;
    const isOptional = seen === undefined;
    const times = { startMs, endMs: isOptional ? Infinity : endMs!, isOptional };
    const act = actOf(body);
    const chain = this.#chainOf(operation);
    const hint = this.#hintOf(operation, body);
    const step = { id, session, ...times, chain, index: id, act, seen, hint };
    return { step, directories: directoriesOf(act) };
  }

  /**
   * Returns the revision at which a write was probably applied: the one in its response, or else
   * the one in the ground truth.
   */
  #hintOf(operation: OperationRecord, body: CommandBody): number {
    const { session, seq } = operation;
    const revision = revisionOf(operation);
    if (revision > 0) return revision;
    this.#applied ??= appliedOf(this.#history, this.#replay);
    const key = seq > 0 ? `${session}/${seq}` : keyOf(body);
    return this.#applied.get(key)?.shift() ?? Infinity;
  }

  /**
   * Returns the ID of the operation's ordering chain, one per session, because a session's writes
   * apply in request order.
   */
  #chainOf({ client, session, seq }: OperationRecord): number {
    if (seq === 0) return 0;
    const key = `${client}/${session}`;
    const chain = this.#chains.get(key) ?? this.#chains.size + 1;
    this.#chains.set(key, chain);
    return chain;
  }

  #isRepeat({ session, seq }: OperationRecord): boolean {
    const key = `${session}/${seq}`;
    if (seq === 0) return false;
    const isKnown = this.#repeats.has(key);
    this.#repeats.add(key);
    return isKnown;
  }

  /**
   * Excludes directories that were changed by unrecorded clients, operators, takeovers or
   * registrations.
   */
  #skipForeign(): void {
    const own = ownOf(this.#history.operations);
    for (const { revision, events } of this.#history.truth.batches) {
      if (revision <= this.#from) continue;
      for (const { type, path, data, cause, stat } of events) {
        const parent = parentPath(path) ?? '';
        const isUpkeep = cause === 'operator' || cause === 'takeover';
        const isStrange = type !== 'deleted' && !isOwn(own, path, data);
        if (isUpkeep || isStrange || stat.incarnation > 0) this.#skipped.add(parent);
      }
    }
  }

  #isSkipped(path: string): boolean {
    return this.#skipped.has(path);
  }

  /** Returns whether a node exists throughout the history. */
  #isFixed(path: string): boolean {
    if (path === '' || path === '/') return true;
    const { versions } = this.#replay;
    if (versions.at(path, this.#from) === undefined) return false;
    for (const { node } of versions.changes(path, [this.#from, Infinity]))
      if (node === undefined) return false;
    return true;
  }

  #joinAbove(path: string): void {
    const parent = parentPath(path)!;
    const isKnown = this.#groups.has(parent);
    this.#groups.join(path, parent);
    if (!isKnown && !this.#isFixed(parent)) this.#joinAbove(parent);
  }
}

/**
 * Indexes the revisions of successful writes in the ground truth, both by session and sequence
 * number and by content.
 */
function appliedOf({ truth }: History, { decided }: Replay): ReadonlyMap<string, number[]> {
  const applied = new Map<string, number[]>();
  for (const { session, seq, body, revision, outcome } of truth.entries ?? []) {
    if (!decided.has(revision) || outcome.type === 'refused') continue;
    // Index by content too, because some clients do not know their sequence numbers.
    const keys = seq > 0 ? [`${session}/${seq}`, keyOf(body)] : [keyOf(body)];
    for (const key of keys) applied.set(key, [...(applied.get(key) ?? []), revision]);
  }
  return applied;
}

/**
 * Returns the revision at which an operation was first applied, if any, even if its client got no
 * response.
 */
function firstOf(
  operation: OperationRecord,
  applied: ReadonlyMap<string, readonly number[]>,
): number | undefined {
  const { request, session, seq } = operation;
  const revision = revisionOf(operation);
  if (revision > 0 || request.type !== 'change') return revision || undefined;
  return applied.get(seq > 0 ? `${session}/${seq}` : keyOf(request.body))?.[0];
}

/** Union-find structure that groups the directories which must be checked together. */
class Groups {
  readonly #above = new Map<string, string>();

  has(path: string): boolean {
    return this.#above.has(path);
  }

  all(): readonly string[] {
    return [...this.#above.keys()];
  }

  of(path: string): string {
    const above = this.#above.get(path);
    if (above === undefined) this.#above.set(path, path);
    return above === undefined || above === path ? path : this.of(above);
  }

  join(a: string, b: string): void {
    this.#above.set(this.of(a), this.of(b));
  }
}

/** Returns every path and data pair that recorded clients may have written. */
function ownOf(operations: readonly OperationRecord[]): ReadonlySet<string> {
  const own = new Set<string>();
  for (const { request } of operations) {
    if (request.type !== 'change') continue;
    const { body } = request;
    const written = body.kind === 'transact' ? body.operations : [body];
    for (const one of written)
      if (one.kind === 'create' || one.kind === 'set') own.add(`${one.path}=${textOf(one.data)}`);
  }
  return own;
}

/**
 * Returns whether a recorded client wrote this path and data, allowing for the ten-digit suffix of
 * a sequential node.
 */
function isOwn(own: ReadonlySet<string>, path: string, data: Uint8Array): boolean {
  const text = textOf(data);
  return own.has(`${path}=${text}`) || own.has(`${path.slice(0, -10)}=${text}`);
}

function textOf(data: Uint8Array): string {
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('latin1');
}
