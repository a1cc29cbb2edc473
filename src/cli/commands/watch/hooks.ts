/**
 * Runs the command of `rollcall watch --exec`. It handles changes one at a time, in order. A failure
 * is reported on stderr and retried, and never stops the watch; stdout belongs to the command.
 *
 * Memory is bounded. While the command runs, only the latest change is buffered. With `each`, the
 * queue of `watchService` is the limit, and on overflow it is replaced with a resync snapshot.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Client, Instance } from '../../../client/index.js';
import { effectiveEndpoints } from '../../../common/catalog/routing.js';
import { describeDuration } from '../../../common/format/units.js';
import { systemTime } from '../../../common/lib/time/system-clock.js';
import { withTimeout } from '../../../common/lib/time/timeout.js';
import { HOOK_MS_DEFAULT, HOOK_VARIABLE_BYTES_MAX } from '../../../common/model/client-limits.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import { EXIT } from '../../errors.js';
import { type CommandLine, startGuarded } from '../../exec/guarded-command.js';
import { terminateRemainingChildren } from '../../exec/remaining-children.js';
import { waitForAbort } from '../../exec/signals.js';
import { type InstanceJson, toInstanceJson } from '../../json-output.js';
import { note } from '../../output.js';
import { runWithRetries } from './retries.js';
import { type ServiceEvent, type ServiceUpdate, watchService } from './service-updates.js';

export interface HookOptions {
  readonly command: CommandLine;
  /** Whether to run the command for every change, instead of only for the latest state. */
  readonly each: boolean;
  readonly debounceMs: number;
  /** Timeout for a single run of the command. */
  readonly timeoutMs: number;
}

/**
 * Runs the command for the changes of a service. Returns after `signal` aborts and the run in
 * progress has finished.
 */
export async function runHooks(
  client: Client,
  { service, hooks }: { readonly service: string; readonly hooks: HookOptions },
  signal: AbortSignal,
): Promise<void> {
  const { command, each, timeoutMs } = hooks;
  const updates = skipUnchangedUrls(watchService(client, service, signal));
  const notifications = each
    ? notifyEachChange(service, updates)
    : notifyLatestState(service, hooks, updates);
  await runWithRetries(notifications, { time: systemTime, signal }, async (notification) => {
    const code = await runHook(command, toHookInput(notification), timeoutMs);
    if (code === 0) return 'succeeded';
    const failure = describeFailedHook(command, code, timeoutMs);
    note(`rollcall: ${describeNotification(notification)}: ${failure}`);
    return 'failed';
  });
  await notifications.return(undefined);
}

type Updates = AsyncIterable<ServiceUpdate>;

/** Omits the changes to a traffic split that do not change which URLs receive traffic. */
async function* skipUnchangedUrls(updates: Updates): Updates {
  let previousVersionPolicy: VersionPolicy | undefined;
  for await (const update of updates) {
    const { events, instances, versions } = update;
    const isUnchanged =
      events[0]!.type === 'split' &&
      isDeepStrictEqual(
        getEndpointUrls(instances, previousVersionPolicy),
        getEndpointUrls(instances, versions),
      );
    previousVersionPolicy = versions;
    if (!isUnchanged) yield update;
  }
}

async function* notifyEachChange(service: string, updates: Updates): AsyncGenerator<Notification> {
  for await (const update of updates)
    for (const event of update.events) yield toNotification(service, update, event);
}

async function* notifyLatestState(
  service: string,
  { debounceMs }: HookOptions,
  updates: Updates,
): AsyncGenerator<Notification> {
  for await (const { value, isMerged } of coalesceLatest([updates], debounceMs)) {
    const [event, ...otherEvents] = value.events;
    // Report a snapshot as a snapshot even if changes were merged into it, because that is more
    // informative than a generic `changes` event.
    const isSingleChange = (!isMerged && otherEvents.length === 0) || event!.type === 'snapshot';
    yield toNotification(service, value, isSingleChange ? event! : { type: 'changes' });
  }
}

export function toHookInput(notification: Notification): HookInput {
  return { variables: toEnvVariables(notification), text: `${JSON.stringify(notification)}\n` };
}

