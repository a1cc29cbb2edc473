/**
 * Runs the systemd unit in cluster/systemd as plain processes, with the command line and
 * environment that systemd would use. Loopback addresses stand in for separate machines.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freeNetwork } from './loopback.js';
import { Process } from './processes.js';

const FOLDER = fileURLToPath(new URL('../../cluster/systemd/', import.meta.url));
/** Network prefix of the machine addresses in member.env. */
const NETWORK = '10.0.0.';

export const UNIT = join(FOLDER, 'rollcall.service');

/** Returns the value of a setting that appears once in the unit file. */
export function settingOf(name: string): string {
  const found = new RegExp(`^${name}=(.*)$`, 'm').exec(readFileSync(UNIT, 'utf8'));
  if (found === null) throw new Error(`the unit file has no ${name} setting`);
  return found[1]!;
}

export class Machines {
  readonly #folder = mkdtempSync(join(tmpdir(), 'rollcall-units-'));
  readonly #network: string;
  readonly #started: Process[] = [];

  private constructor(network: string) {
    this.#network = network;
  }

  static async create(): Promise<Machines> {
    const addressOf = await freeNetwork();
    return new Machines(addressOf(0).slice(0, -1));
  }

  /** Copies a file into /etc/rollcall of every simulated machine. */
  install(path: string, name: string): void {
    mkdirSync(this.#place('/etc/rollcall'), { recursive: true });
    copyFileSync(path, join(this.#place('/etc/rollcall'), name));
  }

  /** Runs the unit's command on the machine that is member `r<number>`. */
  start(number: number): Process {
    const [program, ...args] = settingOf('ExecStart').split(' ');
    if (program !== 'rollcall') throw new Error(`expected ExecStart to run rollcall, got ${program}`);
    mkdirSync(this.dataDir(number), { recursive: true });
    const env = { PATH: process.env.PATH, ...this.#environmentOf(number) };
    const started = new Process(
      args.map((arg) => arg.replace(settingOf('RequiresMountsFor'), this.dataDir(number))),
      env,
    );
    this.#started.push(started);
    return started;
  }

  /** Returns the client endpoint of member `r<number>`. */
  endpointOf(number: number): string {
    return `${this.#network}${number}:8655`;
  }

  dataDir(number: number): string {
    return this.#place(`/var/lib/rollcall-${number}`);
  }

  async close(): Promise<void> {
    for (const started of this.#started) started.kill('SIGKILL');
    await Promise.all(this.#started.map(({ ended }) => ended));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /**
   * Returns a machine's environment: member.env with the lines for r1 adapted to this machine, as
   * an operator would do.
   */
  #environmentOf(number: number): Record<string, string> {
    const given = readFileSync(join(FOLDER, 'member.env'), 'utf8')
      .replace('ROLLCALL_NAME=r1', `ROLLCALL_NAME=r${number}`)
      .replace(`ROLLCALL_LISTEN=${NETWORK}1`, `ROLLCALL_LISTEN=${NETWORK}${number}`)
      .replaceAll('/member.', `/r${number}.`)
      .replaceAll('/etc/rollcall', this.#place('/etc/rollcall'))
      .replaceAll(NETWORK, this.#network);
    const lines = [...settingOf('Environment').split(' '), ...given.split('\n')];
    const pairs = lines.flatMap((line) => [...line.matchAll(/^([A-Z_]+)=(.*)$/g)]);
    return Object.fromEntries(pairs.map(([, name, value]) => [name!, value!]));
  }

  #place(path: string): string {
    return join(this.#folder, path);
  }
}
