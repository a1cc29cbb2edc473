/**
 * A cluster of real member processes on this machine, kept running until closed. What it starts it
 * ends: members cannot outlive this process, however it dies.
 */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { thisMachine } from '../client/registration/address/interfaces.js';
import { exponentialDelayMs } from '../lib/backoff.js';
import { PRIVATE_FILE } from '../lib/fs/directories.js';
import { isPort, PORT_MAX, parseEndpoint } from '../lib/net/address.js';
import { DOORS, type Door, GUEST_DOORS } from '../protocols/definitions.js';
import { fetchDirectly } from './direct-fetch.js';
import { Failure, UsageError } from './errors.js';
import { aborted, endingSignals, onSignals } from './exec/signals.js';
import { findListener } from './hints/connection-failure.js';
import { MEMBER_ENVIRONMENT } from './member/process.js';
import { openDataDir } from './member/start-failure.js';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
/** Two seconds on a quiet machine; on one that also runs the tests of a project it was more than half a minute. */
const READY_TIMEOUT_MS = 60_000;
const READY_POLL_MS = 100;

interface LocalClusterOptions {
  readonly members: number;
  readonly basePort: number;
  readonly dataDir: string;
  /** Of the first member, by the name of a door that is to open. */
  readonly guestPorts?: Ports;
  readonly logLevel?: string | undefined;
  /** What happened to a member, for people. */
  readonly onEvent?: (name: string, what: string) => void;
  /** A line of a member's log, as JSON. */
  readonly onLog?: (line: string) => void;
}

export interface LocalMember {
  readonly name: string;
  readonly clientAddress: string;
  readonly httpAddress: string;
  readonly dataDir: string;
  readonly pid: number | undefined;
  kill(signal: NodeJS.Signals): void;
}

export interface LocalCluster {
  readonly members: readonly LocalMember[];
  /** HOST:PORT, separated by commas. */
  readonly endpoints: string;
  /** The same for each door that was asked for. */
  readonly guestEndpoints: Readonly<Record<string, string>>;
  /** Every member serves and has a leader: true. False: closed before. Rejects when one cannot, or it takes too long. */
  ready(timeoutMs?: number): Promise<boolean>;
  close(): Promise<void>;
}

function startLocalCluster(options: LocalClusterOptions): LocalCluster {
  const { guestPorts = {} } = options;
  const plans = planMembers(options.members, options.basePort, guestPorts);
  const places = plans.map(({ ports }) => `${HOST}:${ports.peer}`);
  const initial = plans.map(({ name }, i) => `${name}=${places[i]}`).join(',');
  const guests = Object.keys(guestPorts);
  // To join: a folder may hold a cluster of fewer members, or have lost one's data.
  const ways = ['--initial-members', initial, '--join', places.join(',')];
  const proof = ['--join-secret-file', joinSecretIn(options.dataDir)];
  // Members look after the services of this machine, as Consul's agent does on each.
  const here = () => ['127.0.0.0/8', '::1', ...thisMachine.addresses()].join();
  const checks = guestPorts.consul === undefined ? [] : ['--consul-checks', here()];
  const more = [...ways, ...proof, ...guests.map((door) => `--${door}`), ...checks];
  const start: Start = { isOver: false, refused: undefined };
  const children = plans.map((plan) => startChild(plan, more, { ...options, start }));
  const closing = new AbortController();
  const members = plans.map((plan, i) => describeMember(plan, children[i]!, options.dataDir));
  return {
    members,
    endpoints: members.map(({ clientAddress }) => clientAddress).join(','),
    guestEndpoints: Object.fromEntries(
      guests.map((door) => [door, plans.map(({ ports }) => `${HOST}:${ports[door]}`).join(',')]),
    ),
    ready: async (timeoutMs = READY_TIMEOUT_MS) => {
      const isReady = await allReady(members, start, timeoutMs, closing.signal);
      start.isOver = true;
      return isReady;
    },
    close: async () => {
      closing.abort();
      await Promise.all(children.map((child) => child.stop()));
    },
  };
}

/** Other users of this machine reach its ports too. Whoever adds a member of his own gives it the same file. */
function joinSecretIn(dataDir: string): string {
  const file = join(dataDir, 'join-secret');
  if (!existsSync(file))
    writeFileSync(file, `${randomBytes(32).toString('hex')}\n`, { mode: PRIVATE_FILE });
  return file;
}

/** Until all members serve. */
interface Start {
  isOver: boolean;
  /** A member that ended by itself: what keeps one from its first start does not pass by trying again. */
  refused: string | undefined;
}

