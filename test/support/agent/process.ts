/** Runs `rollcall agent` as a process on loopback, with its own service files and data directory. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { freePorts } from '../network/ports.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { type Process, Processes, type ProcessResult } from '../system/processes.js';

const LISTENERS = ['proxy', 'consul', 'dns', 'xds', 'http'] as const;

export class AgentProcess {
  readonly cli = new Processes();
  readonly #directory = temporaryDirectory();
  readonly dataDir = join(this.#directory, 'data');
  readonly servicesDir = join(this.#directory, 'services');
  /** The ports of the listeners. They stay the same across restarts. */
  ports!: Record<(typeof LISTENERS)[number], number>;
  process!: Process;

  /** `main` is the command of another build. */
  constructor(endpoints: readonly string[], main?: string) {
    this.cli.main = main;
    this.cli.endpoints = endpoints;
    mkdirSync(this.servicesDir, { mode: 0o700 });
    onTestFinished(() => this.cli.stopAll());
  }

  /** Writes a service file. JSON is valid YAML, so an object serves for both formats. */
  writeFile(name: string, content: string | object): void {
    const text = typeof content === 'string' ? content : JSON.stringify(content);
    writeFileSync(join(this.servicesDir, name), text, { mode: 0o600 });
  }

  /** Starts the agent, and resolves when it is ready. */
  async start(...flags: readonly string[]): Promise<void> {
    if (this.ports === undefined) {
      const [proxy = 0, consul = 0, dns = 0, xds = 0, http = 0] = await freePorts(LISTENERS.length);
      this.ports = { proxy, consul, dns, xds, http };
    }
    const ports = LISTENERS.flatMap((name) => [`--${name}-port`, `${this.ports[name]}`]);
    const directories = ['--services', this.servicesDir, '--data-dir', this.dataDir];
    const identity = ['--name', 'host1', '--address', '127.0.0.1'];
    this.process = this.cli.start('agent', ...identity, ...directories, ...ports, ...flags);
    await this.process.until(({ lines }) => lines.find((line) => line.startsWith('ready')));
  }

  stop(signal: NodeJS.Signals): Promise<ProcessResult> {
    this.process.kill(signal);
    return this.process.ended;
  }

  control(action: 'reload' | 'leave'): Promise<ProcessResult> {
    return this.cli.run('agent', action, '--data-dir', this.dataDir);
  }
}