/**
 * The latest value from a source that produces values faster than its consumer reads them. Earlier
 * unread values are dropped.
 */
export interface LatestValue<T> {
  readonly value: T;
  /** Whether earlier values were overwritten before the consumer took them. */
  readonly isMerged: boolean;
}

/**
 * Maximum number of debounce intervals to wait. After that, the latest value is delivered even if
 * changes keep arriving.
 */
export const DEBOUNCE_ROUNDS_MAX = 10;

/**
 * Yields the latest value from any of the sources. The first value is yielded immediately; each
 * later one waits until no value has arrived for `debounceMs`.
 */
export async function* coalesceLatest<T>(
  sources: readonly AsyncIterable<T>[],
  debounceMs: number,
  isComplete: (value: T) => boolean = () => true,
): AsyncGenerator<LatestValue<T>, void, undefined> {
  const slot = new LatestValueSlot(isComplete);
  const fillTask = slot.fill(sources);
  // Suppress an unhandled rejection for now. If a source fails, the loop below ends, and the error
  // is thrown when this promise is awaited after it.
  fillTask.catch(() => {});
  for (let isFirst = true; await slot.untilFilled(); isFirst = false) {
    if (debounceMs > 0 && !isFirst) await slot.untilQuiet(debounceMs);
    yield slot.take();
  }
  await fillTask;
}

class LatestValueSlot<T> {
  readonly #isComplete: (value: T) => boolean;
  #values: [T] | undefined;
  #count = 0;
  #isDone = false;
  #wake: () => void = () => {};

  constructor(isComplete: (value: T) => boolean) {
    this.#isComplete = isComplete;
  }