function startChild(
  plan: MemberPlan,
  more: readonly string[],
  options: LocalClusterOptions & { readonly start: Start },
): Supervised {
  const { name, ports } = plan;
  const { start } = options;
  const flags = {
    '--name': name,
    '--cluster': 'local',
    '--data-dir': join(options.dataDir, name),
    '--log-level': options.logLevel ?? 'warn',
    ...Object.fromEntries(
      Object.entries(ports).map(([door, port]) => [`--${door}-port`, `${port}`]),
    ),
  };
  const child = new Supervised({
    name,
    args: [MAIN, 'serve', ...Object.entries(flags).flat(), ...more, '--exit-with-parent'],
    env: withoutSettings(process.env),
    onErrorLine: (line) => options.onLog?.(line),
    onExit: (how, restartInMs, exitCode) => {
      if (restartInMs === undefined) return;
      if (!start.isOver && exitCode !== null) {
        start.refused ??= name;
        void child.stop();
        return;
      }
      options.onEvent?.(name, `ended (${how}), starts again in ${restartInMs} ms`);
    },
  });
  child.start();
  return child;
}

/** What is meant for a member of one's own is not for these: flags say all that they are. */
function withoutSettings(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const names = Object.keys(environment).filter((name) => name.startsWith('ROLLCALL_'));
  return Object.fromEntries(names.map((name) => [name, undefined]));
}

function describeMember(plan: MemberPlan, child: Supervised, dataDir: string): LocalMember {
  return {
    name: plan.name,
    clientAddress: `${HOST}:${plan.ports.client}`,
    httpAddress: `${HOST}:${plan.ports.http}`,
    dataDir: join(dataDir, plan.name),
    get pid() {
      return child.pid;
    },
    kill: (signal) => void child.kill(signal),
  };
}

async function allReady(
  members: readonly LocalMember[],
  start: Readonly<Start>,
  timeoutMs: number,
  closing: AbortSignal,
): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  const waiting = new Set(members);
  while (!closing.aborted) {
    for (const member of waiting) if (await isReady(member)) waiting.delete(member);
    if (waiting.size === 0) return true;
    if (start.refused !== undefined) {
      const text = `member ${start.refused} could not start`;
      throw new Failure(text, 'see above what it says');
    }
    if (performance.now() > deadline) {
      const names = [...waiting].map(({ name }) => name).join(', ');
      const text = `not ready after ${timeoutMs / 1000} s: ${names}`;
      const hint =
        'if the machine is busy, try again; "rollcall dev --log-level info" shows what they do';
      throw new Failure(text, hint);
    }
    await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
  }
  return false;
}

async function isReady({ httpAddress }: LocalMember): Promise<boolean> {
  try {
    const signal = AbortSignal.timeout(1_000);
    const response = await fetchDirectly(`http://${httpAddress}/readyz`, { signal });
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}

interface LocalRunOptions extends Omit<LocalClusterOptions, 'dataDir' | 'guestPorts'> {
  readonly data: string | undefined;
  /** Left out: none are let in. */
  readonly guests?: AskedGuests;
  readonly onLog: (line: string) => void;
}

/**
 * A local cluster from its start to the last trace of it. Data goes to a temporary folder that is removed, unless a
 * folder was named: that one is never removed.
 */
export interface LocalRun {
  readonly cluster: LocalCluster;
  readonly readyInMs: number;
  /** Why doors for guests stay closed, a line each. */
  readonly closed: readonly string[];
  /** Aborts when the run is to end. */
  readonly signal: AbortSignal;
}

export const dataNote = (data: string | undefined): string =>
  data === undefined ? 'Data in a temporary folder, removed on exit' : `Data in ${resolve(data)}`;

/** Runs `use` beside a cluster that is ready. Resolves when nothing is left of it. */
export async function withLocalCluster(
  options: LocalRunOptions,
  stop: AbortSignal,
  use: (run: LocalRun) => Promise<void>,
): Promise<void> {
  const { members, basePort, guests } = options;
  await checkPortsFree(members, basePort);
  const { ports: guestPorts, closed } =
    guests === undefined ? { ports: {}, closed: [] } : await planGuests(options, guests);
  const dataDir = options.data === undefined ? temporaryFolder() : await openDataDir(options.data);
  const start = performance.now();
  const cluster = startLocalCluster({ ...options, guestPorts, dataDir });
  const file = await writeEndpointFile(process.cwd(), cluster.endpoints);
  try {
    if (file.problem !== undefined) options.onLog(file.problem);
    const isReady = await Promise.race([cluster.ready(), aborted(stop)]);
    const readyInMs = performance.now() - start;
    if (isReady) await use({ cluster, readyInMs, closed, signal: stop });
  } finally {
    file.remove();
    await cluster.close();
    if (options.data === undefined) rmSync(dataDir, { recursive: true, force: true });
  }
}

function temporaryFolder(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'rollcall-'));
  } catch (error) {
    const text = `no temporary folder can be made: ${(error as Error).message}`;
    throw new Failure(text, 'name a folder with --data-dir, or another place with TMPDIR');
  }
}

