/** Three members and three hosts with agents, each in its own network namespace. */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { MAIN } from '../clusters/processes.js';
import { describeMissingNamespaceSupport, Hosts, type Program } from '../network/hosts.js';
import { hasCommand } from '../system/languages.js';

export const MEMBERS = ['m1', 'm2', 'm3'];
export const HOSTS = ['h1', 'h2', 'h3'];
export const WAIT_MS = 180_000;
export const addressOf = (name: string) => `10.79.0.${[...MEMBERS, ...HOSTS].indexOf(name) + 1}`;
export const run = promisify(execFile);

export const MEMBER_ADDRESSES = MEMBERS.map((name) => `${addressOf(name)}:8655`).join();
const ENDPOINTS = ['--endpoints', MEMBER_ADDRESSES];
const INITIAL = [
  '--initial-members',
  MEMBERS.map((name) => `${name}=${addressOf(name)}:8656`).join(),
];

export function findMissingTool(): string | undefined {
  return hasCommand('micromamba') ? describeMissingNamespaceSupport() : 'micromamba';
}

export class Site {
  readonly hosts = new Hosts();
  /** PostgreSQL refuses to run as root, and the test runner's directory is private. */
  readonly #directory = mkdtempSync('/tmp/rollcall-site-');
  readonly #programs = new Map<string, Program>();

  constructor() {
    chmodSync(this.#directory, 0o755);
    onTestFinished(async () => {
      await this.hosts.close();
      rmSync(this.#directory, { recursive: true, maxRetries: 5 });
    });
    for (const name of [...MEMBERS, ...HOSTS]) this.hosts.add(name, `${addressOf(name)}/24`);
    for (const host of HOSTS) mkdirSync(this.homePath(host, 'services'), { recursive: true });
  }

  path(...names: string[]): string {
    return join(this.#directory, ...names);
  }

  /** Returns a path in a host's own directory, whose `services` its agent reads. */
  homePath(host: string, ...names: string[]): string {
    return this.path(`home-${host}`, ...names);
  }

  /** Installs packages from conda-forge, whose programs `shell` then finds. */
  async install(...packages: string[]): Promise<void> {
    await run('micromamba', [
      'create',
      '-qy',
      '-p',
      this.path('env'),
      '-c',
      'conda-forge',
      ...packages,
    ]);
  }

  async startAll(): Promise<void> {
    for (const name of [...MEMBERS, ...HOSTS]) this.start(name);
    await expect.poll(() => this.cli('hosts'), { timeout: WAIT_MS }).toMatch(/h1.*h2.*h3/s);
  }

  /** Starts a member or the agent of a host. */
  start(name: string, memberFlags = INITIAL): void {
    const command = MEMBERS.includes(name)
      ? ['serve', '--listen', addressOf(name), '--insecure', '--dns', ...memberFlags]
      : ['agent', ...ENDPOINTS, '--address', addressOf(name), '--allow-local-registration'];
    if (HOSTS.includes(name)) command.push('--services', this.homePath(name, 'services'));
    this.#programs.set(
      name,
      this.hosts.run(name, MAIN, ...command, '--name', name, '--data-dir', this.path(name)),
    );
  }

  async kill(name: string): Promise<void> {
    const program = this.#programs.get(name)!;
    program.kill('SIGKILL');
    await program.ended;
  }

  /** Runs a script in its own PID namespace, so that all its descendants end with it. */
  shell(host: string, script: string): Program {
    const text = `export PATH=${this.path('env/bin')}:$PATH; cd ${this.path()}; ${script}; exit`;
    return this.hosts.exec(
      host,
      'unshare',
      '--pid',
      '--mount-proc',
      '--kill-child',
      'sh',
      '-c',
      text,
    );
  }

  async cli(...args: string[]): Promise<string> {
    const { code, out, err } = await this.hosts.runToCompletion('m1', MAIN, ...args, ...ENDPOINTS);
    if (code !== 0) throw new Error(out + err);
    return out;
  }

  async restore(file: string): Promise<void> {
    for (const name of MEMBERS) await this.kill(name);
    for (const name of MEMBERS) rmSync(this.path(name), { recursive: true });
    await run(process.execPath, [
      MAIN,
      'backup',
      'restore',
      file,
      '--to',
      this.path('m1'),
      '--name',
      'm1',
    ]);
    for (const name of MEMBERS)
      this.start(name, name === 'm1' ? INITIAL : ['--join', `${addressOf('m1')}:8656`]);
  }
}
