/**
 * Far and slow links for real TCP connections. Two simulated machines, `near` and `far`, are joined
 * by one link, which treats both directions alike. Addresses on one machine reach each other
 * directly. VDE delays and drops the packets, because not every kernel has netem.
 */
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../fault-injection/drill.js';
import { hasCommand } from '../system/languages.js';
import { describeMissingNamespaceSupport, Hosts } from './hosts.js';

export interface LinkShape {
  readonly name: string;
  readonly roundTripMs?: number;
  readonly bitsPerSecond?: number;
  /** The share of the packets that are lost at random, in each direction. */
  readonly lossPercent?: number;
}

export const LINKS: readonly LinkShape[] = [
  { name: '150 ms', roundTripMs: 150 },
  { name: '10 Mbit/s', bitsPerSecond: 10e6 },
  { name: '2 % loss', lossPercent: 2 },
  { name: 'all three', roundTripMs: 150, bitsPerSecond: 10e6, lossPercent: 2 },
];

export type Side = 'near' | 'far';

/** The addresses of each machine. They exist only in the test's own network namespaces. */
export const ADDRESSES = {
  near: ['10.77.0.1', '10.77.0.2', '10.77.0.3'],
  far: ['10.77.0.11', '10.77.0.12', '10.77.0.13'],
} as const;

/** Bytes that have crossed the link, with their headers and TCP's retransmissions. */
export interface LinkBytes {
  readonly toFar: number;
  readonly toNear: number;
}

/** The queue before a limited link: Linux's default of 1,000 packets, or 1.2 s at 10 Mbit/s. */
const QUEUE_BYTES = 1_000 * 1_514;
const SIDES = ['near', 'far'] as const;
const DELAY_SCRIPT = join(import.meta.dirname, '../programs/delay-link.sh');

/** Returns the reason why links cannot be shaped on this machine, or undefined if they can. */
export function describeMissingLinkSupport(): string | undefined {
  const missing = ['vde_switch', 'wirefilter', 'curl'].find((tool) => !hasCommand(tool));
  return missing === undefined ? describeMissingNamespaceSupport() : `requires ${missing}`;
}

let networkCount = 0;

export class ShapedNetwork {
  readonly hosts = new Hosts(`rc${process.pid}n${networkCount++}`);
  /** A temporary directory, which `close` removes. */
  readonly directory = mkdtempSync(join(tmpdir(), 'rollcall-link-'));
  readonly link: LinkShape;

  private constructor(link: LinkShape) {
    this.link = link;
  }

  /** Resolves when packets cross the link. `onEnd` registers the cleanup. */
  static async create(
    link: LinkShape,
    onEnd: (close: () => Promise<void>) => void,
  ): Promise<ShapedNetwork> {
    const network = new ShapedNetwork(link);
    onEnd(() => network.#close());
    for (const side of SIDES) network.#addMachine(side);
    await network.#shapeLink();
    return network;
  }

  /** Returns the bytes that have arrived on each machine, in total or after an earlier count. */
  countBytes(since: LinkBytes = { toFar: 0, toNear: 0 }): LinkBytes {
    const count = (side: Side) =>
      Number(this.#execSync(side, 'cat', '/sys/class/net/eth0/statistics/rx_bytes'));
    return { toFar: count('far') - since.toFar, toNear: count('near') - since.toNear };
  }

  /** Runs a command on a machine, and returns its output. Rejects if it fails. */
  async exec(side: Side, ...command: readonly string[]): Promise<string> {
    const args = ['netns', 'exec', this.hosts.getNamespaceName(side), ...command];
    return (await promisify(execFile)('ip', args, { maxBuffer: 2 ** 28 })).stdout;
  }

  #addMachine(side: Side): void {
    this.hosts.add(side, ...ADDRESSES[side].map((address) => `${address}/24`));
    // Reno is the hardest congestion control for a protocol above it. It slows down after a loss
    // as CUBIC does and BBR does not, and it fills a queue in seconds, where CUBIC takes minutes.
    const route = ['10.77.0.0/24', 'dev', 'eth0', 'src', ADDRESSES[side][0]];
    this.hosts.ip(side, 'route', 'replace', ...route, 'congctl', 'reno');
  }

  async #shapeLink(): Promise<void> {
    const { roundTripMs = 0, bitsPerSecond, lossPercent = 0 } = this.link;
    const script = [DELAY_SCRIPT, 'far', `${roundTripMs / 2}`, join(this.directory, 'vde')];
    this.hosts.exec('hub', 'unshare', '--pid', '--kill-child', 'sh', ...script, `${lossPercent}`);
    // A tap device has a carrier once a program has opened it.
    const isOpen = () => this.#execSync('hub', 'ip', 'link').match(/far-[ab]: <.*LOWER_UP/g);
    await until(() => isOpen()?.length === 2, 'the link is up');
    if (bitsPerSecond === undefined) return;
    // The queues come after VDE. Before it, a packet still counts against the socket that sent it,
    // and the kernel would keep the queue short.
    const bucket = [
      'tbf',
      'rate',
      `${bitsPerSecond}bit`,
      'burst',
      '16k',
      'limit',
      `${QUEUE_BYTES}`,
    ];
    for (const side of SIDES) {
      this.#execSync('hub', 'tc', 'qdisc', 'add', 'dev', side, 'root', ...bucket);
    }
  }

  #execSync(host: string, ...command: readonly string[]): string {
    const args = ['netns', 'exec', this.hosts.getNamespaceName(host), ...command];
    return execFileSync('ip', args, { encoding: 'utf8', stdio: 'pipe' });
  }

  async #close(): Promise<void> {
    await this.hosts.close();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