/** Aborts on Ctrl-C, on whatever else would end us and leave folders behind, or after `forMs`. */
export function stopSignal(forMs: number | undefined): AbortController {
  const controller = new AbortController();
  onSignals(endingSignals(), () => controller.abort());
  if (forMs !== undefined) setTimeout(() => controller.abort(), forMs).unref();
  return controller;
}

export function readyLine({ cluster, readyInMs }: LocalRun): string {
  return ['ready', cluster.endpoints, `in ${(readyInMs / 1000).toFixed(1)} s`].join('  ');
}

/** Where programs find it that know nothing of Rollcall, and where they do not. */
export function guestLines({ cluster, closed }: LocalRun): string[] {
  const open = Object.entries(cluster.guestEndpoints);
  return [...open.map(([door, places]) => `${door}  ${places}`), ...closed];
}

/** Where a browser sees the cluster. */
export function pageLine({ cluster }: LocalRun): string {
  return `page   http://${cluster.members[0]!.httpAddress}/ui/`;
}

interface EndpointFile {
  /** Why there is none, and what to do instead. */
  readonly problem?: string;
  remove(): void;
}

/**
 * `.rollcall/endpoint`: how programs started in this folder find the local cluster without being told. The one who wrote
 * it removes it; one that another cluster has written since stays, and so does that of a cluster that answers.
 */
export async function writeEndpointFile(folder: string, endpoints: string): Promise<EndpointFile> {
  const directory = join(folder, '.rollcall');
  const file = join(directory, 'endpoint');
  const text = `${endpoints}\n`;
  try {
    if (await namesAnother(file, endpoints)) {
      const problem = `${file} leads to another cluster, which runs: programs reach this one with ROLLCALL_ENDPOINTS=${endpoints}`;
      return { problem, remove: () => {} };
    }
    // Whatever the umask: a file that others may write to is not believed.
    if (!existsSync(directory)) mkdirSync(directory, { mode: 0o755 });
    writeFileSync(file, text);
    chmodSync(file, 0o644);
  } catch (error) {
    const problem = `${file} cannot be written: ${(error as Error).message}`;
    const hint = `start programs with ROLLCALL_ENDPOINTS=${endpoints}, or they do not find this cluster`;
    return { problem: `${problem}\n${hint}`, remove: () => {} };
  }
  return { remove: () => removeIfOurs({ directory, file, text }) };
}

/** Whether a member of another cluster answers at a place that the file names. At our own ports our members answer. */
async function namesAnother(file: string, endpoints: string): Promise<boolean> {
  const named = existsSync(file) ? readFileSync(file, 'utf8').split(',') : [];
  const places = named.map(parseEndpoint).filter((place) => place !== undefined);
  const others = places.filter((place) => !endpoints.split(',').includes(place));
  return (await Promise.all(others.map(findListener))).includes(undefined);
}

function removeIfOurs({ directory, file, text }: Record<'directory' | 'file' | 'text', string>) {
  try {
    if (readFileSync(file, 'utf8') !== text) return;
    rmSync(file);
    rmdirSync(directory);
  } catch {
    // Already gone, or the folder holds something else: neither is ours to mend.
  }
}

/** The others follow it in the order of the list. */
export const BASE_PORT = DOORS[0]!.port;
const HOST = '127.0.0.1';
/** Between one member's ports and the next one's. */
const MEMBER_STEP = 10;
/** Between one base and the next that is proposed. */
const BASE_STEP = 100;

/** Those below are for the administrator of the machine. */
const GUEST_PORT_MIN = 1_024;

/** By the name of a door. */
type Ports = Readonly<Record<string, number>>;

interface MemberPlan {
  readonly name: string;
  readonly ports: Ports;
}

