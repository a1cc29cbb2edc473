/** A workstation and hosts with a real systemd, on which tests run the code blocks of a guide. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { buildSingleExecutable } from '../../../scripts/release/one-file.mjs';
import { SystemdHost } from '../clusters/systemd-host.js';
import { until } from '../fault-injection/drill.js';
import { Hosts } from '../network/hosts.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { killProcessGroup } from './shell.js';

const CLUSTER_DIR = fileURLToPath(new URL('../../../cluster', import.meta.url));
const WAIT_MS = 180_000;

/** Stands in for `scp [-r] FILE... root@ADDRESS:PATH`. ~/hosts/ADDRESS links to root's home. */
const SCP = `#!/bin/bash
target=\${!#}
address=\${target%%:*}
path=\${target#*:}
[[ $path != /* ]] || path=..$path
exec cp "\${@:1:$#-1}" ~/hosts/"\${address#root@}/$path"
`;

/** Stands in for `ssh root@ADDRESS COMMAND`. ~/hosts/ADDRESS.enter has the host's prefix. */
const SSH = `#!/bin/bash
exec $(cat ~/hosts/"\${1#root@}.enter") bash --norc -ec "\${*:2}"
`;

/** A script that keeps running, as in a second terminal. */
export interface Job {
  /** Waits until the script has printed `text`, and returns all its output. Rejects if it fails. */
  untilOutput(text: string): Promise<string>;
  /** Kills the script and its background commands. */
  stop(): Promise<void>;
}

export class Site {
  readonly #home = temporaryDirectory();
  readonly hosts = new Hosts();
  readonly #enterByMachine = new Map<string, readonly string[]>();

  /** `units` are the installed units that the hosts can start. */
  async boot(addresses: Readonly<Record<string, string>>, units: readonly string[]): Promise<void> {
    onTestFinished(() => this.hosts.close());
    await this.#createWorkstation();
    for (const [name, address] of Object.entries(addresses)) {
      this.hosts.add(name, `${address}/24`);
      this.hosts.ip(name, 'route', 'add', 'default', 'dev', 'eth0');
      const host = await SystemdHost.boot(this.hosts, name, units);
      this.#enterByMachine.set(name, host.enter);
      for (const alias of [name, address]) {
        symlinkSync(host.home, join(this.#home, 'hosts', alias));
        writeFileSync(join(this.#home, 'hosts', `${alias}.enter`), host.enter.join(' '));
      }
    }
  }

  async #createWorkstation(): Promise<void> {
    const home = this.#home;
    for (const name of ['bin', 'hosts', 'clone/release'])
      mkdirSync(join(home, name), { recursive: true });
    writeFileSync(join(home, 'bin', 'scp'), SCP, { mode: 0o755 });
    writeFileSync(join(home, 'bin', 'ssh'), SSH, { mode: 0o755 });
    cpSync(CLUSTER_DIR, join(home, 'clone', 'cluster'), { recursive: true });
    await buildSingleExecutable(join(home, 'clone', 'release'), '0.0.0');
    // Each script continues in the directory and with the variables that the previous one left.
    const saveState = `trap '{ export -p; echo "cd $PWD"; } > ~/state.$$; mv ~/state.$$ ~/state' EXIT`;
    writeFileSync(join(home, 'state'), 'cd ~/clone\n');
    writeFileSync(join(home, 'profile'), `unset BASH_ENV\n. ~/state\n${saveState}\n`);
    symlinkSync(process.execPath, join(home, 'bin', 'node'));
    this.hosts.add('workstation', '10.0.0.100/24');
    const namespace = this.hosts.getNamespaceName('workstation');
    onTestFinished(() => {
      spawnSync('sh', ['-c', `ip netns pids ${namespace} | xargs -r kill -KILL`]);
    });
    const network = ['ip', 'netns', 'exec', namespace];
    const env = [`HOME=${home}`, `PATH=${home}/bin:/usr/bin:/bin`, `BASH_ENV=${home}/profile`];
    this.#enterByMachine.set('workstation', [...network, 'env', '-i', ...env]);
  }

  #buildCommand(machine: string, script: string): string[] {
    // The shell ignores -e for a command before `&&`.
    const bash = ['bash', '--norc', '-ec', script.replaceAll(' && ', '; ')];
    return [...this.#enterByMachine.get(machine)!, ...bash];
  }

  /** Starts a script, which runs until the test ends. Later scripts do not get its variables. */
  start(machine: string, script: string): Job {
    const [program, ...args] = this.#buildCommand(machine, `trap - EXIT; exec 2>&1\n${script}`);
    const child = spawn(program!, args, { detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
    });
    const closed = once(child, 'close');
    const stop = async () => {
      if (!child.stdout.closed) killProcessGroup(child.pid!);
      // A server that `rollcall register` started has its own process group, and shares the pipe.
      child.stdout.destroy();
      await closed;
    };
    onTestFinished(stop);
    const untilOutput = async (text: string) => {
      const isSettled = () => output.includes(text) || child.stdout.closed || !!child.exitCode;
      // The error below also covers a timeout, and includes the output.
      await until(isSettled, text, WAIT_MS).catch(() => {});
      if (output.includes(text)) return output;
      throw new Error(`did not print "${text}" on ${machine}:\n${script}\n${output}`);
    };
    return { untilOutput, stop };
  }

  /** Runs a script and returns its output. Rejects if any command in it fails. */
  run(machine: string, script: string): Promise<string> {
    const [program, ...args] = this.#buildCommand(machine, script);
    return new Promise((resolve, reject) => {
      execFile(program!, args, { timeout: WAIT_MS }, (error, out, err) => {
        if (error === null) resolve(out);
        else reject(new Error(`failed on ${machine}:\n${script}\n${out}${err}`));
      });
    });
  }

  /** Runs a command that must fail, and returns its output and its errors. */
  runFailing(machine: string, command: string): Promise<string> {
    return this.run(machine, `if ${command} 2>&1; then false; fi`);
  }

  /** Like `run`, but an error includes the journal of the host, or of host1 for the workstation. */
  runWithJournal(machine: string, script: string): Promise<string> {
    return this.run(machine, script).catch(async (error: Error) => {
      const host = machine === 'workstation' ? 'host1' : machine;
      throw new Error(`${error.message}\n${await this.run(host, 'journalctl --lines 40')}`);
    });
  }

  async untilOutput(machine: string, script: string, text: string): Promise<void> {
    const hasText = async () => {
      const output = await this.run(machine, `${script} || true; sleep 0.5`);
      return output.includes(text);
    };
    await until(hasText, `\`${script}\` prints "${text}" on ${machine}`, WAIT_MS);
  }
}
