/**
 * One recorded run of a fault injection test. Clients run a workload while observers record the
 * ground truth. At the end, with the network healed and all members running, it yields a history
 * for the checkers. Runs can follow one another on the same cluster.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../src/client/index.js';
import type { History, Violation } from '../../sim/checkers/history.js';
import { checkHistory } from '../../sim/checkers/index.js';
import { Recorder } from '../../sim/checkers/recorder.js';
import { RigClient } from './client.js';
import type { FaultCluster } from './cluster.js';
import { until } from './drill.js';
import { RecordedTree } from './recorded-client.js';
import { type BaseState, EMPTY_BASE, TruthRecorder } from './truth.js';
import { Workload } from './workload.js';

export interface RunOptions {
  readonly clients?: number;
  readonly perSecond?: number;
  readonly timeoutMs?: number;
  /** Name of the run, which must be unique within the cluster. */
  readonly name?: string;
  readonly base?: BaseState;
  readonly sessionTimeoutsMs?: readonly number[];
}

/** The recorded history, and the problems that were detected without a checker. */
export interface RunResult {
  readonly history: History;
  readonly problems: readonly string[];
}

/** Longer than the faults of most scenarios, so that live clients keep their sessions. */
const SESSION_TIMEOUTS_MS = [20_000, 25_000, 30_000];
/**
 * Extra time for a crashed client's session to expire after its timeout, to allow for ticks,
 * elections and a busy machine.
 */
const SESSION_EXPIRY_SLACK_MS = 15_000;
/**
 * Timeout for the members to become ready after all faults are healed. Generous, for slow machines.
 */
const READY_TIMEOUT_MS = 120_000;
const DEFAULTS = {
  clients: 8,
  perSecond: 150,
  timeoutMs: 3_000,
  name: 'room',
  base: EMPTY_BASE,
  sessionTimeoutsMs: SESSION_TIMEOUTS_MS,
};

export class RigRun {
  readonly #rig: FaultCluster;
  readonly #recorder = new Recorder(() => performance.now());
  readonly #workload: Workload;
  readonly #options: Required<RunOptions>;
  readonly #observers: readonly { readonly name: string; readonly client: Client }[];
  readonly #truth: TruthRecorder;
  readonly #clients: RigClient[] = [];
  readonly #crashing: Promise<void>[] = [];
  readonly #problems: string[] = [];
  /**
   * IDs of the sessions that must end before the run finishes. Those of crashed clients expire by
   * themselves.
   */
  readonly #sessions: number[] = [];
  readonly #lag = monitorEventLoopDelay({ resolution: 10 });
  #clientCount = 0;

  private constructor(rig: FaultCluster, options: Required<RunOptions>) {
    this.#rig = rig;
    this.#options = options;
    this.#lag.enable();
    this.#workload = new Workload(options.name);
    this.#observers = rig.names.map((name) => ({ name, client: rig.connectDirectly(name) }));
    this.#truth = new TruthRecorder(this.#observers, options.base);
  }

  /** Starts a run. Resolves once its clients are working. */
  static async start(rig: FaultCluster, options: RunOptions = {}): Promise<RigRun> {
    const run = new RigRun(rig, { ...DEFAULTS, ...options });
    const { timeoutMs, clients } = run.#options;
    const recorder = run.#recorder.client('furnisher');
    const tree = rig.connectDirectly();
    await run.#workload.createInitialNodes(
      new RecordedTree({ tree, recorder, session: 0, timeoutMs }),
    );
    for (let i = 0; i < clients; i++) await run.#startClient();
    return run;
  }

  get operations(): number {
    return this.#recorder.operations;
  }

  get clients(): readonly string[] {
    return this.#clients.map(({ name }) => name);
  }

  /** Waits until at least `more` further calls have started. */
  async untilOperations(more: number, timeoutMs = 40_000): Promise<void> {
    const target = this.operations + more;
    await until(() => this.operations >= target, `${more} more calls`, timeoutMs);
  }

  /** Crashes one client and starts a replacement. */
  async replaceClient(): Promise<void> {
    const [client] = this.#clients.splice(0, 1);
    this.#sessions.push(...client!.sessions);
    this.#problems.push(...client!.problems);
    this.#crashing.push(client!.crash());
    await this.#startClient();
  }

  /**
   * Stops the clients and returns the result. The links must be healed, and all members running or
   * about to start.
   */
  async finish(): Promise<RunResult> {
    const healedMs = performance.now();
    await this.#rig.untilReady(this.#rig.names, READY_TIMEOUT_MS);
    await Promise.all([...this.#crashing, ...this.#clients.map((client) => client.stop())]);
    for (const { sessions, problems } of this.#clients) {
      this.#sessions.push(...sessions);
      this.#problems.push(...problems);
    }
    await this.#untilSessionsGone();
    const truth = await this.#truth.finish();
    this.#lag.disable();
    const busyMs = this.#lag.max / 1e6;
    const history = { ...this.#recorder.history(truth, healedMs), busyMs };
    await Promise.all(this.#observers.map(({ client }) => client.close()));
    const problems = [...this.#problems, ...this.#truth.problems, ...this.#rig.unexpectedExits];
    return { history, problems };
  }

  async #startClient(): Promise<void> {
    const { clients, perSecond, timeoutMs, name, sessionTimeoutsMs } = this.#options;
    const [rig, recorder, workload] = [this.#rig, this.#recorder, this.#workload];
    const { random } = rig;
    const intervalMs = (clients * 1_000) / perSecond;
    const clientName = `${name}-c${++this.#clientCount}`;
    const clientOptions = { intervalMs, timeoutMs, sessionTimeoutsMs, name: clientName };
    this.#clients.push(
      await RigClient.start({ rig, recorder, workload, random, ...clientOptions }),
    );
  }

  async #untilSessionsGone(): Promise<void> {
    const { client } = this.#observers[0]!;
    const isGone = async () => {
      const live = new Set<number>();
      for await (const { id } of client.admin.sessions()) live.add(id);
      return !this.#sessions.some((id) => live.has(id));
    };
    const longestMs = Math.max(...this.#options.sessionTimeoutsMs);
    await until(isGone, 'every session has ended', longestMs + SESSION_EXPIRY_SLACK_MS);
    // Give the watchers time to receive the deletions caused by the last session's end.
    await sleep(100);
  }
}

/** Returns all problems and checker violations of a run. An empty list means that it passed. */
export function collectViolations({ history, problems }: RunResult): string[] {
  const violations = checkHistory(history).map(({ rule, text }: Violation) => `${rule}: ${text}`);
  return [...problems, ...violations];
}