/** `guestPorts`: of the first member, for each door that opens to guests. They look for the others at the next ones. */
export function planMembers(count: number, basePort: number, guestPorts: Ports = {}): MemberPlan[] {
  const always = DOORS.filter(({ guests }) => guests === undefined);
  return Array.from({ length: count }, (_, i) => {
    const base = basePort + i * MEMBER_STEP - BASE_PORT;
    const ports = [
      ...always.map(({ name, port }) => [name, base + port] as const),
      ...Object.entries(guestPorts).map(([name, first]) => [name, first + i] as const),
    ];
    return { name: `r${i + 1}`, ports: Object.fromEntries(ports) };
  });
}

/** Throws with a base that is free when a port of this one is not. */
export async function checkPortsFree(count: number, basePort: number): Promise<void> {
  const taken = await firstTaken(count, basePort);
  if (taken === undefined) return;
  const free = await nextFreeBase(count, basePort + BASE_STEP);
  const hint =
    free === undefined
      ? 'stop the process that uses it'
      : `stop the process that uses it, or: --base-port ${free}`;
  throw new UsageError(`port ${taken} is in use`, hint);
}

/** What was said of the doors for guests, by name: the port of the first member, or only that it is to open. */
export type AskedGuests = Readonly<Record<string, number | true | undefined>>;

/**
 * Each door for guests opens where its port is free, as far from its usual one as the others are from theirs. Throws, with ports
 * that are free, when one was asked for and cannot open.
 */
export async function planGuests(
  { members, basePort }: { readonly members: number; readonly basePort: number },
  asked: AskedGuests,
) {
  /** Of the first member, for each door that opens. */
  const ports: Record<string, number> = {};
  /** Of the others, why they stay closed and what to do, a line each. */
  const closed: string[] = [];
  // Still free, but no member could start with two doors at one port.
  const given = new Set(
    planMembers(members, basePort).flatMap((plan) => Object.values(plan.ports)),
  );
  const canOpen = async (port: number) => !given.has(port) && (await isFreeForGuests(port));
  const isAsked = ({ name }: Door) => asked[name] !== undefined;
  const askedFirst = [...GUEST_DOORS].sort((a, b) => Number(isAsked(b)) - Number(isAsked(a)));
  for (const { name, port, guests } of askedFirst) {
    const wanted = asked[name];
    const first = typeof wanted === 'number' ? wanted : port + basePort - BASE_PORT;
    const taken = await firstNotFree(portsFrom(first, members), canOpen);
    if (taken === undefined) {
      ports[name] = first;
      for (const each of portsFrom(first, members)) given.add(each);
      continue;
    }
    const inUse = given.has(taken) ? 'has another use in this cluster' : 'is in use';
    const why = isPort(taken) ? inUse : 'does not exist';
    const other = `--${name}-port ${await freeGuestPort(first, members, canOpen)}`;
    if (wanted !== undefined)
      throw new UsageError(
        `port ${taken}, for ${guests}, ${why}`,
        given.has(taken) ? `use ${other}` : `stop the process that uses it, or: ${other}`,
      );
    closed.push(`closed to ${guests}: port ${taken} ${why}; another one: ${other}`);
  }
  return { ports, closed };
}

async function freeGuestPort(
  from: number,
  members: number,
  canOpen: (port: number) => Promise<boolean>,
): Promise<number> {
  // Above the one that was wanted; near the end of all ports, from the first again.
  for (const start of [Math.max(from, GUEST_PORT_MIN) + BASE_STEP, GUEST_PORT_MIN])
    for (let free = start; free + members <= PORT_MAX; free += BASE_STEP)
      if ((await firstNotFree(portsFrom(free, members), canOpen)) === undefined) return free;
  throw new UsageError('no port is free', 'end programs that listen on this machine');
}

const portsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => first + i);

async function nextFreeBase(count: number, from: number): Promise<number | undefined> {
  for (let base = from; base + count * MEMBER_STEP <= PORT_MAX; base += BASE_STEP) {
    if ((await firstTaken(count, base)) === undefined) return base;
  }
  return undefined;
}

async function firstTaken(count: number, basePort: number): Promise<number | undefined> {
  return firstNotFree(planMembers(count, basePort).flatMap(({ ports }) => Object.values(ports)));
}

async function firstNotFree(
  ports: readonly number[],
  judge: (port: number) => Promise<boolean> = isFree,
): Promise<number | undefined> {
  const free = await Promise.all(ports.map(judge));
  return ports.find((_, i) => !free[i]);
}

