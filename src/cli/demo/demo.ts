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
import { formatAddress } from '../../common/format/addresses-and-ids.js';
import { describeRollout } from '../../common/format/instance-counts.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { isHealthy } from '../../common/model/instance.js';
import type { RolloutStatus } from '../../common/model/rollout.js';
import { fetchDirectly } from '../../common/security/direct-fetch.js';
import { SILENT_LOGGER } from '../command-deps.js';
import { watchRollout } from '../commands/rollout/progress.js';
import { waitForAbort } from '../exec/signals.js';
import {
  createStopController,
  describeDataDir,
  formatReadyLine,
  formatUiLine,
  type LocalCluster,
  type LocalMember,
  type LocalRun,
  SupervisedProcess,
  withLocalCluster,
} from '../local-cluster.js';
import { formatPlainLogLine } from '../member/plain-log-format.js';
import { createScreen, type MemberRow, readKeys, type Screen, type ServerRow } from './screen.js';
import { clockMs, type ServerStep } from './server-lifecycle-message.js';

const MEMBERS = 3;
const REDRAW_INTERVAL_MS = 250;
const SERVICE = 'web';

interface DemoOptions {
  readonly basePort: number;
  readonly dataDir?: string | undefined;
  readonly for?: number | undefined;
  /** Whether to also demonstrate a canary rollout that is rolled back. */
  readonly release?: true | undefined;
}

export async function runDemo(options: DemoOptions): Promise<void> {
  const stopController = createStopController(options.for);
  const screen = createScreen(process.stdout);
  const cluster = {
    members: MEMBERS,
    basePort: options.basePort,
    data: options.dataDir,
    // Processes are killed on purpose here, so log only errors to keep the display clean.
    logLevel: 'error',
    onEvent: (name: string, message: string) => screen.event(eventLine('member', name, message)),
    onLog: (line: string) => screen.event(formatPlainLogLine(line)),
  };
  screen.print(
    `Rollcall demo: ${MEMBERS} members, 3 web servers, 1 caller. ${describeDataDir(options.dataDir)}`,
  );
  try {
    await withLocalCluster(cluster, stopController.signal, async (localRun) => {
      screen.print(formatReadyLine(localRun));
      screen.print(formatUiLine(localRun));
      const client = connect(localRun.cluster.endpoints.split(','), {
        tls: false,
        logger: SILENT_LOGGER,
      });
      const scenario = new DemoScenario(localRun, screen, client);
      const keys = readKeys(process.stdin, (key) => {
        if (key === 'k') void scenario.killLeader();
        if (key === 's') scenario.stopServer();
        if (key === 'q') stopController.abort();
      });
      try {
        scenario.start();
        if (options.release) void scenario.release();
        await waitForAbort(localRun.signal);
      } finally {
        keys.close();
        await scenario.close();
        await client.close();
      }
    });
  } finally {
    screen.close();
  }
}

class DemoScenario {
  readonly #cluster: LocalCluster;
  readonly #signal: AbortSignal;
  readonly #screen: Screen;
  readonly #client: Client;
  readonly #discovery: Discovery;
  readonly #servers: WebServers;
  readonly #caller: DemoCaller;
  #members: readonly MemberSummary[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isKilling = false;

