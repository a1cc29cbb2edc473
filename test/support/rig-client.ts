/**
 * One client of a fault injection test: a real SDK client behind its own proxy that operates on a
 * few contended nodes at a steady rate, mostly sequentially and sometimes in bursts. Every result
 * and event is recorded for the checkers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Client,
  type ClientOptions,
  connect,
  type HeldLock,
  isRollcallError,
  type Registration,
  type Session,
  type Tree,
} from '../../src/client/index.js';
import { ANY_VERSION, type Create, type TreeOperation } from '../../src/model/command.js';
import type { NodeKind } from '../../src/model/node.js';
import type { Seen } from '../sim/checkers/history.js';
import type { ClientRecorder, Recorder } from '../sim/checkers/recorder.js';
import type { Rig } from './rig.js';
import { RecordedTree } from './rig-recorded.js';
import type { Room } from './rig-room.js';
import { SessionsRecorder } from './rig-sessions.js';

export interface RigClientOptions {
  readonly rig: Rig;
  readonly recorder: Recorder;
  readonly name: string;
  readonly room: Room;
  readonly random: () => number;
  /** Average time between the starts of two steps. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /**
   * Timeouts to choose from for the client's explicit sessions. They differ from those of the
   * sessions that the SDK opens implicitly.
   */
  readonly sessionTimeoutsMs: readonly number[];
}

const GRACE_MS = 2_000;
const LOCK_WAIT_MS = 2_000;

/** Returns a logger that calls `onEvent` with the `event` field of each log line. */
function listener(onEvent: (event: unknown) => void): ClientOptions['logger'] {
  const log = (fields: object) => onEvent('event' in fields ? fields.event : undefined);
  return { debug: log, info: log, warn: log, error: log };
}

export class RigClient {
  readonly name: string;
  /** Unexpected errors, which no client should ever get. */
  readonly problems: string[] = [];
  readonly #options: RigClientOptions;
  readonly #client: Client;
  readonly #recorder: ClientRecorder;
  readonly #sessions: SessionsRecorder;
  readonly #tree: RecordedTree;
  readonly #open = new Set<Promise<unknown>>();
  readonly #look = () => this.#sessions.look();
  readonly #watches: Disposable[] = [];
  readonly #trees: RecordedTree[] = [];
  #session: Session | undefined;
  #sessionTree: RecordedTree | undefined;
  #registration: Registration | undefined;
  #isStopping = false;
  #isLocking = false;
  #isOpening = false;
  #written = 0;

