/**
 * Real clusters for tests. Each member is a process of the built CLI, on free ports, with its data
 * in a temporary directory. All processes and files are cleaned up when the test ends.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { freePorts } from '../network/ports.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { createPatchedBuild, type SourcePatch } from './patched-build.js';

export const MAIN = fileURLToPath(new URL('../../../dist/command/main.js', import.meta.url));
/** Main module of the unbundled CLI. Use it when preloaded code must access individual modules. */
export const UNBUNDLED_MAIN = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));
const LOG_BYTES_MAX = 64 * 1024;
const POLL_MS = 20;

/**
 * Optional compatibility protocols. An option such as `{ dns: true }` enables one, and each member
 * then exposes its port, for example as `dnsPort`.
 */
const COMPAT_PROTOCOLS = ['zookeeper', 'dns', 'consul', 'eureka', 'xds'] as const;
type CompatProtocol = (typeof COMPAT_PROTOCOLS)[number];
type CompatPorts = { readonly [Port in `${CompatProtocol}Port`]: number };

export interface TestClusterOptions extends Partial<Readonly<Record<CompatProtocol, boolean>>> {
  readonly members?: number;
  /**
   * Number of members that bootstrap the cluster; the others join it when they start. Defaults to
   * all members.
   */
  readonly initialMembers?: number;
  readonly logLevel?: string;
  /** Additional flags for `rollcall serve`. */
  readonly flags?: readonly string[];
  /**
   * Returns the peer address that other members use for a member, so that a test can route peer
   * traffic through a proxy.
   */
  readonly peerAddress?: (name: string, port: number) => string | Promise<string>;
  /**
   * Returns a member's data directory. Defaults to a directory inside the cluster's temporary
   * directory.
   */
  readonly dataDir?: (name: string) => string | undefined;
  /** Default launch options for each member process. `start` can override them. */
  readonly launch?: LaunchOptions;
  /**
   * Registers the cluster's cleanup function, for example with a file-level hook. By default, the
   * cluster closes when the current test ends.
   */
  readonly onEnd?: (close: () => Promise<void>) => void;
}

/** Options for launching a member process. */
export interface LaunchOptions {
  readonly env?: NodeJS.ProcessEnv;
  /** A wrapper command that executes the member, such as a tracer or a resource limiter. */
  readonly prefix?: readonly string[];
  /** Source patches to apply to a copy of the built CLI. */
  readonly changes?: readonly SourcePatch[];
  /** Main module of another build. */
  readonly main?: string;
}

export interface TestMember extends CompatPorts {
  readonly name: string;
  readonly clientAddress: string;
  readonly peerPort: number;
  readonly httpAddress: string;
  readonly dataDir: string;
  readonly pid: number | undefined;
  /** The tail of the member's stderr output. */
  readonly log: string;
}

interface MemberProcess extends TestMember {
  process: ChildProcess | undefined;
  log: string;
  exited: Promise<ExitStatus>;
  args: readonly string[];
}

export interface ExitStatus {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class ProcessCluster {
  readonly dir: string;
  readonly #members: Map<string, MemberProcess>;
  readonly #launch: LaunchOptions;

  private constructor(dir: string, members: Map<string, MemberProcess>, launch: LaunchOptions) {
    this.dir = dir;
    this.#members = members;
    this.#launch = launch;
  }

  /**
   * Starts a cluster and resolves when every member is ready. The cluster closes when the test
   * ends.
   */
  static async start(options: TestClusterOptions = {}): Promise<ProcessCluster> {
    const cluster = await ProcessCluster.create(options);
    await cluster.startAll();
    return cluster;
  }

  /** Creates a cluster without starting its members. */
  static async create(options: TestClusterOptions = {}): Promise<ProcessCluster> {
    if (!existsSync(MAIN)) throw new Error('not built: run `node scripts/setup.mjs`');
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
    const members = await planMembers(dir, options);
    const cluster = new ProcessCluster(dir, members, options.launch ?? {});
    (options.onEnd ?? onTestFinished)(() => cluster.close());
    return cluster;
  }

