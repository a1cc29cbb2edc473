/**
 * Runs shell commands from the documents against one member, with its ports in place of the default
 * ones. On a secured cluster, it first follows "Run the examples on a secured cluster" in
 * docs/operations/access-control.md.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { MAIN, type TestClusterOptions } from '../clusters/processes.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { findShellBlock } from './blocks.js';
import { type DocsMembers, isSecured, startDocsMembers } from './cluster.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CURL_SETUP = findShellBlock('docs/operations/access-control.md', 'rollcall.curlrc');

export class DocsShell {
  readonly cluster: DocsMembers;
  /** The working directory. Its programs can import `rollcall`. */
  readonly dir: string;
  /** The role for which `rollcall.curlrc` was last written. */
  #curlRole: string | undefined;

  private constructor(cluster: DocsMembers, dir: string) {
    this.cluster = cluster;
    this.dir = dir;
  }

  /** Starts a member. It stops when the test ends, as do all background commands. */
  static async start(options: TestClusterOptions = {}): Promise<DocsShell> {
    const dir = temporaryDirectory();
    const cluster = await startDocsMembers(options);
    onTestFinished(() => cluster.close());
    mkdirSync(join(dir, 'node_modules', '.bin'), { recursive: true });
    symlinkSync(ROOT, join(dir, 'node_modules', 'rollcall'));
    const command = `#!/bin/sh\nexec "${process.execPath}" "${MAIN}" "$@"\n`;
    writeFileSync(join(dir, 'node_modules', '.bin', 'rollcall'), command, { mode: 0o755 });
    return new DocsShell(cluster, dir);
  }

  /** Runs a script with `role`, asserts that every command succeeds, and returns its stdout. */
  async run(role: string, script: string): Promise<string> {
    const callsMember = /^curl (?=.*:(8657|8500|8761)\b)/gm;
    if (!isSecured() || script.search(callsMember) < 0) return this.#execute(role, script);
    if (this.#curlRole !== role) await this.#execute(role, CURL_SETUP);
    this.#curlRole = role;
    return this.#execute(role, script.replace(callsMember, 'curl -K rollcall.curlrc '));
  }

  async #execute(role: string, script: string): Promise<string> {
    const env = {
      ...(await this.cluster.createEnv(role)),
      PATH: `${join(this.dir, 'node_modules', '.bin')}:${process.env.PATH}`,
      CURL_HOME: this.dir,
      XDG_CONFIG_HOME: this.dir,
      XDG_STATE_HOME: this.dir,
    };
    // The output goes to files, because background commands would keep a pipe open.
    const redirected = `rm -f .out .err; exec >>.out 2>>.err\n${this.#replacePorts(script)}`;
    const options = { cwd: this.dir, env, detached: true, stdio: 'ignore' } as const;
    const child = spawn('bash', ['-eo', 'pipefail', '-c', redirected], options);
    onTestFinished(() => killProcessGroup(child.pid!));
    const [code] = await once(child, 'exit');
    const [out, err] = ['.out', '.err'].map((name) => readFileSync(join(this.dir, name), 'utf8'));
    expect(code, `${script}\n${out}\n${err}`).toBe(0);
    return out!;
  }

  #replacePorts(script: string): string {
    const { httpAddress, consulPort, dnsPort, eurekaPort } = this.cluster.processes.members[0]!;
    const ports: Readonly<Record<string, number | string>> = {
      8657: httpAddress.split(':')[1]!,
      8500: consulPort,
      8600: dnsPort,
      8761: eurekaPort,
    };
    return script.replace(/\b\d{4}\b/g, (port) => `${ports[port] ?? port}`);
  }
}

/** Kills whatever remains of a detached process group. */
export function killProcessGroup(id: number): void {
  try {
    process.kill(-id, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
