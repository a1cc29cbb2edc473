/**
 * `rollcall dev --demo`: runs a real cluster, three web servers and one caller on this machine, and
 * lets the user kill the leader or stop servers. This file has the scenario and its measurements;
 * screen.ts draws them.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import {
  type Client,
  connect,
  type Discovery,
  type Instance,
  type InstanceEvent,
  type MemberSummary,
} from '../../client/index.js';
import { describeRollout } from '../../format/expected-instances.js';
import { place } from '../../format/names.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { isHealthy } from '../../model/instance.js';
import type { Rollout } from '../../model/rollout.js';
import { fetchDirectly } from '../direct-fetch.js';
import { aborted } from '../exec/signals.js';
import {
  dataNote,
  type LocalCluster,
  type LocalMember,
  type LocalRun,
  pageLine,
  readyLine,
  Supervised,
  stopSignal,
  withLocalCluster,
} from '../local-cluster.js';
import { plainLogLine } from '../member/plain-log.js';
import { begin, conduct } from '../rollout/apply-step.js';
import { changeSplit, readServed, shareOf } from '../settings.js';
import { createScreen, type MemberRow, readKeys, type Screen, type ServerRow } from './screen.js';
import { clockMs, type Step } from './steps.js';

const MEMBERS = 3;
const DRAW_MS = 250;
const SERVICE = 'web';

interface DemoOptions {
  readonly basePort: number;
  readonly dataDir?: string | undefined;
  readonly for?: number | undefined;
  /** Whether to also demonstrate a canary rollout that is rolled back. */
  readonly release?: true | undefined;
}

export async function runDemo(options: DemoOptions): Promise<void> {
  const stop = stopSignal(options.for);
  const screen = createScreen(process.stdout);
  const cluster = {
    members: MEMBERS,
    basePort: options.basePort,
    data: options.dataDir,
    // Processes are killed on purpose here, so log only errors to keep the display clean.
    logLevel: 'error',
    onEvent: (name: string, what: string) => screen.event(eventLine('member', name, what)),
    onLog: (line: string) => screen.event(plainLogLine(line)),
  };
  screen.say(
    `Rollcall demo: ${MEMBERS} members, 3 web servers, 1 caller. ${dataNote(options.dataDir)}`,
  );
  try {
    await withLocalCluster(cluster, stop.signal, async (run) => {
      screen.say(readyLine(run));
      screen.say(pageLine(run));
      const client = connect(run.cluster.endpoints.split(','), { tls: false });
      const play = new Play(run, screen, client);
      const keys = readKeys(process.stdin, (key) => {
        if (key === 'k') void play.killLeader();
        if (key === 's') play.stopServer();
        if (key === 'q') stop.abort();
      });
      try {
        play.start();
        if (options.release) void play.release();
        await aborted(run.signal);
      } finally {
        keys.close();
        await play.close();
        await client.close();
      }
    });
  } finally {
    screen.close();
  }
}

class Play {
  readonly #cluster: LocalCluster;
  readonly #signal: AbortSignal;
  readonly #screen: Screen;
  readonly #client: Client;
  readonly #discovery: Discovery;
  readonly #servers: WebServers;
  readonly #caller: Caller;
  #members: readonly MemberSummary[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isKilling = false;

