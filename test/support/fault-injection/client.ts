/**
 * One client of a fault injection test: a real SDK client behind its own proxy that operates on a
 * few contended nodes at a steady rate, mostly sequentially and sometimes in bursts. Every result
 * and event is recorded for the checkers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Client,
  type ClientOptions,
  type HeldLock,
  isRollcallError,
  type Registration,
  type Session,
  type Tree,
} from '../../../src/client/index.js';
import { ANY_VERSION, type Create, type TreeOperation } from '../../../src/common/model/command.js';
import type { NodeKind } from '../../../src/common/model/node.js';
import type { RecordedResult } from '../../sim/checkers/history.js';
import type { ClientRecorder, Recorder } from '../../sim/checkers/recorder.js';
import { connect } from '../client/connect.js';
import type { FaultCluster } from './cluster.js';
import { RecordedTree } from './recorded-client.js';
import { SessionsRecorder } from './sessions.js';
import type { Workload } from './workload.js';

export interface RigClientOptions {
  readonly rig: FaultCluster;
  readonly recorder: Recorder;
  readonly name: string;
  readonly workload: Workload;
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
function createEventLogger(onEvent: (event: unknown) => void): ClientOptions['logger'] {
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
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #checkSessions = () => this.#sessions.sample();
  readonly #watches: Disposable[] = [];
  readonly #trees: RecordedTree[] = [];
  #session: Session | undefined;
  #sessionTree: RecordedTree | undefined;
  #registration: Registration | undefined;
  #isStopping = false;
  #isLocking = false;
  #isOpening = false;
  #writeCount = 0;

  private constructor(client: Client, options: RigClientOptions) {
    const { recorder, name } = options;
    this.name = name;
    this.#options = options;
    this.#client = client;
    this.#recorder = recorder.client(name);
    this.#sessions = new SessionsRecorder(client, this.#recorder);
    options.rig.links.onEnd.set(name, () => this.#sessions.recordConnectionClosed());
    options.workload.beforeExpiry.add(this.#checkSessions);
    this.#tree = this.#createRecordedTree(client, 0);
  }

  static async start(options: RigClientOptions): Promise<RigClient> {
    const endpoints = await options.rig.createClientProxies(options.name);
    const { timeoutMs } = options;
    const logger = createEventLogger((event) => {
      if (event === 'connection.failed') for (const tree of started.#trees) tree.recordReconnect();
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
    await this.#waitForInFlight();
    for (const watch of this.#watches) watch[Symbol.dispose]();
    this.#sessions.recordCloseAllRequest();
    await this.#registration?.close();
    await this.#session?.close();
    this.#options.workload.beforeExpiry.delete(this.#checkSessions);
    this.#sessions.stop();
    await this.#client.close();
  }

  /**
   * Simulates a client crash: its connections are blackholed permanently. Resolves once its local
   * resources are released.
   */
  async crash(): Promise<void> {
    const { rig, workload } = this.#options;
    rig.logAction('client dies', this.name);
    workload.beforeExpiry.delete(this.#checkSessions);
    this.#isStopping = true;
    const memberLinks = rig.names.map((member) => [this.name, member] as const);
    rig.breakLinks(memberLinks, 'silent', this.name);
    this.#sessions.recordClientDeath();
    rig.links.onEnd.delete(this.name);
    for (const watch of this.#watches) watch[Symbol.dispose]();
    await Promise.all([this.#client.close(), this.#waitForInFlight()]);
  }

  #createRecordedTree(tree: Tree, session: number): RecordedTree {
    const { workload, timeoutMs } = this.#options;
    const beforeExpiry = () => {
      for (const check of workload.beforeExpiry) check();
    };
    const recorder = this.#recorder;
    const recorded = new RecordedTree({ tree, recorder, session, timeoutMs, beforeExpiry });
    this.#trees.push(recorded);
    return recorded;
  }

  // ---- Workload ----

  async #run(): Promise<void> {
    const { intervalMs, random } = this.#options;
    this.#startRandomWatch();
    while (!this.#isStopping) {
      const startMs = performance.now();
      const burst = random() < 0.1 ? 3 : 1;
      await Promise.all(Array.from({ length: burst }, () => this.#step()));
      if (random() < 0.02) this.#track(this.#lock());
      if (random() < 0.01) this.#startRandomWatch();
      const dueMs = startMs + 2 * random() * intervalMs * burst;
      await sleep(Math.max(0, dueMs - performance.now()));
    }
  }

  async #step(): Promise<void> {
    const { random } = this.#options;
    if (this.#session?.state !== 'CONNECTED' && random() < 0.2) await this.#reopen();
    const sessionTree = this.#sessionTree;
    const tree = sessionTree !== undefined && random() < 0.7 ? sessionTree : this.#tree;
    const draw = random();
    if (draw < 0.2) await tree.get(this.#randomKey(), this.#randomConsistency());
    else if (draw < 0.35)
      await tree.list(this.#pick(this.#options.workload.parents), 'linearizable');
    else if (draw < 0.42) await tree.list(this.#pick(this.#options.workload.parents), 'session');
    else if (draw < 0.62) await tree.set(this.#setOperation(this.#randomKey()));
    else if (draw < 0.74)
      await tree.create(this.#createOperation(this.#randomKey(), 'persistent', false));
    else if (draw < 0.84)
      await this.#limitNonUnique(() => tree.delete(this.#deleteOperation(this.#randomKey())));
    else if (draw < 0.92) await this.#limitNonUnique(() => this.#transact(tree));
    else if (sessionTree !== undefined) await this.#createEphemeral(sessionTree);
    else await tree.get(this.#randomKey(), 'linearizable');
  }

  async #createEphemeral(tree: RecordedTree): Promise<void> {
    const { workload } = this.#options;
    const sequential = this.#options.random() < 0.5;
    const parent = workload.ephemeralParent;
    const path = sequential ? `${parent}/s-` : `${parent}/${this.name}`;
    const result = await tree.create(this.#createOperation(path, 'ephemeral', sequential));
    if (this.#options.random() < 0.8)
      await this.#limitNonUnique(() => this.#deleteCreated(tree, result));
  }

  /** Deletes the node that was just created, so that listings stay short. */
  async #deleteCreated(tree: RecordedTree, result: RecordedResult): Promise<void> {
    if (result.type !== 'outcome' || result.outcome.type !== 'created') return;
    await tree.delete(this.#deleteOperation(result.outcome.path));
  }

  async #transact(tree: RecordedTree): Promise<RecordedResult> {
    const { random } = this.#options;
    const [checked, changed, other] = [this.#randomKey(), this.#randomKey(), this.#randomKey()];
    const operations: TreeOperation[] = [this.#setOperation(changed)];
    if (random() < 0.5) operations.push(this.#deleteOperation(other));
    else operations.push(this.#createOperation(other, 'persistent', false));
    return tree.transact([{ path: checked, exists: random() < 0.8 }], operations);
  }

  #startRandomWatch(): void {
    const { random, workload } = this.#options;
    if (this.#watches.length > 2) this.#watches.shift()![Symbol.dispose]();
    const tree = this.#sessionTree !== undefined && random() < 0.5 ? this.#sessionTree : this.#tree;
    const from = random() < 0.5 ? 'snapshot' : 'now';
    const draw = random();
    const [path, scope] =
      draw < 0.4
        ? ([workload.root, 'subtree'] as const)
        : draw < 0.8
          ? ([this.#pick(workload.parents), 'children'] as const)
          : ([this.#randomKey(), 'node'] as const);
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
    this.#sessions.recordOpenRequest();
    const session = await this.#client.session({ timeoutMs, graceMs }).catch(() => undefined);
    if (session === undefined) return;
    this.#sessions.trackSession(session);
    this.#session = session;
    this.#sessionTree = this.#createRecordedTree(session, session.id);
  }

  async #register(): Promise<void> {
    this.#sessions.recordOpenRequest();
    const target = { address: '127.0.0.1', port: 1_000 };
    const { workload, sessionTimeoutsMs } = this.#options;
    const options = {
      id: this.name,
      sessionTimeoutMs: Math.max(...sessionTimeoutsMs) + 1_000,
      graceMs: GRACE_MS,
      timeoutMs: 20_000,
    };
    this.#registration = await this.#client
      .register(workload.service, target, options)
      .catch(() => undefined);
  }

  /**
   * Holds the lock briefly and uses its fencing token on a simulated resource that rejects stale
   * tokens.
   */
  async #lock(): Promise<void> {
    if (this.#isLocking) return;
    this.#isLocking = true;
    const { workload } = this.#options;
    const held = await this.#client
      .lock(workload.lock)
      .acquire({ timeoutMs: LOCK_WAIT_MS })
      .catch(() => undefined);
    if (held !== undefined) await this.#holdLock(held);
    this.#isLocking = false;
  }

  async #holdLock(held: HeldLock): Promise<void> {
    const { workload, random } = this.#options;
    const grant = this.#recorder.grant(workload.lock, [held.fencingToken]);
    let isReleased = false;
    held.signal.addEventListener('abort', () => isReleased || grant.lost());
    grant.used(workload.useFencingToken(held.fencingToken));
    await sleep(20 + 100 * random());
    if (!held.signal.aborted) grant.used(workload.useFencingToken(held.fencingToken));
    isReleased = true;
    grant.released();
    await held.release().catch(() => undefined);
  }

  // ---- Operation builders ----

  #setOperation(path: string): TreeOperation & { kind: 'set' } {
    return { kind: 'set', path, data: this.#uniqueData(), version: ANY_VERSION };
  }

  #deleteOperation(path: string): TreeOperation & { kind: 'delete' } {
    return { kind: 'delete', path, version: ANY_VERSION };
  }

  #createOperation(path: string, nodeKind: NodeKind, sequential: boolean): Create {
    return {
      kind: 'create',
      path,
      data: this.#uniqueData(),
      nodeKind,
      sequential,
      ttlMs: 0,
      acl: [],
    };
  }

  /** Returns data that is unique within the run, so that checkers can tell all writes apart. */
  #uniqueData(): Buffer {
    return Buffer.from(`${this.name}.${++this.#writeCount}`);
  }

  #randomConsistency(): 'linearizable' | 'session' {
    return this.#options.random() < 0.6 ? 'linearizable' : 'session';
  }

  #randomKey(): string {
    return this.#pick(this.#options.workload.keys);
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#options.random() * items.length)]!;
  }

  /**
   * Limits the concurrency of writes that carry no unique data, because the checker can try only a
   * few orderings.
   */
  #limitNonUnique<T>(action: () => Promise<T>): Promise<T> {
    return this.#options.workload.limitNonUnique(action);
  }

  #track(work: Promise<unknown>): void {
    const tracked = work
      .catch((error: unknown) => this.problems.push(`${this.name}: ${error}`))
      .finally(() => this.#inFlight.delete(tracked));
    this.#inFlight.add(tracked);
  }

  async #waitForInFlight(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight);
  }
}
