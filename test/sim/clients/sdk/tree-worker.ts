/**
 * SDK workload on a few keys in a few directories, so that clients contend: writes with and without
 * guards, sequential and ephemeral nodes, linearizable and session reads, and watches on the same
 * paths.
 */
import type { Session } from '../../../../src/client/index.js';
import {
  ANY_VERSION,
  type Create,
  type SetData,
  type TreeOperation,
} from '../../../../src/model/command.js';
import { RecordedTree } from '../../../support/rig-recorded.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { ProgramSession } from './own-session.js';
import type { Work } from './program.js';
import { type RecordedWatch, watchAtOnce } from './recorded-watch.js';

const DIRECTORIES = ['/sdk/a', '/sdk/b'];
const KEYS = ['x', 'y'];
/** Maximum number of concurrent calls per worker. */
const OPEN_MAX = 2;
const SCOPES = ['node', 'children', 'subtree'] as const;
/**
 * Last known node versions, used in guards. They may be stale; the write is then rejected, which is
 * an equally valid result.
 */
type Versions = Map<string, number>;

export interface TreeWorkerTerms {
  /** Random stream for the saved revisions from which watches resume. */
  readonly kept: SeededRandom;
  /** Maximum duration of a pause of the worker's machine. */
  readonly standsStillMs: number;
}

export class TreeWorker implements Work {
  readonly #machine: Machine;
  readonly #standsStillMs: number;
  readonly #timeoutMs: number;
  readonly #kept: SeededRandom;
  readonly #anonymous: RecordedTree;
  readonly #session: ProgramSession;
  readonly #versions: Versions = new Map();
  #owned: RecordedTree | undefined;
  #watches: RecordedWatch[] = [];
  #open = 0;
  #marks = 0;
  /**
   * Time at which draining began, and the cluster's revision then. All watches must reach that
   * revision.
   */
  #drained = { atMs: 0, revision: 0 };

  constructor(machine: Machine, { kept, standsStillMs }: TreeWorkerTerms) {
    const { random } = machine;
    this.#kept = kept;
    this.#machine = machine;
    this.#standsStillMs = standsStillMs;
    this.#timeoutMs = random.pick([300, 800, 1_200]);
    this.#anonymous = this.#recorded(machine.client, 0);
    const wanted = { timeoutMs: random.pick([2_000, 3_000]), graceMs: random.pick([0, 0, 400]) };
    this.#session = new ProgramSession(machine, wanted, (session) => this.#opened(session));
    this.#watch(machine.client, 0);
  }

  act(): void {
    const { random } = this.#machine;
    this.#session.open();
    if (this.#open >= OPEN_MAX) return;
    const session = this.#session.current;
    const tree = session === undefined || random.below(3) === 0 ? this.#anonymous : this.#owned!;
    const calls = random.below(4) === 0 ? OPEN_MAX - this.#open : 1;
    for (let i = 0; i < calls; i++) this.#call(tree);
    if (random.below(25) === 0) this.#watchAgain();
  }

  drain(): void {
    const { atMs, revision } = this.#machine;
    this.#drained = { atMs, revision };
  }

  problems(): readonly string[] {
    const open = this.#open === 0 ? [] : [`still has ${this.#open} calls in flight at the end of the run`];
    return [...open, ...this.#watches.flatMap((watch) => this.#watchProblem(watch) ?? [])];
  }

  #watchProblem({ path, watch, end }: RecordedWatch): string | undefined {
    if (end() !== undefined) return undefined;
    const { isLive, revision } = watch;
    const { atMs, revision: expected } = this.#drained;
    // Members send bookmarks only periodically, so a client that has just connected may not have
    // received one yet.
    const { reachedAtMs, atMs: nowMs, bookmarkWithinMs } = this.#machine;
    const hasJustMoved = reachedAtMs > atMs && nowMs - reachedAtMs < bookmarkWithinMs;
    if (isLive && (hasJustMoved || revision >= expected)) return undefined;
    const liveness = isLive ? 'live' : 'not live';
    return `has a watch on ${path} that is ${liveness} at revision ${revision} at the end of the run, but should have reached ${expected}`;
  }

  #recorded(tree: Machine['client'] | Session, session: number): RecordedTree {
    const { recorder } = this.#machine;
    const [timeoutMs, standsStillMs] = [this.#timeoutMs, this.#standsStillMs];
    return new RecordedTree({ tree, recorder, session, timeoutMs, pauseMs: standsStillMs });
  }

  #opened(session: Session): void {
    this.#owned = this.#recorded(session, session.id);
    if (this.#machine.random.below(2) === 0) this.#watch(session, session.id);
  }

  #watch(tree: Machine['client'] | Session, session: number): void {
    const { random } = this.#machine;
    const scope = random.pick(SCOPES);
    const directory = random.pick(DIRECTORIES);
    const path = scope === 'node' ? `${directory}/${random.pick(KEYS)}` : directory;
    const kept = this.#drawKept();
    const from = kept ?? random.pick(['snapshot', 'snapshot', 'now'] as const);
    this.#watches.push(watchAtOnce(this.#machine, tree, { session, path, scope, from }));
  }

