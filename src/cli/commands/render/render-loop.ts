/**
 * The render loop: keeps output files in sync with the catalog and runs a command when one changes.
 * The command always runs after the first render, because an earlier process may have exited before
 * running it. Failures are reported and retried until they succeed.
 */

import { readFile, stat } from 'node:fs/promises';
import { route } from '../../../catalog/routing.js';
import type { Client, Instance } from '../../../client/index.js';
import { exponentialDelayMs } from '../../../lib/backoff.js';
import { ignoreNotFound, writeFileAtomic } from '../../../lib/fs/atomic-write.js';
import { systemTime } from '../../../lib/time/system-clock.js';
import { withTimeout } from '../../../lib/time/timeout.js';
import { describeCause, Failure } from '../../errors.js';
import { warnIfUnknownService } from '../../hints/not-found.js';
import { note, printable, writeBytes } from '../../output.js';
import { coalesceLatest, describeFailedHook, runHook } from '../../watch/hooks.js';
import { type ServiceUpdate, watchService } from '../../watch/service-updates.js';
import { hasValidAddress, type Template, toTemplateServers } from './template.js';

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
type ServiceData = Map<string, ServiceUpdate>;

/** Delay before the first retry. It doubles after each further failure. */
const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 60_000 };
const DEFAULT_FILE_MODE = 0o644;
const PERMISSION_BITS = 0o7777;

/** Renders on every change until `signal` aborts, or only once if `plan.isOnce` is set. */
export async function runRenderLoop(
  client: Client,
  plan: RenderPlan,
  signal: AbortSignal,
): Promise<void> {
  const services = new Set(plan.renderings.flatMap(({ template }) => template.services));
  const serviceData: ServiceData = new Map();
  const sources = [...services].map((service) =>
    trackService(client, service, serviceData, signal),
  );
  const isComplete = () => serviceData.size === services.size;
  const updates = coalesceLatest(sources, plan.debounceMs, isComplete);
  const renderer = new Renderer(plan);
  let pendingUpdate: ReturnType<typeof updates.next> | undefined;
  for (let failures = 0; !signal.aborted; ) {
    // Keep one `next()` call pending: the iterator delivers updates only on demand.
    pendingUpdate ??= updates.next();
    const pauseMs = exponentialDelayMs(RETRY_BACKOFF, failures - 1);
    const update =
      failures === 0 ? await pendingUpdate : await withTimeout(systemTime, pauseMs, pendingUpdate);
    if (update?.done === true) return;
    if (update !== undefined) pendingUpdate = undefined;
    const error = await renderer.render(serviceData);
    if (plan.isOnce) {
      if (error !== undefined) throw new Failure(error);
      return;
    }
    failures = error === undefined ? 0 : failures + 1;
    if (error !== undefined) note(`rollcall: ${error}; retrying until it succeeds`);
  }
}

/** Updates and yields `serviceData` whenever the service's instances or traffic split change. */
async function* trackService(
  client: Client,
  service: string,
  serviceData: ServiceData,
  signal: AbortSignal,
) {
  let reportedWarnings: ReadonlySet<string> = new Set();
  for await (const update of watchService(client, service, signal)) {
    const { instances } = update;
    const warnings = collectWarnings(service, instances);
    for (const warning of warnings)
      if (!reportedWarnings.has(warning)) note(printable(`rollcall: ${warning}`));
    reportedWarnings = new Set(warnings);
    // Suggest similar service names only if the initial instance list is empty. If the service has
    // had instances, its name is not a typo.
    if (instances.length === 0 && !serviceData.has(service))
      await warnIfUnknownService(client, service);
    serviceData.set(service, update);
    yield serviceData;
  }
}

function collectWarnings(service: string, instances: readonly Instance[]): string[] {
  if (instances.length === 0)
    return [`${service} has no registered instances: files are written without it`];
  const warnings = instances
    .filter((instance) => !hasValidAddress(instance))
    .map(({ id, address }) => `${service}/${id} is skipped: "${address}" is not a valid host name`);
  if (route(instances.filter(hasValidAddress)).endpoints.length > 0) return warnings;
  return [...warnings, `no instance of ${service} is UP: files are written without it`];
}

class Renderer {
  readonly #plan: RenderPlan;
  readonly #lastPrinted = new Map<Rendering, string>();
  #isFirst = true;
  #isCommandDue = true;

  constructor(plan: RenderPlan) {
    this.#plan = plan;
  }

  /**
   * Writes all files and runs the command if needed. Returns the message of a retryable failure.
   * Rejects if a file cannot be written on the first render.
   */
  async render(serviceData: ServiceData): Promise<string | undefined> {
    const serversByService = [...serviceData].map(
      ([name, { instances, split }]) => [name, toTemplateServers(instances, split)] as const,
    );
    const servers = new Map(serversByService);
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
    if (out !== undefined) return writeIfChanged(out, text);
    if (this.#lastPrinted.get(rendering) === text) return false;
    this.#lastPrinted.set(rendering, text);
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
async function writeIfChanged(path: string, text: string): Promise<boolean> {
  const currentText = await ignoreNotFound(readFile(path, 'utf8'));
  if (currentText === text) return false;
  const mode = (await ignoreNotFound(stat(path)))?.mode ?? DEFAULT_FILE_MODE;
  await writeFileAtomic(path, mode & PERMISSION_BITS, async (file) => {
    // Set the mode explicitly, because the umask may have cleared bits when the file was created.
    await file.chmod(mode & PERMISSION_BITS);
    await file.writeFile(text);
  });
  return true;
}
