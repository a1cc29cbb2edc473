/**
 * Runs the command of `rollcall watch --exec`. It handles changes one at a time, in order. A failure
 * is reported on stderr and never stops the watch; stdout belongs to the command.
 *
 * Memory is bounded. While the command runs, only the latest change is buffered. With `each`, the
 * watch's own buffer is the limit, and on overflow the watch restarts with a resync snapshot.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { effectiveEndpoints } from '../../catalog/routing.js';
import { InstanceList } from '../../catalog/service-view.js';
import type { Client, Instance, InstanceEvent } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { withTimeout } from '../../lib/time/timeout.js';
import { HOOK_MS_DEFAULT, HOOK_VARIABLE_BYTES_MAX } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { Split } from '../../model/split.js';
import { EXIT } from '../errors.js';
import { type GuardedCommand, startGuarded } from '../exec/run-program.js';
import { waitForAbort } from '../exec/signals.js';
import { type InstanceJson, toInstanceJson } from '../json-output.js';
import { note } from '../output.js';
import { mergeByRevision, type SplitChange, watchSplitChanges } from './traffic-splits.js';

export interface HookOptions {
  readonly command: HookCommand;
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
  const changes = watchRoutedChanges(client, service, signal);
  const notifications = each
    ? notifyEachChange(service, changes)
    : notifyLatestState(service, hooks, changes);
  for await (const notification of notifications) {
    const code = await runHook(command, toHookInput(notification), timeoutMs);
    if (code !== 0) {
      const failure = describeFailedHook(command, code, timeoutMs);
      note(`rollcall: ${describeNotification(notification)}: ${failure}`);
    }
    if (signal.aborted) return;
  }
}

/**
 * A change to a service's instances or traffic split, together with the resulting instances and
 * split.
 */
interface RoutedChange extends Omit<Change, 'event'> {
  readonly event: Change['event'] | SplitChange['event'];
  readonly split?: Split | undefined;
}

type Changes = AsyncIterable<RoutedChange>;

/**
 * Yields every change to a service's instances, and every change to its traffic split that changes
 * which URLs receive traffic.
 */
async function* watchRoutedChanges(client: Client, service: string, signal: AbortSignal): Changes {
  const splits = watchSplitChanges(client, service, signal);
  const initialSplitResult = await splits.next();
  if (initialSplitResult.done) return;
  let { split } = initialSplitResult.value;
  let lastChange: Change | undefined;
  const changes = watchInstanceChanges(client, service, signal);
  for await (const change of mergeByRevision<Change | SplitChange>(changes, splits)) {
    if ('instances' in change) {
      lastChange = change;
      yield { ...change, split };
      continue;
    }
    const previousSplit = split;
    ({ split } = change);
    if (lastChange === undefined || lastChange.event.more === true) continue;
    if (
      !isDeepStrictEqual(
        getEndpointUrls(lastChange.instances, previousSplit),
        getEndpointUrls(lastChange.instances, split),
      )
    )
      yield { ...lastChange, ...change };
  }
}

async function* notifyEachChange(service: string, changes: Changes): AsyncGenerator<Notification> {
  for await (const change of changes) yield toNotification(service, change);
}