  /**
   * Sometimes returns a start revision as if the application had saved it earlier, possibly from
   * another cluster.
   */
  #drawKept(): number | undefined {
    const { revision } = this.#machine;
    const kind = this.#kept.below(8);
    if (kind > 2) return undefined;
    return kind === 2 ? this.#kept.below(revision + 1) : revision + [20, 1_000_000][kind]!;
  }

  #watchAgain(): void {
    const [first] = this.#watches;
    if (first !== undefined) void first.watch.close();
    this.#watches = this.#watches.slice(1);
    this.#watch(this.#machine.client, 0);
  }

  #call(tree: RecordedTree): void {
    const { random } = this.#machine;
    const chance = random.below(100);
    const directory = random.pick(DIRECTORIES);
    const path = `${directory}/${random.pick(KEYS)}`;
    const consistency = random.pick(['linearizable', 'linearizable', 'session'] as const);
    if (chance < 20) this.#settle(tree.get(path, consistency), path);
    else if (chance < 35) this.#settle(tree.list(directory, consistency));
    else if (chance < 50) this.#settle(tree.create(this.#create(path, tree)), path);
    else if (chance < 70) this.#settle(tree.set(this.#set(path)), path);
    else if (chance < 80) this.#settle(tree.delete({ kind: 'delete', path, version: ANY_VERSION }));
    else if (chance < 90) this.#settle(this.#transact(tree, path));
    else this.#settle(tree.create(this.#create(`${directory}/n-`, tree, true)));
  }

  #transact(tree: RecordedTree, path: string): Promise<RecordedResult> {
    const version = this.#versions.get(path);
    const guard = version === undefined ? { path, exists: false } : { path, version };
    const other = `${this.#machine.random.pick(DIRECTORIES)}/t`;
    const operations: TreeOperation[] = [
      version === undefined ? this.#create(path, tree) : this.#set(path),
      this.#machine.random.below(2) === 0 ? this.#create(other, tree) : this.#set(other),
    ];
    return tree.transact([guard], operations);
  }

  #create(path: string, tree: RecordedTree, sequential = false): Create {
    const isOwned = tree.session > 0 && this.#machine.random.below(2) === 0;
    const nodeKind = isOwned ? 'ephemeral' : 'persistent';
    return { kind: 'create', path, data: this.#mark(), nodeKind, sequential, ttlMs: 0, acl: [] };
  }

  #set(path: string): SetData {
    const known = this.#versions.get(path);
    const isGuarded = known !== undefined && this.#machine.random.below(3) === 0;
    const version = isGuarded ? known : ANY_VERSION;
    return { kind: 'set', path, data: this.#mark(), version };
  }

  #mark(): Uint8Array {
    return new TextEncoder().encode(`${this.#machine.name}:${++this.#marks}`);
  }

  #settle(call: Promise<RecordedResult>, path?: string): void {
    this.#open++;
    void call.then((seen) => {
      this.#open--;
      this.#machine.note(describeSeen(seen));
      if (path !== undefined) this.#learn(path, seen);
    });
  }

  #learn(path: string, seen: RecordedResult): void {
    if (seen.type === 'answer' && seen.answer.type === 'node') {
      const version = seen.answer.node?.stat.version;
      if (version === undefined) this.#versions.delete(path);
      else this.#versions.set(path, version);
    } else if (seen.type === 'outcome' && 'stat' in seen.outcome) {
      this.#versions.set(path, seen.outcome.stat.version);
    }
  }
}

function describeSeen(seen: RecordedResult): string {
  if (seen.type === 'failure') return `failed ${seen.code} ${seen.outcome}`;
  if (seen.type === 'answer') return `answer ${seen.answer.type} ${seen.revision}`;
  const { outcome, revision } = seen;
  return `outcome ${outcome.type === 'refused' ? outcome.code : outcome.type} ${revision}`;
}