  /** Stores values from the sources until all of them have ended or one has failed. */
  async fill(sources: readonly AsyncIterable<T>[]): Promise<void> {
    try {
      await Promise.all(sources.map((source) => this.#fillFrom(source)));
    } finally {
      this.#isDone = true;
      this.#wake();
    }
  }

  async #fillFrom(source: AsyncIterable<T>): Promise<void> {
    for await (const value of source) {
      this.#values = [value];
      this.#count++;
      this.#wake();
    }
  }

  /**
   * Waits until a complete value is available. Returns false if the sources have ended without one.
   */
  async untilFilled(): Promise<boolean> {
    while (!this.#isReady && !this.#isDone) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return this.#isReady;
  }

  get #isReady(): boolean {
    return this.#values !== undefined && this.#isComplete(this.#values[0]);
  }

  async untilQuiet(ms: number): Promise<void> {
    for (let round = 0; round < DEBOUNCE_ROUNDS_MAX && !this.#isDone; round++) {
      const countBefore = this.#count;
      await sleep(ms);
      if (this.#count === countBefore && this.#isReady) return;
    }
  }

  take(): LatestValue<T> {
    const [value] = this.#values!;
    const isMerged = this.#count > 1;
    this.#values = undefined;
    this.#count = 0;
    return { value, isMerged };
  }
}

/**
 * The notification that a hook command receives for a change, as JSON and environment variables.
 * Fields may be added, but never renamed or removed. Untrusted values such as addresses and tags
 * reach a shell only as data.
 */
export interface Notification {
  /**
   * The event type. `changes` means that several changes were merged, and `instances` is their
   * result.
   */
  readonly type: ServiceEvent['type'] | 'changes';
  readonly time: string;
  readonly revision: number;
  readonly service: string;
  /**
   * Identifies the cluster history that the revision belongs to; it changes after a restore.
   * Revisions from different epochs must not be compared.
   */
  readonly clusterEpoch?: string;
  /** Set on a resync, when changes may have been missed. */
  readonly resync?: true;
  readonly instance?: InstanceJson;
  readonly reason?: string;
  /** All instances at `revision`, in registration order, regardless of their state. */
  readonly instances: readonly InstanceJson[];
  /** The URLs that receive traffic after the change. */
  readonly urls: readonly string[];
}

export function toNotification(
  service: string,
  { time, revision, clusterEpoch, instances, versions }: Omit<ServiceUpdate, 'events'>,
  event: ServiceEvent | { readonly type: 'changes' },
): Notification {
  return {
    type: event.type,
    time: new Date(time).toISOString(),
    revision,
    service,
    ...(clusterEpoch ? { clusterEpoch } : {}),
    ...(event.type === 'snapshot' && event.resync ? { resync: true } : {}),
    ...('instance' in event ? { instance: toInstanceJson(event.instance) } : {}),
    ...(event.type === 'leave' ? { reason: event.reason } : {}),
    instances: instances.map(toInstanceJson),
    urls: getEndpointUrls(instances, versions),
  };
}

/** Formats a notification for error messages, for example "join web/blue, rev 118". */
export function describeNotification({ type, service, instance, revision }: Notification): string {
  const subject = instance === undefined ? service : `${service}/${instance.id}`;
  return `${type} ${subject}, rev ${revision}`;
}

/**
 * Returns the environment variables for a hook command. Lists that are too long for a variable are
 * omitted; the command can read them from standard input.
 */
export function toEnvVariables(notification: Notification): Record<string, string | undefined> {
  return {
    ROLLCALL_EVENT: notification.type,
    ROLLCALL_SERVICE: notification.service,
    ROLLCALL_ID: notification.instance?.id ?? '',
    ROLLCALL_REASON: notification.reason ?? '',
    ROLLCALL_REVISION: String(notification.revision),
    ROLLCALL_INSTANCES: omitIfTooLong(JSON.stringify(notification.instances)),
    ROLLCALL_URLS: omitIfTooLong(notification.urls.join(' ')),
  };
}

function omitIfTooLong(text: string): string | undefined {
  return Buffer.byteLength(text) > HOOK_VARIABLE_BYTES_MAX ? undefined : text;
}

/**
 * Returns the endpoint URLs for a consumer that does not support weights. Workers that share a port
 * appear once. A URL with whitespace or control characters is omitted, because a shell would split
 * it and no client could use it.
 */
export function getEndpointUrls(
  instances: readonly Instance[],
  versions?: VersionPolicy,
): string[] {
  const usableInstances = instances.filter(({ url }) => !/[\s\p{Cc}]/u.test(url));
  const endpoints = effectiveEndpoints(usableInstances, versions, { maxWeight: 'none' });
  return [...new Set(endpoints.map(({ url }) => url))];
}

/**
 * Input for a hook command: `variables` are added to this process's environment, and `text` is its
 * entire standard input.
 */
interface HookInput {
  readonly variables?: NodeJS.ProcessEnv;
  readonly text?: string;
  /** Terminates the command early, as its timeout would. */
  readonly signal?: AbortSignal;
}

/** Grace period between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 5_000;

/**
 * Runs a hook command in its own process group. Ctrl-C therefore lets it finish, while a timeout or
 * the exit of this process also terminates its children. Resolves with the exit code, 128 plus the
 * signal number if a signal killed it, or 124 on timeout.
 */
export async function runHook(
  command: CommandLine,
  input: HookInput = {},
  timeoutMs = HOOK_MS_DEFAULT,
): Promise<number> {
  const hookProcess = startGuarded(
    command,
    { ...process.env, ...input.variables },
    input.text ?? '',
  );
  const stopConditions =
    input.signal === undefined
      ? [hookProcess.exited]
      : [hookProcess.exited, waitForAbort(input.signal)];
  const code = await withTimeout(systemTime, timeoutMs, Promise.race(stopConditions));
  if (code !== undefined) return code;
  // Terminate the command, because a hung hook would block all later changes.
  hookProcess.signal('SIGTERM', true);
  const exitCode = await withTimeout(systemTime, KILL_GRACE_MS, hookProcess.exited);
  if (exitCode === undefined) hookProcess.signal('SIGKILL', true);
  await hookProcess.exited;
  await terminateRemainingChildren(hookProcess.pid);
  return EXIT.timeout;
}

/** Describes a failed hook command, for example "./reload.sh exited with code 3". */
export function describeFailedHook(command: CommandLine, code: number, timeoutMs: number): string {
  const line = typeof command === 'string' ? command : command.join(' ');
  const timeoutNote = `: timed out (--exec-timeout is ${describeDuration(timeoutMs)})`;
  return `${line} exited with code ${code}${code === EXIT.timeout ? timeoutNote : ''}`;
}
