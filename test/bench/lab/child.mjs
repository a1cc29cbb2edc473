/**
 * Runs a lab program as a child process, controlled by IPC messages. It exits when this process
 * does. If it exits before responding, the error includes its stderr.
 */
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { end, start } from '../processes.mjs';

export class Child {
  #process;

  /** `program` is the name of a file in this directory. */
  constructor(program, args = []) {
    const path = fileURLToPath(new URL(program, import.meta.url));
    this.#process = start(process.execPath, [path, ...args], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      serialization: 'advanced',
    });
    // Ignore errors from sending messages to a child that was killed.
    this.#process.on('error', () => {});
    this.program = program;
  }

  get ended() {
    return this.#process.ended;
  }

  get isGone() {
    return this.#process.exitCode !== null || this.#process.signalCode !== null;
  }

  send(message) {
    if (this.#process.connected) this.#process.send(message, () => {});
  }

  signal(signal) {
    this.#process.kill(signal);
  }

  /** Resolves with the next message of this type. */
  async receive(type) {
    const abortController = new AbortController();
    const earlyExit = this.ended.then(() => {
      throw new Error(`${this.program} ended early: ${this.#process.errorText}`);
    });
    try {
      return await Promise.race([this.#next(type, abortController.signal), earlyExit]);
    } finally {
      abortController.abort();
      earlyExit.catch(() => undefined);
    }
  }

  async end(signal = 'SIGKILL') {
    await end(this.#process, signal);
  }

  async #next(type, signal) {
    for (;;) {
      const [message] = await once(this.#process, 'message', { signal });
      if (message.type === type) return message;
    }
  }
}
