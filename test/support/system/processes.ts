/**
 * Runs real `rollcall` processes from the built package for end-to-end tests. A test must call
 * `stopAll` when it finishes, whatever the result, to kill everything that it started.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { constants } from 'node:os';
import { MAIN } from '../clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

export interface ProcessResult {
  /** The exit code, or 128 plus the signal number if a signal killed the process. */
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export interface ProcessOptions {
  readonly cwd?: string;
  /** The main module to run. Default: the command of this build. */
  readonly main?: string | undefined;
  /** Whether to open a pipe to the process's standard input. */
  readonly withInput?: boolean;
}

/** A running `rollcall` process whose output a test can wait for. */
export class Process {
  readonly child: ChildProcess;
  readonly ended: Promise<ProcessResult>;
  #out = '';
  #err = '';
  #listeners = new Set<() => void>();

  constructor(args: readonly string[], env: NodeJS.ProcessEnv, options: ProcessOptions = {}) {
    this.child = spawn(process.execPath, [options.main ?? MAIN, ...args], {
      env,
      cwd: options.cwd,
      stdio: [options.withInput ? 'pipe' : 'ignore', 'pipe', 'pipe'],
    });
    this.child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.#out += text;
      this.#notify();
    });
    this.child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#err += text;
      this.#notify();
    });
    this.ended = new Promise((resolve) => {
      this.child.once('exit', (exitCode, signal) => {
        const code = exitCode ?? 128 + constants.signals[signal!];
        // Do not wait for the pipes to close, because the process's children may keep them open.
        // Node.js can report the exit before it has read the last output, which it does in the next
        // event-loop iteration.
        setImmediate(() => setImmediate(() => resolve({ code, out: this.#out, err: this.#err })));
      });
    });
  }

  get pid(): number {
    return this.child.pid!;
  }

  get lines(): string[] {
    return this.#out.split('\n').slice(0, -1);
  }

  get err(): string {
    return this.#err;
  }

  /**
   * Resolves with the first defined result of `check`, which is called again after each chunk of
   * output.
   */
  until<T>(check: (process: this) => T | undefined, timeoutMs = WAIT_TIMEOUT_MS): Promise<T> {
    return new Promise((resolve, reject) => {
      const finish = (settle: () => void) => {
        this.#listeners.delete(evaluate);
        clearTimeout(timer);
        settle();
      };
      const evaluate = () => {
        const result = check(this);
        if (result !== undefined) finish(() => resolve(result));
      };
      const timer = setTimeout(
        () =>
          finish(() =>
            reject(
              new Error(
                `timed out waiting for the expected output; the process printed:\n${this.#out}\n${this.#err}`,
              ),
            ),
          ),
        timeoutMs,
      );
      this.#listeners.add(evaluate);
      evaluate();
    });
  }

  kill(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}

/** Starts CLI commands against one cluster and tracks them for cleanup. */
export class Processes {
  readonly #running: Process[] = [];
  endpoints: readonly string[] = [];
  /** The command of another build. */
  main: string | undefined;

  start(...args: string[]): Process {
    // An empty value would select the default port or the machine's agent, which no test owns.
    const endpoints = this.endpoints.join(',') || '127.0.0.1:1';
    // Clear `_`, so that `nohup npm test` does not make the CLI think that it runs under nohup
    // itself.
    const env = { ...process.env, _: '', ROLLCALL_ENDPOINTS: endpoints, NO_COLOR: '1' };
    const child = new Process(args, env, { main: this.main });
    this.#running.push(child);
    return child;
  }

  run(...args: string[]): Promise<ProcessResult> {
    return this.start(...args).ended;
  }

  async stopAll(): Promise<void> {
    for (const child of this.#running) child.kill('SIGKILL');
    await Promise.all(this.#running.map(({ ended }) => ended));
  }
}
