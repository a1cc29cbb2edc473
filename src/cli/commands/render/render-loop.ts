/**
 * The render loop: keeps output files in sync with the catalog and runs a command when one changes.
 * The command always runs after the first render, because an earlier process may have exited before
 * running it. Failures are reported and retried until they succeed.
 */

import { lookup } from 'node:dns/promises';
import { readFile, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { InternalClient } from '../../../client/api/internal.js';
import type { Client } from '../../../client/index.js';
import { isRoutable } from '../../../common/catalog/routing.js';
import { ignoreNotFound, writeFileAtomic } from '../../../common/lib/fs/atomic-write.js';
import { systemTime } from '../../../common/lib/time/system-clock.js';
import { POLLER_IDLE_TIMEOUT_MS } from '../../../common/model/limits.js';
import { ROOT } from '../../../common/model/path.js';
import { describeCause, Failure } from '../../errors.js';
import { warnIfUnknownService } from '../../hints/not-found.js';
import { note, printable, writeBytes } from '../../output.js';
import {
  coalesceLatest,
  DEBOUNCE_ROUNDS_MAX,
  describeFailedHook,
  runHook,
} from '../watch/hooks.js';
import { runWithRetries } from '../watch/retries.js';
import { type ServiceUpdate, watchService } from '../watch/service-updates.js';
import { HostResolver, LOOKUP_TTL_MS, type Resolutions } from './host-resolver.js';
import type { Template } from './template.js';
import { isHostName, listServers } from './template-servers.js';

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

/** The time that a proxy is given to load its file. A reload command only signals it. */
const RELOAD_MS = 1_000;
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
  const resolver = new HostResolver(systemTime, (name) => lookup(name, { all: true }));
  let hasFailed = false;
  // Render periodically, so that host names are resolved again. After a failure, the retries do.
  const refreshes = tick(serviceData, () => resolver.hasNames && !hasFailed, signal);
  const updates = coalesceLatest([...sources, refreshes], plan.debounceMs, isComplete);
  const renderer = new Renderer(client, plan, resolver);
  const reader = `rollcall render on ${hostname()}`;
  const reportDelay = (): void => {
    const lag = { root: ROOT, scope: 'default', ttlMs: POLLER_IDLE_TIMEOUT_MS, reader } as const;
    for (const service of services)
      (client as InternalClient).reportLag({
        ...lag,
        service,
        lagMs: renderer.delayMs,
        isCaching: true,
      });
  };
  const reportTimer = setInterval(reportDelay, POLLER_IDLE_TIMEOUT_MS / 4).unref();
  signal.addEventListener('abort', () => clearInterval(reportTimer));
  await runWithRetries(updates, { time: systemTime, signal }, async () => {
    const error = await renderer.render(serviceData);
    if (plan.isOnce) {
      if (error !== undefined) throw new Failure(error);
      return 'stop';
    }
    reportDelay();
    hasFailed = error !== undefined;
    if (hasFailed) note(`rollcall: ${error}; retrying until it succeeds`);
    return hasFailed ? 'failed' : 'succeeded';
  });
}

/** Updates and yields `serviceData` whenever the service's instances or traffic split change. */
async function* trackService(
  client: Client,
  service: string,
  serviceData: ServiceData,
  signal: AbortSignal,
) {
  for await (const update of watchService(client, service, signal))
    yield serviceData.set(service, update);
}

/** Yields `value` every LOOKUP_TTL_MS if it is needed. It does not keep the process alive. */
async function* tick<T>(value: T, isNeeded: () => boolean, signal: AbortSignal) {
  while (await sleep(LOOKUP_TTL_MS, true, { signal, ref: false }).catch(() => false))
    if (isNeeded()) yield value;
}

/** Returns the host names of the instances that a template may need an IP address for. */
function listHostNames({ renderings }: RenderPlan, serviceData: ServiceData): string[] {
  return renderings
    .flatMap(({ template }) => (template.needsIp ? template.services : []))
    .flatMap((service) => serviceData.get(service)!.instances)
    .filter((instance) => isRoutable(instance) && isHostName(instance.address))
    .map(({ address }) => address);
}