  constructor(localRun: LocalRun, screen: Screen, client: Client) {
    this.#cluster = localRun.cluster;
    this.#signal = localRun.signal;
    this.#screen = screen;
    this.#client = client;
    this.#discovery = client.discover(SERVICE);
    this.#servers = new WebServers(localRun.cluster.endpoints, (id, line) => {
      this.#logEvent('error', `${SERVICE}/${id}`, line);
    });
    this.#caller = new DemoCaller(this.#discovery);
  }

  start(): void {
    this.#servers.start();
    this.#caller.start();
    const logging = logInstanceEvents({
      events: this.#client.watchInstances(SERVICE, { signal: this.#signal }),
      stepTime: (id, step, now) => this.#servers.stepTime(id, step, now),
      print: (line) => this.#screen.event(line),
    });
    logging.catch((error: unknown) => this.#logEvent('error', 'caller', String(error)));
    this.#timer = setInterval(() => this.#draw(), REDRAW_INTERVAL_MS);
  }

  /**
   * Demonstrates a canary rollout: a new version that fails some calls gets a few users and is
   * rolled back automatically.
   */
  async release(): Promise<void> {
    const log = (line: string): void => this.#logEvent('release', SERVICE, line);
    await this.#runRollout(log).catch((error) => log(String(error)));
  }

  stopServer(): void {
    const id = this.#servers.stopOne();
    this.#logEvent('stop', `${SERVICE}/${id}`, 'SIGTERM');
  }

  async killLeader(): Promise<void> {
    if (this.#isKilling) return;
    this.#isKilling = true;
    try {
      await this.#killAndMeasure();
    } catch (error) {
      this.#logEvent('error', 'kill', String(error));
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
    if (member === undefined) return this.#logEvent('kill', 'leader', 'no leader at the moment');
    const failedBefore = this.#caller.failed;
    const gapMs = await measureWriteGap(this.#client, () => this.#kill(member), this.#signal);
    if (gapMs === undefined) return;
    const failedRequestCount = this.#caller.failed - failedBefore;
    const newLeader = (await this.#client.status({ signal: this.#signal })).leader ?? 'none';
    this.#logEvent(
      'leader',
      newLeader,
      `writes paused for ${Math.round(gapMs)} ms, ${failedRequestCount} caller requests failed`,
    );
  }

  async #runRollout(log: (line: string) => void): Promise<void> {
    const [client, discovery, signal] = [this.#client, this.#discovery, this.#signal];
    await discovery.ready({ min: 3, timeoutMs: READY_TIMEOUT_MS, signal });
    await client.admin.setSplit(SERVICE, { version: ROLLOUT_PLAN.version, weight: 0 });
    log('starting version 8, which fails one call in five; it gets no traffic yet');
    this.#servers.startNewVersion();
    await discovery.ready({ min: 4, timeoutMs: READY_TIMEOUT_MS, signal });
    const { release } = await client.admin.changeRollout(SERVICE, {
      action: 'start',
      ...ROLLOUT_PLAN,
    });
    const logRollout = (rollout: RolloutStatus): void => log(describeRollout(rollout));
    const deps = { client, service: SERVICE, time: systemTime, onProgress: logRollout };
    const finalRollout = await watchRollout(deps, release.rollout!, signal);
    if (finalRollout !== undefined) logRollout(finalRollout);
  }

  #kill(member: LocalMember): void {
    this.#logEvent('kill', member.name, `the leader, pid ${member.pid}, with kill -9`);
    member.kill('SIGKILL');
  }

  #logEvent(verb: string, subject: string, detail: string): void {
    if (!this.#signal.aborted) this.#screen.event(eventLine(verb, subject, detail));
  }

  #draw(): void {
    const membersRequest = this.#client.members({ timeoutMs: 1_000, signal: this.#signal });
    membersRequest.then(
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
      const summary = this.#members.find((member) => member.name === name);
      const role = pid === undefined ? 'down' : (summary?.role ?? 'starting');
      return { name, role, term: summary?.term ?? 0, applied: summary?.appliedIndex ?? 0, pid };
    });
  }

  #serverRows(): ServerRow[] {
    return this.#servers.ids.map((id) => {
      const state = this.#discovery.instances.find((instance) => instance.id === id)?.state;
      const counts = this.#caller.countsById.get(id) ?? { ok: 0, failed: 0, perSecond: 0 };
      return { name: `${SERVICE}/${id}`, state, ...counts };
    });
  }
}

const WRITE_PROBE_PATH = '/demo-writes';
const WRITE_INTERVAL_MS = 2;
const WARM_UP_MS = 200;
const MEASURE_MS = 1_500;
const WRITE_TIMEOUT_MS = 5_000;

/**
 * Measures how long a failover blocks writes: writes sequentially, calls `triggerFailover` between
 * two writes, and returns the longest gap between acknowledgements. Returns undefined if the signal
 * aborts first.
 */
async function measureWriteGap(client: Client, triggerFailover: () => void, signal: AbortSignal) {
  const options = { timeoutMs: WRITE_TIMEOUT_MS };
  // With a persistent data directory, the node may exist from an earlier run.
  if ((await client.get(WRITE_PROBE_PATH, options)) === undefined)
    await client.create(WRITE_PROBE_PATH, '', options);
  let acknowledgedAt = performance.now();
  let longestGapMs = 0;
  let acknowledgedCount = 0;
  const acknowledge = (): void => {
    const now = performance.now();
    longestGapMs = Math.max(longestGapMs, now - acknowledgedAt);
    acknowledgedAt = now;
    acknowledgedCount++;
  };
  const writeFor = async (ms: number): Promise<void> => {
    const deadlineMs = performance.now() + ms;
    while (performance.now() < deadlineMs && !signal.aborted) {
      // Ignore a failed write: it only lengthens the measured gap between successful writes.
      const write = client.set(WRITE_PROBE_PATH, String(acknowledgedCount), { ...options, signal });
      await write.then(acknowledge, () => {});
      await sleep(WRITE_INTERVAL_MS);
    }
  };
  await writeFor(WARM_UP_MS);
  longestGapMs = 0;
  triggerFailover();
  const acknowledgedBefore = acknowledgedCount;
  await writeFor(MEASURE_MS);
  while (acknowledgedCount === acknowledgedBefore && !signal.aborted)
    await writeFor(WRITE_INTERVAL_MS);
  return signal.aborted ? undefined : longestGapMs;
}