async function* notifyLatestState(
  service: string,
  { debounceMs }: HookOptions,
  changes: Changes,
): AsyncGenerator<Notification> {
  const isComplete = ({ event }: RoutedChange): boolean => event.more !== true;
  for await (const { value, isMerged } of coalesceLatest([changes], debounceMs, isComplete)) {
    // Report a snapshot as a snapshot even if changes were merged into it, because that is more
    // informative than a generic `changes` event.
    const isSingleChange = !isMerged || value.event.type === 'snapshot';
    yield isSingleChange ? toNotification(service, value) : toMergedNotification(service, value);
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
const DEBOUNCE_ROUNDS_MAX = 10;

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

/** The subset of the client that is needed to watch a service's instances. */
export type InstanceSource = Pick<Client, 'watchInstances' | 'instances'>;

type InstanceListEvent = InstanceEvent & {
  readonly type: 'snapshot' | 'join' | 'change' | 'leave';
};

export interface Change {
  readonly event: InstanceListEvent;
  /**
   * Identifies the cluster history that the event's revision belongs to. It changes when the
   * cluster is restored from a backup.
   */
  readonly clusterEpoch?: string | undefined;
  /** The instances after the change, in registration order. */
  readonly instances: readonly Instance[];
}

/** Sentinel below all revisions. It is -1 because a new cluster is at revision 0. */
const NO_REVISION = -1;
const CONFIRM_RETRY_MS = 1_000;
/**
 * How long to wait before confirming an empty instance list after the cluster was restored or
 * replaced, so that live servers can register again.
 */
const REREGISTER_WAIT_MS = 3_000;

/**
 * Yields a service's instance list, then every change to it. After missed events, yields the list
 * again as a resync snapshot. Ends when `signal` aborts.
 *
 * Invariant: the list is empty only if the log recorded the departure of its last instance, or a
 * linearizable read confirmed it. A lost connection or a lagging member never empties the list.
 */
export async function* watchInstanceChanges(
  client: InstanceSource,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<Change, void, undefined> {
  let list = new InstanceList();
  let confirmedRevision = NO_REVISION;
  let clusterEpoch: string | undefined;
  for await (const event of client.watchInstances(service, { signal })) {
    if (!isInstanceListEvent(event)) continue;
    const isNewEpoch = event.type === 'snapshot' && event.clusterEpoch !== clusterEpoch;
    // Revisions from different cluster epochs are not comparable, so reset the confirmed revision.
    if (isNewEpoch) confirmedRevision = NO_REVISION;
    if (event.revision <= confirmedRevision) continue;
    const delayMs = isNewEpoch && event.resync ? REREGISTER_WAIT_MS : 0;
    const confirmedEvent = await confirmIfEmpty(client, { service, event, delayMs }, signal);
    if (confirmedEvent === undefined) return;
    // The read that confirmed the empty list may be ahead of the watch. Remember its revision, to
    // skip the watch events that it already covers.
    if (confirmedEvent !== event) confirmedRevision = confirmedEvent.revision;
    if (confirmedEvent.type === 'snapshot') clusterEpoch = confirmedEvent.clusterEpoch;
    list = applyEvent(list, confirmedEvent);
    yield { event: confirmedEvent, clusterEpoch, instances: list.instances };
  }
}

/**
 * Returns whether an event should be applied to the instance list. Changes that the client inferred
 * after missing events are skipped, because a full snapshot follows them.
 */
function isInstanceListEvent(event: InstanceEvent): event is InstanceListEvent {
  if (event.type === 'stale' || event.type === 'live') return false;
  return event.type === 'snapshot' || !event.resync;
}

interface UnconfirmedEvent {
  readonly service: string;
  readonly event: InstanceListEvent;
  readonly delayMs: number;
}

/**
 * Confirms an empty snapshot with a linearizable read, and returns the result of that read. Other
 * events are returned unchanged. Returns undefined if the signal aborts first.
 */
async function confirmIfEmpty(
  client: InstanceSource,
  { service, event, delayMs }: UnconfirmedEvent,
  signal: AbortSignal,
): Promise<InstanceListEvent | undefined> {
  if (event.type !== 'snapshot' || event.instances.length > 0) return event;
  await sleep(delayMs, undefined, { signal }).catch(() => {});
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      const { instances, revision, clusterEpoch } = await client.instances(service, { signal });
      const isUpToDate = clusterEpoch !== event.clusterEpoch || revision >= event.revision;
      if (isUpToDate) return { ...event, instances, revision, clusterEpoch };
    } catch (error) {
      if (signal.aborted) return undefined;
      if (!isRollcallError(error) || !error.retryable) throw error;
      if (isFirst)
        note(
          `rollcall: ${service}: the instance list appears empty, but the cluster has not confirmed it: ${error.message}`,
        );
    }
    await sleep(CONFIRM_RETRY_MS, undefined, { signal }).catch(() => {});
  }
  return undefined;
}

function applyEvent(list: InstanceList, event: InstanceListEvent): InstanceList {
  if (event.type === 'snapshot') return new InstanceList(event.instances);
  if (event.type === 'leave') list.delete(event.instance.id);
  else list.set(event.instance);
  return list;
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
  readonly type: RoutedChange['event']['type'] | 'changes';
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
  /** All instances after the change, in registration order, regardless of their state. */
  readonly instances: readonly InstanceJson[];
  /** The URLs that receive traffic after the change. */
  readonly urls: readonly string[];
}

export function toNotification(service: string, change: RoutedChange): Notification {
  const { event, clusterEpoch, instances, split } = change;
  const { type, revision, resync } = event;
  return {
    type,
    time: new Date(event.time).toISOString(),
    revision,
    service,
    ...(clusterEpoch ? { clusterEpoch } : {}),
    ...(resync ? { resync } : {}),
    ...('instance' in event ? { instance: toInstanceJson(event.instance) } : {}),
    ...(event.type === 'leave' ? { reason: event.reason } : {}),
    instances: instances.map(toInstanceJson),
    urls: getEndpointUrls(instances, split),
  };
}

/** Builds the notification for several merged changes, which contains only the final state. */
export function toMergedNotification(service: string, latestChange: RoutedChange): Notification {
  const { time, revision, clusterEpoch, instances, urls } = toNotification(service, latestChange);
  const epochField = clusterEpoch === undefined ? {} : { clusterEpoch };
  return { type: 'changes', time, revision, service, ...epochField, instances, urls };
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
export function getEndpointUrls(instances: readonly Instance[], split?: Split): string[] {
  const usableInstances = instances.filter(({ url }) => !/[\s\p{Cc}]/u.test(url));
  const endpoints = effectiveEndpoints(usableInstances, split, { maxWeight: 'none' });
  return [...new Set(endpoints.map(({ url }) => url))];
}

/**
 * A hook command: either an argument vector that is executed directly, or a string that runs in the
 * shell.
 */
type HookCommand = readonly string[] | string;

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

/** Exit code for a command that cannot be executed, following the shell convention. */
const EXIT_NOT_RUNNABLE = 126;
/** Grace period between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 5_000;

/**
 * Runs a hook command in its own process group. Ctrl-C therefore lets it finish, while a timeout or
 * the exit of this process also terminates its children. Resolves with the exit code, 128 plus the
 * signal number if a signal killed it, or 124 on timeout.
 */
export async function runHook(
  command: HookCommand,
  input: HookInput = {},
  timeoutMs = HOOK_MS_DEFAULT,
): Promise<number> {
  const hookProcess = trySpawn(command, input);
  if (hookProcess === undefined) return EXIT_NOT_RUNNABLE;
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
  return EXIT.timeout;
}

/**
 * Spawns the hook command. Returns undefined if the OS rejects it, for example because the
 * environment is too large.
 */
function trySpawn(
  command: HookCommand,
  { variables = {}, text = '' }: HookInput,
): GuardedCommand | undefined {
  const argv = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
  try {
    return startGuarded(argv, { ...process.env, ...variables }, text);
  } catch {
    return undefined;
  }
}

/** Describes a failed hook command, for example "./reload.sh exited with code 3". */
export function describeFailedHook(command: HookCommand, code: number, timeoutMs: number): string {
  const line = typeof command === 'string' ? command : command.join(' ');
  const timeoutNote = `: timed out (--exec-timeout is ${describeDuration(timeoutMs)})`;
  return `${line} exited with code ${code}${code === EXIT.timeout ? timeoutNote : ''}`;
}