/** Renders a template, and adds a warning for each instance or service that it leaves out. */
function renderText(
  template: Template,
  serviceData: ServiceData,
  { resolutions, warnings }: { readonly resolutions: Resolutions; readonly warnings: Set<string> },
): string {
  const usedResolutions = template.needsIp ? resolutions : undefined;
  return template.render((section) => {
    const list = listServers(section, serviceData.get(section.service)!, usedResolutions);
    for (const warning of list.warnings) warnings.add(warning);
    return list.servers;
  });
}

class Renderer {
  readonly #client: Client;
  readonly #plan: RenderPlan;
  readonly #resolver: HostResolver;
  readonly #lastPrinted = new Map<Rendering, string>();
  #reportedWarnings: ReadonlySet<string> = new Set();
  #isFirst = true;
  #isCommandDue = true;
  /** The duration of the command's last successful run. */
  #commandMs = 0;

  constructor(client: Client, plan: RenderPlan, resolver: HostResolver) {
    this.#client = client;
    this.#plan = plan;
    this.#resolver = resolver;
  }

  /**
   * The time that a change may take to reach the proxy: it waits for a run in progress, the debounce
   * and its own run. Draining servers wait for it.
   */
  get delayMs(): number {
    const delayMs = DEBOUNCE_ROUNDS_MAX * this.#plan.debounceMs + 2 * this.#commandMs + RELOAD_MS;
    return Math.min(Math.ceil(delayMs), POLLER_IDLE_TIMEOUT_MS);
  }

  /**
   * Writes all files and runs the command if needed. Returns the message of a retryable failure.
   * Rejects if a file cannot be written on the first render.
   */
  async render(latestData: ServiceData): Promise<string | undefined> {
    // Copy the data, because an instance that arrives during the lookups would not be resolved.
    const serviceData = new Map(latestData);
    const resolutions = await this.#resolver.resolve(listHostNames(this.#plan, serviceData));
    const context = { resolutions, warnings: new Set<string>() };
    const { renderings } = this.#plan;
    const texts = renderings.map(({ template }) => renderText(template, serviceData, context));
    await this.#report(context.warnings, serviceData);
    try {
      for (const [i, rendering] of renderings.entries())
        if (await this.#write(rendering, texts[i]!)) this.#isCommandDue = true;
    } catch (error) {
      if (this.#isFirst) throw error;
      return describeCause(error) ?? String(error);
    }
    this.#isFirst = false;
    return this.#runCommand();
  }

  /** Prints the warnings that the previous render did not have. */
  async #report(warnings: ReadonlySet<string>, serviceData: ServiceData): Promise<void> {
    for (const warning of warnings)
      if (!this.#reportedWarnings.has(warning)) note(printable(`rollcall: ${warning}`));
    this.#reportedWarnings = warnings;
    // Suggest similar service names only if the initial instance list is empty. If the service has
    // had instances, its name is not a typo.
    for (const [service, { instances }] of this.#isFirst ? serviceData : [])
      if (instances.length === 0) await warnIfUnknownService(this.#client, service);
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
    const startMs = systemTime.nowMs();
    const code = await runHook(command, {}, timeoutMs);
    if (code === 0) this.#commandMs = systemTime.nowMs() - startMs;
    this.#isCommandDue = code !== 0;
    return code === 0 ? undefined : describeFailedHook(command, code, timeoutMs);
  }
}

/**
 * Atomically replaces the file if its content differs, and keeps as much of its owner, group and mode
 * as this process may. Returns whether it was written.
 */
async function writeIfChanged(path: string, text: string): Promise<boolean> {
  const currentText = await ignoreNotFound(readFile(path, 'utf8'));
  if (currentText === text) return false;
  const oldStats = await ignoreNotFound(stat(path));
  const mode = (oldStats?.mode ?? DEFAULT_FILE_MODE) & PERMISSION_BITS;
  const { uid, gid } = await writeFileAtomic(path, mode, async (file) => {
    await file.writeFile(text);
    // The umask, a change of owner and the write may each have cleared bits. A device keeps its own.
    if (oldStats?.isFile() !== false) await file.chmod(mode);
    return file.stat();
  });
  if (oldStats !== undefined && (uid !== oldStats.uid || gid !== oldStats.gid))
    note(
      printable(
        `rollcall: ${path} now belongs to ${uid}:${gid}, because this user may not give it to ${oldStats.uid}:${oldStats.gid}`,
      ),
    );
  return true;
}