  constructor(run: LocalRun, screen: Screen, client: Client) {
    this.#cluster = run.cluster;
    this.#signal = run.signal;
    this.#screen = screen;
    this.#client = client;
    this.#discovery = client.discover(SERVICE);
    this.#servers = new WebServers(run.cluster.endpoints, (id, line) => {
      this.#say('error', `${SERVICE}/${id}`, line);
    });
    this.#caller = new Caller(this.#discovery);
  }

  start(): void {
    this.#servers.start();
    this.#caller.start();
    const logged = logRoll({
      events: this.#client.watchInstances(SERVICE, { signal: this.#signal }),
      stepTime: (id, step, now) => this.#servers.stepTime(id, step, now),
      print: (line) => this.#screen.event(line),
    });
    logged.catch((error: unknown) => this.#say('error', 'caller', String(error)));
    this.#timer = setInterval(() => this.#draw(), DRAW_MS);
  }

  /**
   * Demonstrates a canary rollout: a new version that fails some calls gets a few users and is
   * rolled back automatically.
   */
  async release(): Promise<void> {
    const say = (line: string): void => this.#say('release', SERVICE, line);
    await this.#release(say).catch((error) => say(String(error)));
  }

  stopServer(): void {
    const id = this.#servers.stopOne();
    this.#say('stop', `${SERVICE}/${id}`, 'SIGTERM');
  }

  async killLeader(): Promise<void> {
    if (this.#isKilling) return;
    this.#isKilling = true;
    try {
      await this.#killAndMeasure();
    } catch (error) {
      this.#say('error', 'kill', String(error));
    } finally {
      this.#isKilling = false;
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    await this.#caller.stop();
    await this.#servers.close();
    await this.#discovery.close();
    const { ok, failed } = this.#caller;
    this.#screen.close(`${ok} requests succeeded, ${failed} failed`);
  }

  async #killAndMeasure(): Promise<void> {
    const { leader } = await this.#client.status({ signal: this.#signal });
    const member = this.#cluster.members.find(({ name }) => name === leader);
    if (member === undefined) return this.#say('kill', 'leader', 'no leader at the moment');
    const failedBefore = this.#caller.failed;
    const gapMs = await measureWriteGap(this.#client, () => this.#kill(member), this.#signal);
    if (gapMs === undefined) return;
    const failed = this.#caller.failed - failedBefore;
    const next = (await this.#client.status({ signal: this.#signal })).leader ?? 'none';
    this.#say(
      'leader',
      next,
      `writes paused for ${Math.round(gapMs)} ms, ${failed} caller requests failed`,
    );
  }

  async #release(say: (line: string) => void): Promise<void> {
    const [client, discovery, signal] = [this.#client, this.#discovery, this.#signal];
    await discovery.ready({ min: 3, timeoutMs: READY_MS, signal });
    const next = shareOf(PLAN.version, 0);
    await changeSplit(client, await readServed(client, SERVICE), { next });
    say('starting version 8, which fails one call in five; it gets no traffic yet');
    this.#servers.startNew();
    await discovery.ready({ min: 4, timeoutMs: READY_MS, signal });
    await begin(client, SERVICE, PLAN);
    const tell = (rollout: Rollout): void => say(describeRollout(rollout));
    const host = { client, service: SERVICE, time: systemTime, say: tell };
    const end = await conduct(host, signal);
    if (end !== undefined) tell(end);
  }

  #kill(member: LocalMember): void {
    this.#say('kill', member.name, `the leader, pid ${member.pid}, with kill -9`);
    member.kill('SIGKILL');
  }

  #say(verb: string, subject: string, detail: string): void {
    if (!this.#signal.aborted) this.#screen.event(eventLine(verb, subject, detail));
  }

  #draw(): void {
    const ask = this.#client.members({ timeoutMs: 1_000, signal: this.#signal });
    ask.then(
      (members) => {
        this.#members = members;
      },
      () => {},
    );
    if (!this.#signal.aborted) {
      this.#screen.draw({ members: this.#memberRows(), servers: this.#serverRows() });
    }
  }

  #memberRows(): MemberRow[] {
    return this.#cluster.members.map(({ name, pid }) => {
      const said = this.#members.find((member) => member.name === name);
      const role = pid === undefined ? 'down' : (said?.role ?? 'starting');
      return { name, role, term: said?.term ?? 0, applied: said?.appliedIndex ?? 0, pid };
    });
  }

  #serverRows(): ServerRow[] {
    return this.#servers.ids.map((id) => {
      const state = this.#discovery.instances.find((instance) => instance.id === id)?.state;
      const tally = this.#caller.tallies.get(id) ?? { ok: 0, failed: 0, perSecond: 0 };
      return { name: `${SERVICE}/${id}`, state, ...tally };
    });
  }
}

const PATH = '/demo-writes';
const PAUSE_MS = 2;
const BEFORE_MS = 200;
const AFTER_MS = 1_500;
const WRITE_TIMEOUT_MS = 5_000;

/**
 * Measures how long a failover blocks writes: writes sequentially, calls `triggerFailover` between
 * two writes, and returns the longest gap between acknowledgements. Returns undefined if the signal
 * aborts first.
 */
