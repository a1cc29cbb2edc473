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
} from '../../../../src/common/model/command.js';
import { RecordedTree } from '../../../support/fault-injection/recorded-client.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import type { Workload } from './program.js';
import { ProgramSession } from './program-session.js';
import { type RecordedWatch, watchImmediately } from './recorded-watch.js';

const DIRECTORIES = ['/sdk/a', '/sdk/b'];
const KEYS = ['x', 'y'];
/** Maximum number of concurrent calls per worker. */
const IN_FLIGHT_MAX = 2;
const SCOPES = ['node', 'children', 'subtree'] as const;
/**
 * Last known node versions, used in guards. They may be stale; the write is then rejected, which is
 * an equally valid result.
 */
type Versions = Map<string, number>;

export interface TreeWorkerOptions {
  /** Random stream for the saved revisions from which watches resume. */
  readonly revisionRandom: SeededRandom;
  /** Maximum duration of a pause of the worker's machine. */
  readonly maxPauseMs: number;
}

export class TreeWorker implements Workload {
  readonly #machine: Machine;
  readonly #maxPauseMs: number;
  readonly #timeoutMs: number;
  readonly #revisionRandom: SeededRandom;
  readonly #anonymous: RecordedTree;
  readonly #session: ProgramSession;
  readonly #versions: Versions = new Map();
  #sessionTree: RecordedTree | undefined;
  #watches: RecordedWatch[] = [];
  #inFlight = 0;
  #markerCount = 0;
  /**
   * Time at which draining began, and the cluster's revision then. All watches must reach that
   * revision.
   */
  #drained = { atMs: 0, revision: 0 };

