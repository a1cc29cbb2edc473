/**
 * Simulates several machines with Linux network namespaces, each with its own addresses and all
 * connected to one bridge. Requires permission to create network namespaces.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { limitCpu } from '../fault-injection/cgroup.mjs';
import type { ProcessResult } from '../system/processes.js';

const UNUSED_MAC = '02:00:00:00:00:01';
/**
 * Reads the names of namespaces until its input ends, then kills their processes and deletes them.
 * The input also ends when the test process is killed, which runs no hooks.
 */
const CLEANUP_SCRIPT = `for name in $(cat); do
  kill -KILL $(ip netns pids "$name")
  ip netns del "$name" || status=1
done; exit $status`;

/**
 * Returns the reason why network namespaces cannot be used on this machine, or undefined if they
 * can.
 */
export function describeMissingNamespaceSupport(): string | undefined {
  const name = `rc-try-${process.pid}`;
  try {
    ip('netns', 'add', name);
    ip('netns', 'del', name);
    return undefined;
  } catch {
    return 'requires iproute2 and permission to create network namespaces';
  }
}

export class Hosts {
  readonly #prefix: string;
  /** Detached, so that a signal to the process group of the test does not end it. */
  readonly #cleanup = spawn('sh', ['-c', CLEANUP_SCRIPT], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  readonly #cleanupExit = once(this.#cleanup, 'exit');
  readonly #children: ChildProcess[] = [];
  readonly #cpuShareByHost = new Map<string, number>();
  readonly #cpuLimits: ReturnType<typeof limitCpu>[] = [];

  constructor(prefix = `rc${process.pid}`) {
    this.#prefix = prefix;
    this.#addNamespace('hub');
    this.ip('hub', 'link', 'add', 'br0', 'type', 'bridge');
    this.ip('hub', 'link', 'set', 'br0', 'up');
  }

  /** Adds a simulated machine. Addresses include their prefix length, as in 10.0.0.1/24. */
  add(name: string, ...addresses: readonly string[]): void {
    this.#addNamespace(name);
    const peer = ['peer', 'name', 'eth0', 'netns', this.getNamespaceName(name)];
    this.ip('hub', 'link', 'add', name, 'type', 'veth', ...peer);
    this.ip('hub', 'link', 'set', name, 'master', 'br0', 'up');
    this.ip(name, 'link', 'set', 'lo', 'up');
    this.ip(name, 'link', 'set', 'eth0', 'up');
    for (const address of addresses) this.addAddress(name, address);
  }

  addAddress(name: string, address: string): void {
    // `nodad` skips IPv6 duplicate address detection, so that the address is usable immediately.
    const skipDadFlag = address.includes(':') ? ['nodad'] : [];
    this.ip(name, 'address', 'add', address, 'dev', 'eth0', ...skipDadFlag);
  }

  removeAddress(name: string, address: string): void {
    this.ip(name, 'address', 'del', address, 'dev', 'eth0');
  }

  /** Runs the `ip` command on a simulated machine. */
  ip(name: string, ...args: readonly string[]): void {
    ip('-n', this.getNamespaceName(name), ...args);
  }

  /** Starts a Node.js program on a simulated machine. */
  run(name: string, ...args: readonly string[]): Program {
    return this.exec(name, process.execPath, ...args);
  }

  /** Starts any program on a simulated machine. */
  exec(name: string, ...command: readonly string[]): Program {
    return new Program(this.#start(name, command));
  }

  /** Runs a Node.js program on a simulated machine, and returns its exit code and output. */
  async runToCompletion(name: string, ...args: readonly string[]): Promise<ProcessResult> {
    const child = this.#start(name, [process.execPath, ...args]);
    const [out, err, [code]] = await Promise.all([
      text(child.stdout!),
      text(child.stderr!),
      once(child, 'exit'),
    ]);
    return { code, out, err };
  }

  /** Makes an address unreachable from a machine until `reconnect` is called. */
  partition(name: string, address: string): void {
    this.ip(name, 'route', 'add', 'unreachable', address);
  }

  reconnect(name: string, address: string): void {
    this.ip(name, 'route', 'del', 'unreachable', address);
  }

  /** Drops the packets from a host to an address until `stopDropping`. The sender gets no error. */
  drop(name: string, address: string): void {
    this.ip(name, 'neighbour', 'replace', address, 'lladdr', UNUSED_MAC, 'dev', 'eth0');
  }

  stopDropping(name: string, address: string): void {
    this.ip(name, 'neighbour', 'del', address, 'dev', 'eth0');
  }

  /**
   * Resets a machine's connections to an address without notifying the other side. Returns how many
   * there were.
   */
  resetSilently(name: string, address: string): number {
    this.drop(name, address);
    const kill = ['ss', '--kill', '--tcp', '--numeric', '--no-header', 'dst', address];
    const out = execFileSync('ip', ['netns', 'exec', this.getNamespaceName(name), ...kill]);
    this.stopDropping(name, address);
    return out.toString().split('\n').filter(Boolean).length;
  }

  /** Limits every program started on this machine from now on to the given fraction of one CPU. */
  limitHostCpu(name: string, share: number): void {
    this.#cpuShareByHost.set(name, share);
  }

  /** Limits a running program to the given fraction of one CPU. */
  limitProgramCpu({ pid }: Pick<Program, 'pid'>, share: number): void {
    this.#cpuLimits.push(limitCpu(pid, share));
  }

  #start(name: string, args: readonly string[]): ChildProcess {
    const command = ['netns', 'exec', this.getNamespaceName(name), ...args];
    const child = spawn('ip', command, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#children.push(child);
    const share = this.#cpuShareByHost.get(name);
    if (share !== undefined) this.limitProgramCpu({ pid: child.pid! }, share);
    return child;
  }

  async close(): Promise<void> {
    const exits = this.#children.map((child) =>
      child.exitCode !== null || child.signalCode !== null
        ? undefined
        : new Promise((resolve) => child.once('exit', resolve)),
    );
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all(exits);
    this.#cleanup.stdin.end();
    const [code] = await this.#cleanupExit;
    await Promise.all(this.#cpuLimits.map((limit) => limit.remove()));
    if (code !== 0) throw new Error(`cannot delete ${this.#prefix}-*: see \`ip netns list\``);
  }

  #addNamespace(name: string): void {
    ip('netns', 'add', this.getNamespaceName(name));
    this.#cleanup.stdin.write(`${this.getNamespaceName(name)}\n`);
  }

  /** Returns the name of a simulated machine's network namespace. */
  getNamespaceName(name: string): string {
    return `${this.#prefix}-${name}`;
  }
}

/**
 * A child process that prints one JSON object per line. The parsed objects are collected in
 * `messages`.
 */
export class Program {
  readonly messages: Readonly<Record<string, unknown>>[] = [];
  readonly #child: ChildProcess;
  readonly ended: Promise<unknown>;
  errors = '';

  constructor(child: ChildProcess) {
    this.#child = child;
    this.ended = once(child, 'exit');
    const lines = createInterface({ input: child.stdout! });
    lines.on('line', (line) => {
      if (line.startsWith('{')) this.messages.push(JSON.parse(line));
    });
    child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.errors = (this.errors + text).slice(-4096);
    });
  }

  /**
   * The program's PID. `ip netns exec` replaces itself with the program, so the PID stays the same.
   */
  get pid(): number {
    return this.#child.pid!;
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }
}

function ip(...args: readonly string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] });
}