/** Some of them send packets. */
async function isFreeForGuests(port: number): Promise<boolean> {
  if (!(await isFree(port))) return false;
  return new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.once('error', () => resolve(false));
    socket.bind({ address: HOST, port }, () => socket.close(() => resolve(true)));
  });
}

async function isFree(port: number): Promise<boolean> {
  if (!isPort(port)) return false;
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ host: HOST, port }, () => server.close(() => resolve(true)));
  });
}

const RESTART_BACKOFF = { baseMs: 250, maxMs: 5_000 };
/** A child that ran this long has recovered: its next failure starts from the shortest delay. */
const STABLE_MS = 10_000;
/** A child that ignores its signal is killed. */
const STOP_MS_MAX = 8_000;

export interface SupervisedOptions {
  readonly name: string;
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** Adds a channel for messages. */
  readonly withIpc?: boolean;
  readonly onLine?: (line: string) => void;
  /** Of its stderr. What it says while it ends on our word is of no interest. */
  readonly onErrorLine?: (line: string) => void;
  readonly onMessage?: (message: unknown) => void;
  readonly onExit?: (how: string, restartInMs: number | undefined, exitCode: number | null) => void;
  /** Told instead of a fixed backoff: after how long to start again; undefined: never. */
  readonly restartAfterMs?: () => number | undefined;
}

/**
 * One child process that is kept running: started again, ever later, when it dies of itself, and never once it was told to stop. It cannot
 * outlive us: its standard input is a pipe that we hold, and it ends when that closes.
 */
export class Supervised {
  readonly #options: SupervisedOptions;
  #child: ChildProcess | undefined;
  #failures = 0;
  #startedAt = 0;
  #timer: NodeJS.Timeout | undefined;
  #stopping = false;
  #ended: Promise<void> = Promise.resolve();

  constructor(options: SupervisedOptions) {
    this.#options = options;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  start(): void {
    if (this.#child !== undefined || this.#stopping) return;
    this.#startedAt = performance.now();
    const child = spawn(process.execPath, [...this.#options.args], this.#spawnOptions());
    this.#child = child;
    this.#ended = new Promise((resolve) => {
      child.once('error', (error) =>
        this.#gone(child, { how: error.message, code: null }, resolve),
      );
      // With the last line that it wrote, which says why it ended.
      child.once('close', (code, signal) =>
        this.#gone(child, { how: signal ?? `exit ${code}`, code }, resolve),
      );
    });
    // The pipe breaks with the child, which is no news.
    child.stdin?.on('error', () => {});
    if (this.#options.onMessage) child.on('message', this.#options.onMessage);
    eachLine(child.stdout, (line) => this.#options.onLine?.(line));
    eachLine(child.stderr, (line) => {
      if (!this.#stopping) this.#options.onErrorLine?.(line);
    });
  }

  kill(signal: NodeJS.Signals): boolean {
    return this.#child?.kill(signal) ?? false;
  }

  /** Resolves when it is gone for good. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.#stopping = true;
    clearTimeout(this.#timer);
    if (this.#child === undefined) return;
    this.#child.kill(signal);
    const hard = setTimeout(() => this.#child?.kill('SIGKILL'), STOP_MS_MAX);
    await this.#ended;
    clearTimeout(hard);
  }

  #spawnOptions(): SpawnOptions {
    return {
      env: { ...MEMBER_ENVIRONMENT, ...process.env, ...this.#options.env },
      stdio: ['pipe', 'pipe', 'pipe', ...(this.#options.withIpc ? (['ipc'] as const) : [])],
      // A group of its own: Ctrl-C at the terminal is ours to pass on, in order.
      detached: true,
    };
  }

  #gone(
    child: ChildProcess,
    { how, code }: { how: string; code: number | null },
    resolve: () => void,
  ): void {
    if (this.#child !== child) return;
    this.#child = undefined;
    resolve();
    const delayMs = this.#stopping ? undefined : this.#nextDelay();
    this.#options.onExit?.(how, delayMs, code);
    if (delayMs !== undefined) this.#timer = setTimeout(() => this.start(), delayMs);
  }

  #nextDelay(): number | undefined {
    if (this.#options.restartAfterMs) return this.#options.restartAfterMs();
    const wasStable = performance.now() - this.#startedAt > STABLE_MS;
    if (wasStable) this.#failures = 0;
    return exponentialDelayMs(RESTART_BACKOFF, this.#failures++);
  }
}

function eachLine(input: Readable | null, onLine: (line: string) => void): void {
  if (input !== null) createInterface({ input }).on('line', onLine);
}