  get members(): readonly TestMember[] {
    return [...this.#members.values()];
  }

  get endpoints(): string[] {
    return this.members.map(({ clientAddress }) => clientAddress);
  }

  member(name: string): TestMember {
    return this.#find(name);
  }

  async startAll(): Promise<void> {
    for (const name of this.#members.keys()) this.start(name);
    await Promise.all([...this.#members.keys()].map((name) => this.untilReady(name)));
  }

  start(name: string, launch: LaunchOptions = this.#launch): void {
    const { env, prefix = [], changes = [], main = this.#getMainModule(changes) } = launch;
    const member = this.#find(name);
    const command = [...prefix, process.execPath, main, 'serve', ...member.args];
    const child = spawn(command[0]!, command.slice(1), {
      stdio: ['pipe', 'ignore', 'pipe'],
      env: { ...process.env, UV_THREADPOOL_SIZE: '8', ...env },
    });
    member.process = child;
    member.log = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      member.log = (member.log + text).slice(-LOG_BYTES_MAX);
    });
    child.stdin?.on('error', () => {});
    member.exited = new Promise((resolve) => {
      child.once('exit', (code, signal) => {
        if (member.process === child) member.process = undefined;
        resolve({ code, signal });
      });
    });
  }

  #getMainModule(changes: readonly SourcePatch[]): string {
    if (changes.length === 0) return MAIN;
    const key = changes.map(({ file, line, replacement }) => `${file}${line}${replacement}`).join();
    const name = `build-${createHash('sha256').update(key).digest('hex').slice(0, 8)}`;
    return createPatchedBuild(join(this.dir, name), changes);
  }

  /** Deletes the data directory of a stopped member and starts the member again with `--join`. */
  rejoinWithEmptyDisk(name: string, launch?: LaunchOptions): void {
    const member = this.#find(name);
    rmSync(member.dataDir, { recursive: true });
    const others = this.members.filter((other) => other !== member);
    const joinAddresses = others.map(({ peerPort }) => `127.0.0.1:${peerPort}`).join(',');
    const flagIndex = member.args.findIndex((arg) => ['--initial-members', '--join'].includes(arg));
    member.args = member.args.with(flagIndex, '--join').with(flagIndex + 1, joinAddresses);
    this.start(name, launch);
  }

  /**
   * Waits until the member's /readyz succeeds, which means that it serves requests and has a leader
   * with a quorum.
   */
  async untilReady(name: string, timeoutMs = WAIT_TIMEOUT_MS): Promise<void> {
    const member = this.#find(name);
    const deadline = performance.now() + timeoutMs;
    while (!(await isReady(member.httpAddress))) {
      const hasExited = member.process === undefined;
      if (hasExited || performance.now() > deadline) {
        throw new Error(`${name} ${hasExited ? 'exited' : 'is not ready'}:\n${member.log}`);
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** Waits until a ready member reports that it is the leader, and returns its name. */
  async untilLeader(timeoutMs = WAIT_TIMEOUT_MS): Promise<string> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const leaders = await Promise.all(this.members.map(isLeader));
      const name = this.members.find((_, i) => leaders[i])?.name;
      if (name !== undefined) return name;
      if (performance.now() > deadline) throw new Error(`no leader after ${timeoutMs} ms`);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /**
   * Sends a signal to the member's process. SIGKILL simulates a crash, SIGSTOP pauses the member,
   * and SIGCONT resumes it.
   */
  signal(name: string, signal: NodeJS.Signals): void {
    this.#find(name).process?.kill(signal);
  }

  async kill(name: string): Promise<ExitStatus> {
    this.signal(name, 'SIGKILL');
    return this.exited(name);
  }

  async stop(name: string): Promise<ExitStatus> {
    this.signal(name, 'SIGTERM');
    return this.exited(name);
  }

  async restart(name: string): Promise<void> {
    await this.kill(name);
    this.start(name);
    await this.untilReady(name);
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#members.keys()].map((name) => this.kill(name)));
  }

  /**
   * Bootstraps a new cluster at the same addresses, with empty data directories. Call it after
   * `killAll`.
   */
  async bootstrapNewCluster(): Promise<void> {
    for (const { dataDir } of this.members) rmSync(dataDir, { recursive: true });
    await this.startAll();
  }

  exited(name: string): Promise<ExitStatus> {
    return this.#find(name).exited;
  }

  /** Kills all member processes and removes the cluster's temporary directory. */
  async close(): Promise<void> {
    for (const member of this.#members.values()) member.process?.kill('SIGKILL');
    await Promise.all([...this.#members.values()].map(({ exited }) => exited));
    rmSync(this.dir, { recursive: true, force: true });
  }

  #find(name: string): MemberProcess {
    const member = this.#members.get(name);
    if (member === undefined) throw new Error(`no member ${name}`);
    return member;
  }
}

/**
 * Number of ports that each member needs: client, peer, HTTP, and one per compatibility protocol.
 */
const PORTS_PER_MEMBER = 3 + COMPAT_PROTOCOLS.length;

async function planMembers(
  dir: string,
  options: TestClusterOptions,
): Promise<Map<string, MemberProcess>> {
  const { members = 3, logLevel = 'warn', flags = [], peerAddress, dataDir } = options;
  const { initialMembers: initialMemberCount = members } = options;
  const ports = await freePorts(members * PORTS_PER_MEMBER);
  const names = Array.from({ length: members }, (_, i) => `r${i + 1}`);
  const address = peerAddress ?? ((_: string, port: number) => `127.0.0.1:${port}`);
  const formatInitialMember = async (name: string, i: number): Promise<string> =>
    `${name}=${await address(name, ports[i * PORTS_PER_MEMBER + 1]!)}`;
  const initialMemberList = (
    await Promise.all(names.slice(0, initialMemberCount).map(formatInitialMember))
  ).join(',');
  const joinAddresses = initialMemberList.replaceAll(/[^=,]+=/g, '');
  const planMember = (name: string, i: number): MemberProcess => {
    const memberPorts = ports.slice(i * PORTS_PER_MEMBER, (i + 1) * PORTS_PER_MEMBER);
    const [client, peer, http, ...compatPortNumbers] = memberPorts as [
      number,
      number,
      number,
      ...number[],
    ];
    const protocolFlags = COMPAT_PROTOCOLS.flatMap((protocol, index) =>
      options[protocol]
        ? [`--${protocol}`, `--${protocol}-port`, String(compatPortNumbers[index])]
        : [],
    );
    const compatPortEntries = COMPAT_PROTOCOLS.map((protocol, index) => [
      `${protocol}Port`,
      compatPortNumbers[index],
    ]);
    const memberFlags = {
      '--name': name,
      '--data-dir': dataDir?.(name) ?? join(dir, name),
      ...(i < initialMemberCount
        ? { '--initial-members': initialMemberList }
        : { '--join': joinAddresses }),
      '--client-port': String(client),
      '--peer-port': String(peer),
      '--http-port': String(http),
      '--log-level': logLevel,
    };
    return {
      name,
      clientAddress: `127.0.0.1:${client}`,
      peerPort: peer,
      httpAddress: `127.0.0.1:${http}`,
      ...(Object.fromEntries(compatPortEntries) as CompatPorts),
      dataDir: memberFlags['--data-dir'],
      log: '',
      process: undefined,
      exited: Promise.resolve({ code: 0, signal: null }),
      args: [
        ...Object.entries(memberFlags).flat(),
        '--exit-with-parent',
        ...protocolFlags,
        ...flags,
      ],
      get pid() {
        return this.process?.pid;
      },
    };
  };
  return new Map(names.map((name, i) => [name, planMember(name, i)]));
}

async function isReady(httpAddress: string): Promise<boolean> {
  return (await getText(httpAddress, '/readyz')) !== undefined;
}

async function isLeader({ httpAddress }: TestMember): Promise<boolean> {
  const text = await getText(httpAddress, '/metrics');
  const hasQuorum = await isReady(httpAddress);
  return hasQuorum && (text ?? '').includes('\nrollcall_raft_is_leader 1\n');
}

/**
 * Sends a GET request on a connection that is not reused. The checkers can block this process for
 * longer than a member keeps an idle connection, and the next request on it would fail.
 */
export function fetchOnce(url: string, timeoutMs: number): Promise<Response> {
  return fetch(url, { headers: { connection: 'close' }, signal: AbortSignal.timeout(timeoutMs) });
}

/** Returns the response body, or undefined if the request fails or the status is not 2xx. */
async function getText(httpAddress: string, path: string): Promise<string | undefined> {
  try {
    const response = await fetchOnce(`http://${httpAddress}${path}`, 1_000);
    const text = await response.text();
    return response.ok ? text : undefined;
  } catch {
    return undefined;
  }
}