/**
 * Interval at which the demo's caller sends one request per UP web server, which gives about 50
 * req/s per server.
 */
const TICK_MS = 20;
const REQUEST_TIMEOUT_MS = 2_000;
/**
 * Maximum number of in-flight requests. Ticks are skipped beyond it, so that a stuck server cannot
 * exhaust memory.
 */
const IN_FLIGHT_MAX = 500;

interface RequestCounts {
  ok: number;
  failed: number;
  /** Number of successful requests in the last full second. */
  perSecond: number;
}

/**
 * The demo's caller: sends a steady stream of requests to the web service and counts the results
 * per instance.
 */
export class DemoCaller {
  readonly countsById = new Map<string, RequestCounts>();
  readonly #discovery: Discovery;
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #inFlight = new Set<Promise<void>>();

  constructor(discovery: Discovery) {
    this.#discovery = discovery;
  }

  start(): void {
    this.#timers.push(setInterval(() => this.#tick(), TICK_MS));
    const previousOk = new Map<string, number>();
    const measure = () => {
      for (const [id, counts] of this.countsById) {
        counts.perSecond = counts.ok - (previousOk.get(id) ?? 0);
        previousOk.set(id, counts.ok);
      }
    };
    this.#timers.push(setInterval(measure, 1_000));
  }

  get failed(): number {
    return [...this.countsById.values()].reduce((sum, { failed }) => sum + failed, 0);
  }

  get ok(): number {
    return [...this.countsById.values()].reduce((sum, { ok }) => sum + ok, 0);
  }

  /**
   * Stops sending and waits for in-flight requests, because aborting them would count as failures.
   */
  async stop(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    await Promise.all(this.#inFlight);
  }

  #tick(): void {
    const upCount = this.#discovery.instances.filter(isHealthy).length;
    for (let i = 0; i < upCount && this.#inFlight.size < IN_FLIGHT_MAX; i++) {
      const call = this.#call().finally(() => this.#inFlight.delete(call));
      this.#inFlight.add(call);
    }
  }

  async #call(): Promise<void> {
    let lastInstanceId = '';
    try {
      const id = await this.#discovery.run(
        (instance, { signal }) => {
          lastInstanceId = instance.id;
          return callInstance(instance, signal);
        },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      );
      this.#getCounts(id).ok++;
    } catch {
      this.#getCounts(lastInstanceId).failed++;
    }
  }

  #getCounts(id: string): RequestCounts {
    return this.countsById.getOrInsertComputed(id, () => ({ ok: 0, failed: 0, perSecond: 0 }));
  }
}

async function callInstance({ id, url }: Instance, signal: AbortSignal): Promise<string> {
  const response = await fetchDirectly(url, { signal });
  await response.arrayBuffer();
  if (response.status !== 200) throw new Error(`status ${response.status}`);
  return id;
}

/**
 * How long the demo waits for a web server's IPC message that it joined, drained or left. That
 * message can arrive slightly after the matching catalog event.
 */
const WAIT_FOR_STEP_MS = 80;

type StepTime = (id: string, step: ServerStep['step'], now: number) => number | undefined;

interface InstanceLogOptions {
  readonly events: AsyncIterable<InstanceEvent>;
  readonly stepTime: StepTime;
  readonly print: (line: string) => void;
}

/** Prints a line for each instance event until the event stream ends. */
export async function logInstanceEvents({
  events,
  stepTime,
  print,
}: InstanceLogOptions): Promise<void> {
  let isStale = false;
  let isFirst = true;
  for await (const event of events) {
    const now = clockMs();
    if (event.type === 'snapshot') {
      // Print instances that registered before the watch started as joins too.
      const { instances, ...eventFields } = event;
      if (isFirst)
        for (const instance of instances)
          print(describeEvent({ ...eventFields, type: 'join', instance }));
      isFirst = false;
      continue;
    }
    if (event.type === 'live' && !isStale) continue;
    if (event.type === 'stale' || event.type === 'live') isStale = event.type === 'stale';
    // Every line is delayed by the same time, so the order is preserved.
    setTimeout(
      () => print(describeEvent(event) + formatPropagationDelay(event, stepTime, now)),
      WAIT_FOR_STEP_MS,
    );
  }
}

