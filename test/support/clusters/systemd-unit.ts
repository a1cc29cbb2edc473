/**
 * Runs the systemd unit in cluster/systemd as plain processes, with the command line and
 * environment that systemd would use. Loopback addresses stand in for separate machines.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findFreeLoopbackNetwork } from '../network/loopback.js';
import { Process } from '../system/processes.js';

const SYSTEMD_DIR = fileURLToPath(new URL('../../../cluster/systemd/', import.meta.url));
/** Network prefix of the machine addresses in member.env. */
const NETWORK_PREFIX = '10.0.0.';

export const UNIT_FILE = join(SYSTEMD_DIR, 'rollcall.service');

/** Returns the value of a setting that appears once in the unit file. */
export function getUnitSetting(name: string): string {
  const match = new RegExp(`^${name}=(.*)$`, 'm').exec(readFileSync(UNIT_FILE, 'utf8'));
  if (match === null) throw new Error(`the unit file has no ${name} setting`);
  return match[1]!;
}

export class SimulatedMachines {
  readonly #rootDir = mkdtempSync(join(tmpdir(), 'rollcall-units-'));
  readonly #network: string;
  readonly #processes: Process[] = [];

  private constructor(network: string) {
    this.#network = network;
  }

  static async create(): Promise<SimulatedMachines> {
    const addressOf = await findFreeLoopbackNetwork();
    return new SimulatedMachines(addressOf(0).slice(0, -1));
  }

  /** Copies a file into /etc/rollcall of every simulated machine. */
  install(path: string, name: string): void {
    mkdirSync(this.#resolvePath('/etc/rollcall'), { recursive: true });
    copyFileSync(path, join(this.#resolvePath('/etc/rollcall'), name));
  }

  /** Runs the unit's command on the machine that is member `r<number>`. */
  start(number: number): Process {
    const [program, ...args] = getUnitSetting('ExecStart').split(' ');
    if (program !== 'rollcall')
      throw new Error(`expected ExecStart to run rollcall, got ${program}`);
    mkdirSync(this.dataDir(number), { recursive: true });
    const env = { PATH: process.env.PATH, ...this.#buildEnvironment(number) };
    const memberProcess = new Process(
      args.map((arg) => arg.replace(getUnitSetting('RequiresMountsFor'), this.dataDir(number))),
      env,
    );
    this.#processes.push(memberProcess);
    return memberProcess;
  }

  /** Returns the client endpoint of member `r<number>`. */
  getEndpoint(number: number): string {
    return `${this.#network}${number}:8655`;
  }

  dataDir(number: number): string {
    return this.#resolvePath(`/var/lib/rollcall-${number}`);
  }

  async close(): Promise<void> {
    for (const memberProcess of this.#processes) memberProcess.kill('SIGKILL');
    await Promise.all(this.#processes.map(({ ended }) => ended));
    rmSync(this.#rootDir, { recursive: true, force: true });
  }

  /**
   * Returns a machine's environment: member.env with the lines for r1 adapted to this machine, as
   * an operator would do.
   */
  #buildEnvironment(number: number): Record<string, string> {
    const envFileText = readFileSync(join(SYSTEMD_DIR, 'member.env'), 'utf8')
      .replace('ROLLCALL_NAME=r1', `ROLLCALL_NAME=r${number}`)
      .replace(`ROLLCALL_LISTEN=${NETWORK_PREFIX}1`, `ROLLCALL_LISTEN=${NETWORK_PREFIX}${number}`)
      .replaceAll('/member.', `/r${number}.`)
      .replaceAll('/etc/rollcall', this.#resolvePath('/etc/rollcall'))
      .replaceAll(NETWORK_PREFIX, this.#network);
    const lines = [...getUnitSetting('Environment').split(' '), ...envFileText.split('\n')];
    const pairs = lines.flatMap((line) => [...line.matchAll(/^([A-Z_]+)=(.*)$/g)]);
    return Object.fromEntries(pairs.map(([, name, value]) => [name!, value!]));
  }

  #resolvePath(path: string): string {
    return join(this.#rootDir, path);
  }
}
