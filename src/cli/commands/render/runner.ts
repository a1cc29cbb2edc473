/**
 * The render loop: keeps output files in sync with the catalog and runs a command when one changes.
 * The command always runs after the first render, because an earlier process may have exited before
 * running it. Failures are reported and retried until they succeed.
 */

import { readFile, stat } from 'node:fs/promises';
import { route } from '../../../catalog/routing.js';
import type { Client, Instance } from '../../../client/index.js';
import { exponentialDelayMs } from '../../../lib/backoff.js';
import { maybe, writeWhole } from '../../../lib/fs/atomic-write.js';
import { systemTime } from '../../../lib/time/system-clock.js';
import { within } from '../../../lib/time/timeout.js';
import type { Split } from '../../../model/split.js';
import { describeCause, Failure } from '../../errors.js';
import { hintService } from '../../hints/not-found.js';
import { note, printable, writeBytes } from '../../output.js';
import { changesOf, describeFailedHook, latestOf, runHook } from '../../watch/hooks.js';
import { splitChangesOf } from '../../watch/splits.js';
import { isWritable, serversOf, type Template } from './template.js';

export interface Rendering {
  readonly template: Template;
  /** Path of the template file. */
  readonly path: string;
  /** Path of the output file, or undefined for standard output. */
  readonly out: string | undefined;
}

export interface RenderPlan {
  readonly renderings: readonly Rendering[];
  readonly command?: string | undefined;
  readonly debounceMs: number;
  /** Timeout for one run of the command. */
  readonly timeoutMs: number;
  readonly isOnce: boolean;
}

/** The latest instances and traffic splits of the services that the templates reference. */
interface Lists {
  readonly instances: Map<string, readonly Instance[]>;
  /** The traffic split of each service, or undefined if it has none. */
  readonly splits: Map<string, Split | undefined>;
}

/** Delay before the first retry. It doubles after each further failure. */
const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 60_000 };
const MODE = 0o644;
const PERMISSIONS = 0o7777;

/** Renders on every change until `signal` aborts, or only once if `plan.isOnce` is set. */
export async function keepRendered(
  client: Client,
  plan: RenderPlan,
  signal: AbortSignal,
): Promise<void> {
  const services = new Set(plan.renderings.flatMap(({ template }) => template.services));
  const lists: Lists = { instances: new Map(), splits: new Map() };
  const sources = [...services].flatMap((service) => [
    instancesWith(client, service, lists, signal),
    splitsWith(client, service, lists, signal),
  ]);
  const isWhole = () => Object.values(lists).every(({ size }) => size === services.size);
  const latest = latestOf(sources, plan.debounceMs, isWhole);
  const renderer = new Renderer(plan);
  let coming: ReturnType<typeof latest.next> | undefined;
  for (let failures = 0; !signal.aborted; ) {
    // Keep one `next()` call pending: the iterator delivers updates only on demand.
    coming ??= latest.next();
    const pauseMs = exponentialDelayMs(RETRY_BACKOFF, failures - 1);
    const come = failures === 0 ? await coming : await within(systemTime, pauseMs, coming);
    if (come?.done === true) return;
    if (come !== undefined) coming = undefined;
    const problem = await renderer.render(lists);
    if (plan.isOnce) {
      if (problem !== undefined) throw new Failure(problem);
      return;
    }
    failures = problem === undefined ? 0 : failures + 1;
    if (problem !== undefined) note(`rollcall: ${problem}; retrying until it succeeds`);
  }
}

/** Updates and yields `serviceData` whenever the service's traffic split changes. */
async function* splitsWith(client: Client, service: string, lists: Lists, signal: AbortSignal) {
  for await (const { split } of splitChangesOf(client, service, signal)) {
    lists.splits.set(service, split);
    yield lists;
  }
}

/** Updates and yields `serviceData` whenever the service's instances change. */
async function* instancesWith(client: Client, service: string, lists: Lists, signal: AbortSignal) {
  let reported: ReadonlySet<string> = new Set();
  for await (const { event, instances } of changesOf(client, service, signal)) {
    if (event.more === true) continue;
    const warnings = warningsOf(service, instances);
    for (const warning of warnings)
      if (!reported.has(warning)) note(printable(`rollcall: ${warning}`));
    reported = new Set(warnings);
    // Suggest similar names only for an empty snapshot. A service that has had instances is not a
    // typo.
    if (instances.length === 0 && event.type === 'snapshot') await hintService(client, service);
    lists.instances.set(service, instances);
    yield lists;
  }
}

function warningsOf(service: string, instances: readonly Instance[]): string[] {
  if (instances.length === 0)
    return [`${service} has no registered instances: files are written without it`];
  const warnings = instances
    .filter((instance) => !isWritable(instance))
    .map(({ id, address }) => `${service}/${id} is skipped: "${address}" is not a valid host name`);
  if (route(instances.filter(isWritable)).endpoints.length > 0) return warnings;
  return [...warnings, `no instance of ${service} is UP: files are written without it`];
}

class Renderer {
  readonly #plan: RenderPlan;
  readonly #shown = new Map<Rendering, string>();
  #isFirst = true;
  #isCommandDue = true;

  constructor(plan: RenderPlan) {
    this.#plan = plan;
  }

  /**
   * Writes all files and runs the command if needed. Returns the message of a retryable failure.
   * Rejects if a file cannot be written on the first render.
   */
  async render({ instances, splits }: Lists): Promise<string | undefined> {
    const called = [...instances].map(([name, all]) => {
      return [name, serversOf(all, splits.get(name))] as const;
    });
    const servers = new Map(called);
    try {
      for (const rendering of this.#plan.renderings)
        if (await this.#write(rendering, rendering.template.render(servers)))
          this.#isCommandDue = true;
    } catch (error) {
      if (this.#isFirst) throw error;
      return describeCause(error) ?? String(error);
    }
    this.#isFirst = false;
    return this.#runCommand();
  }

  /** Writes the output if it has changed, and returns whether it did. */
  async #write(rendering: Rendering, text: string): Promise<boolean> {
    const { out } = rendering;
    if (out !== undefined) return writeIfOther(out, text);
    if (this.#shown.get(rendering) === text) return false;
    this.#shown.set(rendering, text);
    await writeBytes(Buffer.from(text));
    return true;
  }

  async #runCommand(): Promise<string | undefined> {
    const { command, timeoutMs } = this.#plan;
    if (command === undefined || !this.#isCommandDue) return undefined;
    const code = await runHook(command, {}, timeoutMs);
    this.#isCommandDue = code !== 0;
    return code === 0 ? undefined : describeFailedHook(command, code, timeoutMs);
  }
}

/**
 * Atomically replaces the file if its content differs, preserving its permissions. Returns whether
 * it was written.
 */
async function writeIfOther(path: string, text: string): Promise<boolean> {
  const known = await maybe(readFile(path, 'utf8'));
  if (known === text) return false;
  const mode = (await maybe(stat(path)))?.mode ?? MODE;
  await writeWhole(path, mode & PERMISSIONS, async (file) => {
    // Set the mode explicitly, because the umask may have cleared bits when the file was created.
    await file.chmod(mode & PERMISSIONS);
    await file.writeFile(text);
  });
  return true;
}