async function measureWriteGap(client: Client, act: () => void, signal: AbortSignal) {
  const options = { timeoutMs: WRITE_TIMEOUT_MS };
  // With a persistent data directory, the node may exist from an earlier run.
  if ((await client.get(PATH, options)) === undefined) await client.create(PATH, '', options);
  let acknowledgedAt = performance.now();
  let longestGapMs = 0;
  let acknowledged = 0;
  const acknowledge = (): void => {
    const now = performance.now();
    longestGapMs = Math.max(longestGapMs, now - acknowledgedAt);
    acknowledgedAt = now;
    acknowledged++;
  };
  const writeFor = async (ms: number): Promise<void> => {
    const end = performance.now() + ms;
    while (performance.now() < end && !signal.aborted) {
      // A failed write only lengthens the gap.
      const written = client.set(PATH, String(acknowledged), { ...options, signal });
      await written.then(acknowledge, () => {});
      await sleep(PAUSE_MS);
    }
  };
  await writeFor(BEFORE_MS);
  longestGapMs = 0;
  act();
  const before = acknowledged;
  await writeFor(AFTER_MS);
  while (acknowledged === before && !signal.aborted) await writeFor(PAUSE_MS);
  return signal.aborted ? undefined : longestGapMs;
}

/**
 * Interval at which the demo's caller sends one request per UP server to the instances that
 * `discover('web')` picks: about 50 req/s per server.
 */
const TICK_MS = 20;
const REQUEST_TIMEOUT_MS = 2_000;
/**
 * Maximum number of in-flight requests. Ticks are skipped beyond it, so that a stuck server cannot
 * exhaust memory.
 */
const OPEN_MAX = 500;

interface Tally {
  ok: number;
  failed: number;
  /** Number of successful requests in the last full second. */
  perSecond: number;
}

/**
 * The demo's caller: sends a steady stream of requests to the web service and counts the results
 * per instance.
 */
export class Caller {
  readonly tallies = new Map<string, Tally>();
  readonly #discovery: Discovery;
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #open = new Set<Promise<void>>();

  constructor(discovery: Discovery) {
    this.#discovery = discovery;
  }

  start(): void {
    this.#timers.push(setInterval(() => this.#tick(), TICK_MS));
    const before = new Map<string, number>();
    const measure = () => {
      for (const [id, tally] of this.tallies) {
        tally.perSecond = tally.ok - (before.get(id) ?? 0);
        before.set(id, tally.ok);
      }
    };
    this.#timers.push(setInterval(measure, 1_000));
  }

  get failed(): number {
    return [...this.tallies.values()].reduce((sum, { failed }) => sum + failed, 0);
  }

  get ok(): number {
    return [...this.tallies.values()].reduce((sum, { ok }) => sum + ok, 0);
  }

  /**
   * Stops sending and waits for in-flight requests, because aborting them would count as failures.
   */
  async stop(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    await Promise.all(this.#open);
  }

  #tick(): void {
    const up = this.#discovery.instances.filter(isHealthy).length;
    for (let i = 0; i < up && this.#open.size < OPEN_MAX; i++) {
      const call = this.#call().finally(() => this.#open.delete(call));
      this.#open.add(call);
    }
  }

  async #call(): Promise<void> {
    let last = '';
    try {
      const id = await this.#discovery.run(
        (instance, { signal }) => {
          last = instance.id;
          return request(instance, signal);
        },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      );
      this.#tally(id).ok++;
    } catch {
      this.#tally(last).failed++;
    }
  }

  #tally(id: string): Tally {
    const found = this.tallies.get(id);
    if (found !== undefined) return found;
    const tally = { ok: 0, failed: 0, perSecond: 0 };
    this.tallies.set(id, tally);
    return tally;
  }
}

async function request({ id, url }: Instance, signal: AbortSignal): Promise<string> {
  const response = await fetchDirectly(url, { signal });
  await response.arrayBuffer();
  if (response.status !== 200) throw new Error(`status ${response.status}`);
  return id;
}

/**
 * How long to wait for a server's own IPC report of a step, which can arrive slightly after the
 * catalog event.
 */
const WAIT_FOR_STEP_MS = 80;

type StepTime = (id: string, step: Step['step'], now: number) => number | undefined;

interface RollLogOptions {
  readonly events: AsyncIterable<InstanceEvent>;
  readonly stepTime: StepTime;
  readonly print: (line: string) => void;
}

/** Prints a line for each instance event until the event stream ends. */
export async function logRoll({ events, stepTime, print }: RollLogOptions): Promise<void> {
  let isStale = false;
  let isFirst = true;
  for await (const event of events) {
    const now = clockMs();
    if (event.type === 'snapshot') {
      // Print instances that registered before the watch started as joins too.
      const { instances, ...rest } = event;
      if (isFirst)
        for (const instance of instances) print(describe({ ...rest, type: 'join', instance }));
      isFirst = false;
      continue;
    }
    if (event.type === 'live' && !isStale) continue;
    if (event.type === 'stale' || event.type === 'live') isStale = event.type === 'stale';
    // Every line is delayed by the same time, so the order is preserved.
    setTimeout(() => print(describe(event) + toldIn(event, stepTime, now)), WAIT_FOR_STEP_MS);
  }
}