  constructor(machine: Machine, { revisionRandom, maxPauseMs }: TreeWorkerOptions) {
    const { random } = machine;
    this.#revisionRandom = revisionRandom;
    this.#machine = machine;
    this.#maxPauseMs = maxPauseMs;
    this.#timeoutMs = random.pick([300, 800, 1_200]);
    this.#anonymous = this.#createRecordedTree(machine.client, 0);
    const sessionOptions = {
      timeoutMs: random.pick([2_000, 3_000]),
      graceMs: random.pick([0, 0, 400]),
    };
    this.#session = new ProgramSession(machine, sessionOptions, (session) =>
      this.#onSessionOpened(session),
    );
    this.#watch(machine.client, 0);
  }

  tick(): void {
    const { random } = this.#machine;
    this.#session.open();
    if (this.#inFlight >= IN_FLIGHT_MAX) return;
    const session = this.#session.current;
    const tree =
      session === undefined || random.below(3) === 0 ? this.#anonymous : this.#sessionTree!;
    const calls = random.below(4) === 0 ? IN_FLIGHT_MAX - this.#inFlight : 1;
    for (let i = 0; i < calls; i++) this.#call(tree);
    if (random.below(25) === 0) this.#replaceOldestWatch();
  }

  drain(): void {
    const { atMs, revision } = this.#machine;
    this.#drained = { atMs, revision };
  }

  getViolations(): readonly string[] {
    const open =
      this.#inFlight === 0
        ? []
        : [`still has ${this.#inFlight} calls in flight at the end of the run`];
    return [...open, ...this.#watches.flatMap((watch) => this.#checkWatch(watch) ?? [])];
  }

  #checkWatch({ path, watch, end }: RecordedWatch): string | undefined {
    if (end() !== undefined) return undefined;
    const { isLive, revision } = watch;
    const { atMs, revision: expected } = this.#drained;
    // Members send bookmarks only periodically, so a client that has just connected may not have
    // received one yet.
    const { connectedAtMs, atMs: nowMs, bookmarkWithinMs } = this.#machine;
    const hasJustMoved = connectedAtMs > atMs && nowMs - connectedAtMs < bookmarkWithinMs;
    if (isLive && (hasJustMoved || revision >= expected)) return undefined;
    const liveness = isLive ? 'live' : 'not live';
    return `has a watch on ${path} that is ${liveness} at revision ${revision} at the end of the run, but should have reached ${expected}`;
  }

  #createRecordedTree(tree: Machine['client'] | Session, session: number): RecordedTree {
    const { recorder } = this.#machine;
    const [timeoutMs, maxPauseMs] = [this.#timeoutMs, this.#maxPauseMs];
    return new RecordedTree({ tree, recorder, session, timeoutMs, pauseMs: maxPauseMs });
  }

  #onSessionOpened(session: Session): void {
    this.#sessionTree = this.#createRecordedTree(session, session.id);
    if (this.#machine.random.below(2) === 0) this.#watch(session, session.id);
  }

  #watch(tree: Machine['client'] | Session, session: number): void {
    const { random } = this.#machine;
    const scope = random.pick(SCOPES);
    const directory = random.pick(DIRECTORIES);
    const path = scope === 'node' ? `${directory}/${random.pick(KEYS)}` : directory;
    const savedRevision = this.#drawSavedRevision();
    const from = savedRevision ?? random.pick(['snapshot', 'snapshot', 'now'] as const);
    this.#watches.push(watchImmediately(this.#machine, tree, { session, path, scope, from }));
  }

  /**
   * Sometimes returns a start revision as if the application had saved it earlier, possibly from
   * another cluster.
   */
  #drawSavedRevision(): number | undefined {
    const { revision } = this.#machine;
    const kind = this.#revisionRandom.below(8);
    if (kind > 2) return undefined;
    return kind === 2
      ? this.#revisionRandom.below(revision + 1)
      : revision + [20, 1_000_000][kind]!;
  }

  #replaceOldestWatch(): void {
    const [first] = this.#watches;
    if (first !== undefined) void first.watch.close();
    this.#watches = this.#watches.slice(1);
    this.#watch(this.#machine.client, 0);
  }

  #call(tree: RecordedTree): void {
    const { random } = this.#machine;
    const dice = random.below(100);
    const directory = random.pick(DIRECTORIES);
    const path = `${directory}/${random.pick(KEYS)}`;
    const consistency = random.pick(['linearizable', 'linearizable', 'session'] as const);
    if (dice < 20) this.#track(tree.get(path, consistency), path);
    else if (dice < 35) this.#track(tree.list(directory, consistency));
    else if (dice < 50) this.#track(tree.create(this.#create(path, tree)), path);
    else if (dice < 70) this.#track(tree.set(this.#set(path)), path);
    else if (dice < 80) this.#track(tree.delete({ kind: 'delete', path, version: ANY_VERSION }));
    else if (dice < 90) this.#track(this.#transact(tree, path));
    else this.#track(tree.create(this.#create(`${directory}/n-`, tree, true)));
  }

  #transact(tree: RecordedTree, path: string): Promise<RecordedResult> {
    const version = this.#versions.get(path);
    const guard = version === undefined ? { path, exists: false } : { path, version };
    const otherPath = `${this.#machine.random.pick(DIRECTORIES)}/t`;
    const operations: TreeOperation[] = [
      version === undefined ? this.#create(path, tree) : this.#set(path),
      this.#machine.random.below(2) === 0 ? this.#create(otherPath, tree) : this.#set(otherPath),
    ];
    return tree.transact([guard], operations);
  }

  #create(path: string, tree: RecordedTree, sequential = false): Create {
    const isEphemeral = tree.session > 0 && this.#machine.random.below(2) === 0;
    const nodeKind = isEphemeral ? 'ephemeral' : 'persistent';
    return {
      kind: 'create',
      path,
      data: this.#nextMarker(),
      nodeKind,
      sequential,
      ttlMs: 0,
      acl: [],
    };
  }

  #set(path: string): SetData {
    const knownVersion = this.#versions.get(path);
    const isGuarded = knownVersion !== undefined && this.#machine.random.below(3) === 0;
    const version = isGuarded ? knownVersion : ANY_VERSION;
    return { kind: 'set', path, data: this.#nextMarker(), version };
  }

  #nextMarker(): Uint8Array {
    return new TextEncoder().encode(`${this.#machine.name}:${++this.#markerCount}`);
  }

  #track(call: Promise<RecordedResult>, path?: string): void {
    this.#inFlight++;
    void call.then((observed) => {
      this.#inFlight--;
      this.#machine.note(describeResult(observed));
      if (path !== undefined) this.#rememberVersion(path, observed);
    });
  }

  #rememberVersion(path: string, observed: RecordedResult): void {
    if (observed.type === 'queryResult' && observed.result.type === 'node') {
      const version = observed.result.node?.stat.version;
      if (version === undefined) this.#versions.delete(path);
      else this.#versions.set(path, version);
    } else if (observed.type === 'outcome' && 'stat' in observed.outcome) {
      this.#versions.set(path, observed.outcome.stat.version);
    }
  }
}

function describeResult(observed: RecordedResult): string {
  if (observed.type === 'failure') return `failed ${observed.code} ${observed.outcome}`;
  if (observed.type === 'queryResult') return `answer ${observed.result.type} ${observed.revision}`;
  const { outcome, revision } = observed;
  return `outcome ${outcome.type === 'refused' ? outcome.code : outcome.type} ${revision}`;
}
