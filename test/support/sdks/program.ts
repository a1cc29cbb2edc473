/** Drives the conformance program of an SDK. docs/internals/sdks.md defines the protocol. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { expect, type TestContext, vi } from 'vitest';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { describeMissingTools, getProgramCommand, LANGUAGES, type Language } from './languages.js';

// biome-ignore lint/suspicious/noExplicitAny: the tests check the shape of what a program prints.
export type Fields = Record<string, any>;

export interface ProgramOptions {
  readonly endpoints: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** A wrapper command, such as `ip netns exec NAME`. */
  readonly prefix?: readonly string[];
  /** Replaces the SDK's default timeout, which a slow machine can exceed. */
  readonly timeoutMs?: number;
}

/** The requests that have a default timeout. */
const TIMED_OPS =
  /^(register|setReady|reportCheck|discover|get|put|create|delete|list|value|ephemeral|leader)$/;

/** Repeats assertions until they pass. Unlike `expect.poll`, it works in concurrent tests. */
export const eventually = <T>(check: () => T | Promise<T>, timeout = WAIT_TIMEOUT_MS) =>
  vi.waitFor(check, { timeout, interval: 25 });

/** Something that a program has opened. */
export class Handle {
  readonly events: Fields[] = [];
  result: Fields = {};

  constructor(
    readonly program: SdkProgram,
    readonly id: number,
  ) {}

  call(op: string, args: Fields = {}): Promise<Fields> {
    return this.program.call(op, { handle: this.id, ...args });
  }

  filter(...names: readonly string[]): Fields[] {
    return this.events.filter(({ event }) => names.includes(event));
  }

  /** Waits for the first event of this name. */
  until(name: string): Promise<Fields> {
    return eventually(() => {
      expect(this.events.map(({ event }) => event)).toContain(name);
      return this.filter(name)[0]!;
    });
  }
}

export class SdkProgram {
  stderr = '';
  readonly #child;
  readonly #exited;
  readonly #started = Promise.withResolvers<void>();
  readonly #pending = new Map<number, PromiseWithResolvers<Fields>>();
  readonly #handles = new Map<number, Handle>();
  readonly #timeoutMs;
  #lastId = 0;

  private constructor(
    readonly language: Language,
    { endpoints, env, prefix = [], timeoutMs }: ProgramOptions,
  ) {
    this.#timeoutMs = timeoutMs;
    const [file, ...args] = [...prefix, ...getProgramCommand(language)];
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('ROLLCALL_'));
    const variables = { ROLLCALL_ENDPOINTS: endpoints.join(), GORACE: 'atexit_sleep_ms=0', ...env };
    this.#child = spawn(file!, args, { env: { ...Object.fromEntries(inherited), ...variables } });
    this.#child.stdin.on('error', () => {});
    this.#child.stderr.setEncoding('utf8').on('data', (text) => (this.stderr += text));
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.#onLine(line));
    this.#exited = once(this.#child, 'close');
    void this.#exited.then(([code, signal]) => {
      const reason = `${code ?? signal}: ${this.stderr.slice(-2_000)}`;
      const error = new Error(`the ${language} program ended with ${reason}`);
      for (const { reject } of [this.#started, ...this.#pending.values()]) reject(error);
    });
  }

  /** Starts a program, which is killed when the test ends. A failed test shows its stderr. */
  static async start(context: TestContext, language: Language, options: ProgramOptions) {
    skipIfMissing(context, describeMissingTools(language));
    const program = new SdkProgram(language, options);
    context.onTestFinished(async ({ task }) => {
      await program.kill();
      const [error] = task.result?.errors ?? [];
      if (error && program.stderr)
        error.message += `\n${language}: ${program.stderr.slice(-2_000)}`;
    });
    await program.#started.promise;
    return program;
  }

  /** Resolves with the result, or rejects with an error that has the fields of the program's. */
  call(op: string, args: Fields = {}): Promise<Fields> {
    const id = ++this.#lastId;
    const pending = Promise.withResolvers<Fields>();
    const limitMs = 2 * WAIT_TIMEOUT_MS + (args.timeoutMs ?? 0);
    const timer = setTimeout(() => pending.reject(new Error(`${op} has no response`)), limitMs);
    this.#pending.set(id, pending);
    const timeoutMs = TIMED_OPS.test(op) ? this.#timeoutMs : undefined;
    this.#child.stdin.write(`${JSON.stringify({ id, op, timeoutMs, ...args })}\n`);
    return pending.promise.finally(() => clearTimeout(timer));
  }

  /** Resolves with the error of a request that must fail. */
  fail(op: string, args: Fields = {}): Promise<Fields> {
    return this.call(op, args).then(
      (result) => expect.unreachable(`${op} has succeeded: ${JSON.stringify(result)}`),
      (error) => {
        const { code, reason, outcome, message } = error;
        if (code === undefined) throw error;
        return { code, reason, outcome, message };
      },
    );
  }

  async open(op: string, args: Fields): Promise<Handle> {
    const handle = new Handle(this, this.#lastId + 1);
    this.#handles.set(handle.id, handle);
    handle.result = await this.call(op, args);
    return handle;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Makes the program close its client, and checks that nothing then keeps it running. */
  async end(): Promise<void> {
    this.#child.stdin.end();
    await eventually(() => expect(this.#child.exitCode, 'the exit code').not.toBeNull());
    expect((await this.#exited)[0], 'the exit code').toBe(0);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  #onLine(line: string): void {
    const { id, result, error, handle, ...event } = JSON.parse(line);
    if (event.event === 'started') return this.#started.resolve();
    if (event.event !== undefined) return void this.#handles.get(handle)?.events.push(event);
    const pending = this.#pending.get(id)!;
    this.#pending.delete(id);
    if (!error) return pending.resolve(result);
    // The prefix keeps the runner from retrying a test whose request has timed out.
    const message = `${this.language} reports ${error.code}: ${error.message}`;
    pending.reject(Object.assign(new Error(), error, { message }));
  }
}

/** Starts a program for each language, for a scenario in which they share one cluster's faults. */
export function startPrograms(context: TestContext, options: ProgramOptions) {
  skipIfMissing(context, describeMissingTools(...LANGUAGES));
  return Promise.all(LANGUAGES.map((language) => SdkProgram.start(context, language, options)));
}

/** Runs one step for all languages at once. Its error names each language that has failed. */
export async function forEach<Item extends { readonly language: Language }, T>(
  items: readonly Item[],
  step: (item: Item) => Promise<T>,
): Promise<T[]> {
  const results = await Promise.allSettled(items.map(step));
  const failures = results.flatMap((result, i) =>
    result.status === 'rejected' ? [{ language: items[i]!.language, error: result.reason }] : [],
  );
  if (failures.length === 0) return results.map((it) => (it as PromiseFulfilledResult<T>).value);
  const message = failures
    .map(({ language, error }) => `[${language}] ${error.message}`)
    .join('\n');
  throw Object.assign(failures[0]!.error, { message });
}