type Snapshot = Extract<InstanceEvent, { type: 'snapshot' }>;
type ChangeEvent = Exclude<InstanceEvent, Snapshot>;

function formatPropagationDelay(event: ChangeEvent, stepTime: StepTime, now: number): string {
  const step = toServerStep(event);
  if (step === undefined || !('instance' in event)) return '';
  const stepAtMs = stepTime(event.instance.id, step, now);
  // Clamp to zero: the caller can be notified before the server receives its own registration
  // response.
  return stepAtMs === undefined
    ? ''
    : `  caller notified in ${Math.max(0, Math.round(now - stepAtMs))} ms`;
}

function toServerStep(event: ChangeEvent): ServerStep['step'] | undefined {
  if (event.type === 'join') return 'joined';
  if (event.type === 'leave') return 'leaving';
  if (event.type === 'change' && event.instance.state === 'DRAINING') return 'draining';
  return undefined;
}

function describeEvent(event: ChangeEvent): string {
  switch (event.type) {
    case 'join':
      return formatInstanceEvent('join', event, formatAddress(event.instance));
    case 'change':
      return formatInstanceEvent('change', event, event.instance.state);
    case 'leave':
      return formatInstanceEvent('leave', event, event.reason);
    case 'stale':
      return eventLine('stale', 'caller', `no leader confirmation for ${event.ageMs} ms`);
    case 'live':
      return eventLine('live', 'caller', `rev ${event.revision}`);
  }
}

function formatInstanceEvent(
  verb: string,
  event: Extract<ChangeEvent, { instance: unknown }>,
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
const WEB_SERVER_SCRIPT = fileURLToPath(new URL('./web-server.js', import.meta.url));
const SERVER_IDS = ['red', 'green', 'blue'] as const;
/** ID of the server that runs the new version. */
const NEW_VERSION_ID = 'gold';
/** How long a stopped server stays down: long enough to notice on the screen. */
const RESTART_DELAY_MS = 3_000;
/**
 * Maximum age of a web server's lifecycle message for it to be matched with a catalog event. An
 * older message belongs to an earlier event.
 */
const STEP_MAX_AGE_MS = 1_000;

type ErrorListener = (id: string, line: string) => void;

class WebServers {
  ids: readonly string[] = SERVER_IDS;
  readonly #processes: Map<string, SupervisedProcess>;
  readonly #steps = new Map<string, ServerStep>();
  #nextToStop = SERVER_IDS.length - 1;

  constructor(endpoints: string, onError: ErrorListener) {
    const allIds = [...SERVER_IDS, NEW_VERSION_ID];
    this.#processes = new Map(allIds.map((id) => [id, this.#create(id, endpoints, onError)]));
  }

  start(): void {
    for (const id of SERVER_IDS) this.#processes.get(id)!.start();
  }

  startNewVersion(): void {
    this.ids = [...SERVER_IDS, NEW_VERSION_ID];
    this.#processes.get(NEW_VERSION_ID)!.start();
  }

  /**
   * Gracefully stops the next server in round-robin order and returns its ID. The server is
   * restarted automatically.
   */
  stopOne(): string {
    const id = SERVER_IDS[this.#nextToStop]!;
    this.#nextToStop = (this.#nextToStop + 1) % SERVER_IDS.length;
    this.#processes.get(id)?.terminate();
    return id;
  }

  /**
   * Returns the time at which a web server joined, drained or left (`step`), or undefined if it has
   * not reported that recently.
   */
  stepTime(id: string, step: ServerStep['step'], now: number): number | undefined {
    const reportedStep = this.#steps.get(`${id} ${step}`);
    return reportedStep !== undefined && now - reportedStep.at < STEP_MAX_AGE_MS
      ? reportedStep.at
      : undefined;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((server) => server.stop()));
  }

  #create(id: string, endpoints: string, onError: ErrorListener): SupervisedProcess {
    return new SupervisedProcess({
      name: id,
      args: [WEB_SERVER_SCRIPT, endpoints, id, id === NEW_VERSION_ID ? '8' : '7'],
      withIpc: true,
      restartAfterMs: () => RESTART_DELAY_MS,
      onErrorLine: (line) => onError(id, line),
      onMessage: (message) => {
        const step = message as ServerStep;
        this.#steps.set(`${id} ${step.step}`, step);
      },
    });
  }
}

const ROLLOUT_PLAN = { version: 'version=8', steps: [5, 25, 100], everyMs: 10_000 };
const READY_TIMEOUT_MS = 30_000;