  private constructor(client: Client, options: RigClientOptions) {
    const { recorder, name } = options;
    this.name = name;
    this.#options = options;
    this.#client = client;
    this.#recorder = recorder.client(name);
    this.#sessions = new SessionsRecorder(client, this.#recorder);
    options.rig.links.onEnd.set(name, () => this.#sessions.connectionEnded());
    options.room.beforeExpiry.add(this.#look);
    this.#tree = this.#recorded(client, 0);
  }

  static async start(options: RigClientOptions): Promise<RigClient> {
    const endpoints = await options.rig.door(options.name);
    const { timeoutMs } = options;
    const logger = listener((event) => {
      if (event === 'connection.failed') for (const tree of started.#trees) tree.left();
    });
    const client = connect(endpoints, { learnMembers: false, timeoutMs, logger });
    const started = new RigClient(client, options);
    started.#track(started.#register());
    started.#track(started.#run());
    return started;
  }

  get sessions(): readonly number[] {
    return this.#sessions.ids;
  }

  /**
   * Stops the workload. Resolves once every call has completed and all sessions were asked to
   * close. The network must be healed first.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#settled();
    for (const watch of this.#watches) watch[Symbol.dispose]();
    this.#sessions.allCloseAsked();
    await this.#registration?.close();
    await this.#session?.close();
    this.#options.room.beforeExpiry.delete(this.#look);
    this.#sessions.stop();
    await this.#client.close();
  }

  /**
   * Simulates a client crash: its connections are blackholed permanently. Resolves once its local
   * resources are released.
   */
  async die(): Promise<void> {
    const { rig, room } = this.#options;
    rig.note('client dies', this.name);
    room.beforeExpiry.delete(this.#look);
    this.#isStopping = true;
    const doors = rig.names.map((member) => [this.name, member] as const);
    rig.breach(doors, 'silent', this.name);
    this.#sessions.died();
    rig.links.onEnd.delete(this.name);
    for (const watch of this.#watches) watch[Symbol.dispose]();
    await Promise.all([this.#client.close(), this.#settled()]);
  }

  #recorded(tree: Tree, session: number): RecordedTree {
    const { room, timeoutMs } = this.#options;
    const beforeExpiry = () => {
      for (const look of room.beforeExpiry) look();
    };
    const recorder = this.#recorder;
    const recorded = new RecordedTree({ tree, recorder, session, timeoutMs, beforeExpiry });
    this.#trees.push(recorded);
    return recorded;
  }

  // ---- Workload ----

  async #run(): Promise<void> {
    const { intervalMs, random } = this.#options;
    this.#watchSome();
    while (!this.#isStopping) {
      const startMs = performance.now();
      const burst = random() < 0.1 ? 3 : 1;
      await Promise.all(Array.from({ length: burst }, () => this.#step()));
      if (random() < 0.02) this.#track(this.#lock());
      if (random() < 0.01) this.#watchSome();
      const dueMs = startMs + 2 * random() * intervalMs * burst;
      await sleep(Math.max(0, dueMs - performance.now()));
    }
  }

  async #step(): Promise<void> {
    const { random } = this.#options;
    if (this.#session?.state !== 'CONNECTED' && random() < 0.2) await this.#reopen();
    const own = this.#sessionTree;
    const tree = own !== undefined && random() < 0.7 ? own : this.#tree;
    const roll = random();
    if (roll < 0.2) await tree.get(this.#key(), this.#consistency());
    else if (roll < 0.35) await tree.list(this.#pick(this.#options.room.folders), 'linearizable');
    else if (roll < 0.42) await tree.list(this.#pick(this.#options.room.folders), 'session');
    else if (roll < 0.62) await tree.set(this.#setOf(this.#key()));
    else if (roll < 0.74) await tree.create(this.#createOf(this.#key(), 'persistent', false));
    else if (roll < 0.84) await this.#alone(() => tree.delete(this.#deleteOf(this.#key())));
    else if (roll < 0.92) await this.#alone(() => this.#transact(tree));
    else if (own !== undefined) await this.#ephemeral(own);
    else await tree.get(this.#key(), 'linearizable');
  }

  async #ephemeral(tree: RecordedTree): Promise<void> {
    const { room } = this.#options;
    const sequential = this.#options.random() < 0.5;
    const folder = room.line;
    const path = sequential ? `${folder}/s-` : `${folder}/${this.name}`;
    const seen = await tree.create(this.#createOf(path, 'ephemeral', sequential));
    if (this.#options.random() < 0.8) await this.#alone(() => this.#undo(tree, seen));
  }

  /** Deletes the node that was just created, so that listings stay short. */
  async #undo(tree: RecordedTree, seen: Seen): Promise<void> {
    if (seen.type !== 'outcome' || seen.outcome.type !== 'created') return;
    await tree.delete(this.#deleteOf(seen.outcome.path));
  }

  async #transact(tree: RecordedTree): Promise<Seen> {
    const { random } = this.#options;
    const [checked, changed, other] = [this.#key(), this.#key(), this.#key()];
    const operations: TreeOperation[] = [this.#setOf(changed)];
    if (random() < 0.5) operations.push(this.#deleteOf(other));
    else operations.push(this.#createOf(other, 'persistent', false));
    return tree.transact([{ path: checked, exists: random() < 0.8 }], operations);
  }

  #watchSome(): void {
    const { random, room } = this.#options;
    if (this.#watches.length > 2) this.#watches.shift()![Symbol.dispose]();
    const tree = this.#sessionTree !== undefined && random() < 0.5 ? this.#sessionTree : this.#tree;
    const from = random() < 0.5 ? 'snapshot' : 'now';
    const roll = random();
    const [path, scope] =
      roll < 0.4
        ? ([room.root, 'subtree'] as const)
        : roll < 0.8
          ? ([this.#pick(room.folders), 'children'] as const)
          : ([this.#key(), 'node'] as const);
    try {
      this.#watches.push(tree.watch(path, { scope, from }));
    } catch (error) {
      // A session that was just lost rejects new watches.
      if (!isRollcallError(error)) throw error;
    }
  }

  async #reopen(): Promise<void> {
    if (this.#isOpening || this.#session?.state === 'SUSPENDED') return;
    this.#isOpening = true;
    await this.#openSession();
    this.#isOpening = false;
  }

  async #openSession(): Promise<void> {
    this.#session = undefined;
    this.#sessionTree = undefined;
    const timeoutMs = this.#pick(this.#options.sessionTimeoutsMs);
    const graceMs = this.#options.random() < 0.5 ? GRACE_MS : 0;
    this.#sessions.asking();
    const session = await this.#client.session({ timeoutMs, graceMs }).catch(() => undefined);
    if (session === undefined) return;
    this.#sessions.follow(session);
    this.#session = session;
    this.#sessionTree = this.#recorded(session, session.id);
  }

  async #register(): Promise<void> {
    this.#sessions.asking();
    const target = { address: '127.0.0.1', port: 1_000 };
    const { room, sessionTimeoutsMs } = this.#options;
    const options = {
      id: this.name,
      sessionTimeoutMs: Math.max(...sessionTimeoutsMs) + 1_000,
      graceMs: GRACE_MS,
      timeoutMs: 20_000,
    };
    this.#registration = await this.#client
      .register(room.service, target, options)
      .catch(() => undefined);
  }

  /**
   * Holds the lock briefly and uses its fencing token on a simulated resource that rejects stale
   * tokens.
   */
  async #lock(): Promise<void> {
    if (this.#isLocking) return;
    this.#isLocking = true;
    const { room } = this.#options;
    const held = await this.#client
      .lock(room.lock)
      .acquire({ timeoutMs: LOCK_WAIT_MS })
      .catch(() => undefined);
    if (held !== undefined) await this.#hold(held);
    this.#isLocking = false;
  }

  async #hold(held: HeldLock): Promise<void> {
    const { room, random } = this.#options;
    const grant = this.#recorder.grant(room.lock, [held.fencingToken]);
    let isReleased = false;
    held.signal.addEventListener('abort', () => isReleased || grant.lost());
    grant.used(room.use(held.fencingToken));
    await sleep(20 + 100 * random());
    if (!held.signal.aborted) grant.used(room.use(held.fencingToken));
    isReleased = true;
    grant.released();
    await held.release().catch(() => undefined);
  }

  // ---- Operation builders ----

  #setOf(path: string): TreeOperation & { kind: 'set' } {
    return { kind: 'set', path, data: this.#unique(), version: ANY_VERSION };
  }

  #deleteOf(path: string): TreeOperation & { kind: 'delete' } {
    return { kind: 'delete', path, version: ANY_VERSION };
  }

  #createOf(path: string, nodeKind: NodeKind, sequential: boolean): Create {
    return { kind: 'create', path, data: this.#unique(), nodeKind, sequential, ttlMs: 0, acl: [] };
  }

  /** Returns data that is unique within the run, so that checkers can tell all writes apart. */
  #unique(): Buffer {
    return Buffer.from(`${this.name}.${++this.#written}`);
  }

  #consistency(): 'linearizable' | 'session' {
    return this.#options.random() < 0.6 ? 'linearizable' : 'session';
  }

  #key(): string {
    return this.#pick(this.#options.room.keys);
  }

  #pick<T>(from: readonly T[]): T {
    return from[Math.floor(this.#options.random() * from.length)]!;
  }

  /**
   * Limits the concurrency of writes that carry no unique data, because the checker can try only a
   * few orderings.
   */
  #alone<T>(act: () => Promise<T>): Promise<T> {
    return this.#options.room.oneOfFew(act);
  }

  #track(work: Promise<unknown>): void {
    const tracked = work
      .catch((error: unknown) => this.problems.push(`${this.name}: ${error}`))
      .finally(() => this.#open.delete(tracked));
    this.#open.add(tracked);
  }

  async #settled(): Promise<void> {
    while (this.#open.size > 0) await Promise.all(this.#open);
  }
}