type Snapshot = Extract<InstanceEvent, { type: 'snapshot' }>;
type Change = Exclude<InstanceEvent, Snapshot>;

function toldIn(event: Change, stepTime: StepTime, now: number): string {
  const step = stepOf(event);
  if (step === undefined || !('instance' in event)) return '';
  const at = stepTime(event.instance.id, step, now);
  // Clamp to zero: the caller can be notified before the server receives its own registration
  // response.
  return at === undefined ? '' : `  caller notified in ${Math.max(0, Math.round(now - at))} ms`;
}

function stepOf(event: Change): Step['step'] | undefined {
  if (event.type === 'join') return 'joined';
  if (event.type === 'leave') return 'leaving';
  if (event.type === 'change' && event.instance.state === 'DRAINING') return 'draining';
  return undefined;
}

function describe(event: Change): string {
  switch (event.type) {
    case 'join':
      return entry('join', event, place(event.instance));
    case 'change':
      return entry('change', event, event.instance.state);
    case 'leave':
      return entry('leave', event, event.reason);
    case 'stale':
      return eventLine('stale', 'caller', `no leader confirmation for ${event.ageMs} ms`);
    case 'live':
      return eventLine('live', 'caller', `rev ${event.revision}`);
  }
}

function entry(
  verb: string,
  event: Extract<Change, { instance: unknown }>,
  detail: string,
): string {
  const { service, id } = event.instance;
  return eventLine(verb, `${service}/${id}`, `${detail.padEnd(19)} rev ${event.revision}`);
}

/** Formats a log line, for example `12:04:09 leave  web/blue  closed`. */
function eventLine(verb: string, subject: string, detail: string): string {
  const time = new Date().toTimeString().slice(0, 8);
  return `${time} ${verb.padEnd(6)} ${subject.padEnd(9)} ${detail}`;
}

/**
 * The script of the demo's web servers, which run as separate processes that register themselves.
 */
const PROGRAM = fileURLToPath(new URL('./web-server.js', import.meta.url));
const IDS = ['red', 'green', 'blue'] as const;
/** ID of the server that runs the new version. */
const NEW = 'gold';
/** How long a stopped server stays down: long enough to notice on the screen. */
const AWAY_MS = 3_000;
/** A reported step that is older than this belongs to an earlier event. */
const STEPS_KEPT_MS = 1_000;

type ErrorListener = (id: string, line: string) => void;

class WebServers {
  ids: readonly string[] = IDS;
  readonly #processes: Map<string, Supervised>;
  readonly #steps = new Map<string, Step>();
  #next = IDS.length - 1;

  constructor(endpoints: string, onError: ErrorListener) {
    const all = [...IDS, NEW];
    this.#processes = new Map(all.map((id) => [id, this.#create(id, endpoints, onError)]));
  }

  start(): void {
    for (const id of IDS) this.#processes.get(id)!.start();
  }

  startNew(): void {
    this.ids = [...IDS, NEW];
    this.#processes.get(NEW)!.start();
  }

  /**
   * Sends SIGTERM to the next server in round-robin order and returns its ID. The server is
   * restarted automatically.
   */
  stopOne(): string {
    const id = IDS[this.#next]!;
    this.#next = (this.#next + 1) % IDS.length;
    this.#processes.get(id)?.kill('SIGTERM');
    return id;
  }

  /**
   * Returns the `clockMs` time at which the server took the step, if it reported the step recently.
   */
  stepTime(id: string, step: Step['step'], now: number): number | undefined {
    const found = this.#steps.get(`${id} ${step}`);
    return found !== undefined && now - found.at < STEPS_KEPT_MS ? found.at : undefined;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((server) => server.stop()));
  }

  #create(id: string, endpoints: string, onError: ErrorListener): Supervised {
    return new Supervised({
      name: id,
      args: [PROGRAM, endpoints, id, id === NEW ? '8' : '7'],
      withIpc: true,
      restartAfterMs: () => AWAY_MS,
      onErrorLine: (line) => onError(id, line),
      onMessage: (message) => {
        const step = message as Step;
        this.#steps.set(`${id} ${step.step}`, step);
      },
    });
  }
}

const PLAN = { version: 'version=8', steps: [5, 25, 100], everyMs: 10_000 };
const READY_MS = 30_000;
