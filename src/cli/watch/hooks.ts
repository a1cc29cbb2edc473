/**
 * Hooks of `rollcall watch`: running a command and posting to a webhook. Each hook watches the
 * service at its own pace and handles changes one at a time, in order. A failure is reported on
 * stderr and never stops the watch; stdout belongs to the command.
 *
 * Memory is bounded. While the command runs, only the latest change is buffered. With `each`, the
 * watch's own buffer is the limit, and on overflow the watch restarts with a resync snapshot.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { effectiveEndpoints } from '../../catalog/routing.js';
import { RollList } from '../../catalog/service-view.js';
import { systemRandom } from '../../client/core/random.js';
import type { Client, Instance, InstanceEvent } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { equalJitterDelayMs } from '../../lib/backoff.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { within } from '../../lib/time/timeout.js';
import { HOOK_MS_DEFAULT, HOOK_VARIABLE_BYTES_MAX } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { Split } from '../../model/split.js';
import { EXIT } from '../errors.js';
import { type GuardedCommand, startGuarded } from '../exec/run.js';
import { aborted } from '../exec/signals.js';
import { type InstanceRow, instanceRow } from '../json-output.js';
import { note } from '../output.js';
import { mergeByRevision, type SplitChange, splitChangesOf } from './splits.js';

export interface Hooks {
  readonly command?: HookCommand | undefined;
  /** Whether to run the command for every change, instead of only for the latest state. */
  readonly each: boolean;
  readonly debounceMs: number;
  /** Timeout for a single run of the command. */
  readonly timeoutMs: number;
  readonly webhook?: string | undefined;
}

/**
 * Runs the configured hooks for a service. Returns after `signal` aborts and the hooks in progress
 * have finished.
 */
export async function runHooks(
  client: Client,
  { service, hooks }: { readonly service: string; readonly hooks: Hooks },
  signal: AbortSignal,
): Promise<void> {
  const { command, webhook } = hooks;
  const changes = () => routedChangesOf(client, service, signal);
  const running: Promise<void>[] = [];
  if (command !== undefined) {
    const notices = hooks.each
      ? eachNotice(service, changes())
      : latestNotices(service, hooks, changes());
    running.push(runCommands(command, hooks.timeoutMs, notices, signal));
  }
  if (webhook !== undefined) running.push(postAll(webhook, eachNotice(service, changes()), signal));
  await Promise.all(running);
}

/** A change to a service's instances or split, together with the resulting instances and split. */
interface RoutedChange extends Omit<Change, 'event'> {
  readonly event: Change['event'] | SplitChange['event'];
  readonly split?: Split | undefined;
}

type Changes = AsyncIterable<RoutedChange>;

/**
 * Like `watchInstanceChanges`, but also yields each change of the split that changes the URLs to
 * call.
 */
async function* routedChangesOf(client: Client, service: string, signal: AbortSignal): Changes {
  const splits = splitChangesOf(client, service, signal);
  const first = await splits.next();
  if (first.done) return;
  let { split } = first.value;
  let last: Change | undefined;
  const changes = changesOf(client, service, signal);
  for await (const change of mergeByRevision<Change | SplitChange>(changes, splits)) {
    if ('instances' in change) {
      last = change;
      yield { ...change, split };
      continue;
    }
    const before = split;
    ({ split } = change);
    if (last === undefined || last.event.more === true) continue;
    if (!isDeepStrictEqual(urlsOf(last.instances, before), urlsOf(last.instances, split)))
      yield { ...last, ...change };
  }
}

async function* eachNotice(service: string, changes: Changes): AsyncGenerator<Notice> {
  for await (const change of changes) yield noticeOf(service, change);
}

async function* latestNotices(
  service: string,
  { debounceMs }: Hooks,
  changes: Changes,
): AsyncGenerator<Notice> {
  const isWhole = ({ event }: RoutedChange): boolean => event.more !== true;
  for await (const { value, isMerged } of latestOf([changes], debounceMs, isWhole)) {
    // Report a snapshot as a snapshot even if changes were merged into it, because that is more
    // informative than a generic `changes` event.
    const isOne = !isMerged || value.event.type === 'snapshot';
    yield isOne ? noticeOf(service, value) : mergedNotice(service, value);
  }
}

async function runCommands(
  command: HookCommand,
  timeoutMs: number,
  notices: AsyncIterable<Notice>,
  signal: AbortSignal,
): Promise<void> {
  for await (const notice of notices) {
    const code = await runHook(command, inputOf(notice), timeoutMs);
    if (code !== 0) {
      const what = describeFailedHook(command, code, timeoutMs);
      note(`rollcall: ${describeNotice(notice)}: ${what}`);
    }
    if (signal.aborted) return;
  }
}

export function inputOf(notice: Notice): HookInput {
  return { variables: noticeVariables(notice), text: `${JSON.stringify(notice)}\n` };
}

async function postAll(
  url: string,
  notices: AsyncIterable<Notice>,
  signal: AbortSignal,
): Promise<void> {
  for await (const notice of notices) {
    const undelivered = await postNotice(url, notice, { signal });
    if (undelivered !== undefined) {
      const { reason, tries } = undelivered;
      const after = `after ${tries} ${tries === 1 ? 'attempt' : 'attempts'}: ${reason}`;
      note(`rollcall: ${describeNotice(notice)}: not delivered to the webhook ${after}`);
    }
    if (signal.aborted) return;
  }
}

/**
 * A coalesced update for a consumer that is slower than its source. Only the latest value is
 * buffered, however many arrive. An intermediate state, which further events complete immediately,
 * is never delivered.
 */
export interface Latest<T> {
  readonly value: T;
  /** Whether earlier values were overwritten before the consumer took them. */
  readonly isMerged: boolean;
}

/**
 * Maximum number of debounce intervals to wait. After that, the latest value is delivered even if
 * changes keep arriving.
 */
const DEBOUNCE_TURNS_MAX = 10;

/**
 * Yields the latest value from any of the sources. The first value is yielded immediately; each
 * later one waits until no value has arrived for `debounceMs`.
 */
export async function* latestOf<T>(
  sources: readonly AsyncIterable<T>[],
  debounceMs: number,
  isWhole: (value: T) => boolean = () => true,
): AsyncGenerator<Latest<T>, void, undefined> {
  const slot = new Slot(isWhole);
  const filling = slot.fill(sources);
  // This promise is awaited after the loop. Until then, suppress the unhandled rejection; a failure
  // only ends the loop.
  filling.catch(() => {});
  for (let isFirst = true; await slot.untilFilled(); isFirst = false) {
    if (debounceMs > 0 && !isFirst) await slot.untilQuiet(debounceMs);
    yield slot.take();
  }
  await filling;
}

class Slot<T> {
  readonly #isWhole: (value: T) => boolean;
  #values: [T] | undefined;
  #count = 0;
  #isOver = false;
  #wake: () => void = () => {};

  constructor(isWhole: (value: T) => boolean) {
    this.#isWhole = isWhole;
  }

  /** Stores values from the sources until all of them have ended or one has failed. */
  async fill(sources: readonly AsyncIterable<T>[]): Promise<void> {
    try {
      await Promise.all(sources.map((source) => this.#fillFrom(source)));
    } finally {
      this.#isOver = true;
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
    while (!this.#isReady && !this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return this.#isReady;
  }

  get #isReady(): boolean {
    return this.#values !== undefined && this.#isWhole(this.#values[0]);
  }

  async untilQuiet(ms: number): Promise<void> {
    for (let turn = 0; turn < DEBOUNCE_TURNS_MAX && !this.#isOver; turn++) {
      const before = this.#count;
      await sleep(ms);
      if (this.#count === before && this.#isReady) return;
    }
  }

  take(): Latest<T> {
    const [value] = this.#values!;
    const isMerged = this.#count > 1;
    this.#values = undefined;
    this.#count = 0;
    return { value, isMerged };
  }
}

/**
 * Timeouts and retries for webhook delivery. Failed deliveries are retried, so a receiver may get a
 * notification twice and can deduplicate it by the idempotency-key header. Delivery never rejects,
 * and its total time is bounded because later changes wait behind it.
 */
export interface WebhookTiming {
  /** Timeout for a single attempt. */
  readonly timeoutMs: number;
  readonly tries: number;
  /** Delay before the second attempt. The delay doubles for each further attempt, with jitter. */
  readonly pauseMs: number;
  readonly pauseMsMax: number;
}

/**
 * Default webhook timing, about one minute in total. That covers a restart of the receiver, while a
 * dead receiver delays later changes no longer than that.
 */
const WEBHOOK_TIMING: WebhookTiming = {
  timeoutMs: 5_000,
  tries: 8,
  pauseMs: 250,
  pauseMsMax: 8_000,
};

/** Why a webhook delivery failed, or undefined if it succeeded. */
type Undelivered = { readonly reason: string; readonly tries: number } | undefined;

export async function postNotice(
  url: string,
  notice: Notice,
  { timing = WEBHOOK_TIMING, signal }: { readonly timing?: WebhookTiming; signal: AbortSignal },
): Promise<Undelivered> {
  const backoff = { baseMs: timing.pauseMs, maxMs: timing.pauseMsMax };
  for (let tries = 1; ; tries++) {
    const failure = await post(url, notice, timing.timeoutMs);
    if (failure === undefined) return undefined;
    const { reason } = failure;
    if (failure.isFinal || tries >= timing.tries || signal.aborted) return { reason, tries };
    const pauseMs = equalJitterDelayMs(backoff, tries - 1, systemRandom);
    await sleep(pauseMs, undefined, { signal }).catch(() => {});
  }
}

/**
 * Makes one POST to the webhook. Returns undefined on success, or the failure; `isFinal` means that
 * a retry would fail too.
 */
async function post(url: string, notice: Notice, timeoutMs: number) {
  try {
    const response = await fetch(url, {
      method: 'POST',
      headers: headersOf(notice),
      body: JSON.stringify(notice),
      redirect: 'manual',
      signal: AbortSignal.timeout(timeoutMs),
    });
    await response.body?.cancel();
    if (response.ok) return undefined;
    return { reason: `HTTP status ${response.status}`, isFinal: response.status < 500 };
  } catch (error) {
    return { reason: describeProblem(error, timeoutMs), isFinal: false };
  }
}

/**
 * Builds the webhook request headers. The idempotency key includes the event and the cluster epoch,
 * because several changes can share a revision and two clusters can use the same revisions.
 */
function headersOf({
  type,
  service,
  instance,
  revision,
  clusterEpoch,
}: Notice): Record<string, string> {
  const what = instance === undefined ? type : `${type}/${instance.id}`;
  const whose = clusterEpoch === undefined ? '' : `/${clusterEpoch}`;
  return {
    'content-type': 'application/json',
    'user-agent': 'rollcall-watch',
    'rollcall-revision': String(revision),
    'idempotency-key': encodeURI(`${service}/${revision}/${what}${whose}`),
  };
}

function describeProblem(error: unknown, timeoutMs: number): string {
  if (error instanceof Error && error.name === 'TimeoutError')
    return `timed out after ${timeoutMs} ms`;
  const cause = (error as { readonly cause?: NodeJS.ErrnoException }).cause;
  return cause?.code ?? String(error);
}

/** The subset of the client that is needed to watch a service's instances. */
export type Roll = Pick<Client, 'watchInstances' | 'instances'>;

type Movement = InstanceEvent & { readonly type: 'snapshot' | 'join' | 'change' | 'leave' };

export interface Change {
  readonly event: Movement;
  /** The cluster epoch that the event's revision belongs to. */
  readonly clusterEpoch?: string | undefined;
  /** The instances after the change, in registration order. */
  readonly instances: readonly Instance[];
}

/** Sentinel below all revisions. It is -1 because a new cluster is at revision 0. */
const NOTHING_KNOWN = -1;
const CONFIRM_RETRY_MS = 1_000;
/**
 * How long to wait before confirming an empty instance list after the cluster epoch changed, so
 * that live servers can register with the new cluster.
 */
const REGISTER_AGAIN_MS = 3_000;

/**
 * Yields a service's instance list, then every change to it. After missed events, yields the list
 * again as a resync snapshot. Ends when `signal` aborts.
 *
 * Invariant: the list is empty only if the log recorded the departure of its last instance, or a
 * linearizable read confirmed it. A lost connection or a lagging member never empties the list.
 */
export async function* changesOf(
  client: Roll,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<Change, void, undefined> {
  let list = new RollList();
  let known = NOTHING_KNOWN;
  let clusterEpoch: string | undefined;
  for await (const event of client.watchInstances(service, { signal })) {
    if (!isMovement(event)) continue;
    const isElsewhere = event.type === 'snapshot' && event.clusterEpoch !== clusterEpoch;
    // Revisions from different cluster epochs are not comparable, so reset the confirmed revision.
    if (isElsewhere) known = NOTHING_KNOWN;
    if (event.revision <= known) continue;
    const afterMs = isElsewhere && event.resync ? REGISTER_AGAIN_MS : 0;
    const sure = await confirmed(client, { service, event, afterMs }, signal);
    if (sure === undefined) return;
    // The confirming read may be ahead of the watch. Skip the watch events that it already covers.
    if (sure !== event) known = sure.revision;
    if (sure.type === 'snapshot') clusterEpoch = sure.clusterEpoch;
    list = after(list, sure);
    yield { event: sure, clusterEpoch, instances: list.instances };
  }
}

/**
 * Returns whether an event updates the instance list. Synthetic changes computed during a resync
 * are skipped, because the snapshot that follows covers them.
 */
function isMovement(event: InstanceEvent): event is Movement {
  if (event.type === 'stale' || event.type === 'live') return false;
  return event.type === 'snapshot' || !event.resync;
}

interface Doubted {
  readonly service: string;
  readonly event: Movement;
  readonly afterMs: number;
}

/**
 * Confirms an empty snapshot with a linearizable read, and returns the result of that read. Other
 * events are returned unchanged. Returns undefined if the signal aborts first.
 */
async function confirmed(
  client: Roll,
  { service, event, afterMs }: Doubted,
  signal: AbortSignal,
): Promise<Movement | undefined> {
  if (event.type !== 'snapshot' || event.instances.length > 0) return event;
  await sleep(afterMs, undefined, { signal }).catch(() => {});
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      const { instances, revision, clusterEpoch } = await client.instances(service, { signal });
      const isLater = clusterEpoch !== event.clusterEpoch || revision >= event.revision;
      if (isLater) return { ...event, instances, revision, clusterEpoch };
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

function after(list: RollList, event: Movement): RollList {
  if (event.type === 'snapshot') return new RollList(event.instances);
  if (event.type === 'leave') list.delete(event.instance.id);
  else list.set(event.instance);
  return list;
}

/**
 * The notification that hook commands and webhooks receive for a change, as JSON and environment
 * variables. Fields may be added, but never renamed or removed. Untrusted values such as addresses
 * and tags reach a shell only as data.
 */
export interface Notice {
  /**
   * The event type. `changes` means that several changes were merged, and `instances` is their
   * result.
   */
  readonly type: RoutedChange['event']['type'] | 'changes';
  readonly time: string;
  readonly revision: number;
  readonly service: string;
  /**
   * The cluster epoch that the revision belongs to. Revisions from different epochs must not be
   * compared.
   */
  readonly clusterEpoch?: string;
  /** Set on a resync, when changes may have been missed. */
  readonly resync?: true;
  readonly instance?: InstanceRow;
  readonly reason?: string;
  /** All instances after the change, in registration order, regardless of their state. */
  readonly instances: readonly InstanceRow[];
  /** The URLs that receive traffic after the change. */
  readonly urls: readonly string[];
}

export function noticeOf(service: string, change: RoutedChange): Notice {
  const { event, clusterEpoch, instances, split } = change;
  const { type, revision, resync } = event;
  return {
    type,
    time: new Date(event.time).toISOString(),
    revision,
    service,
    ...(clusterEpoch ? { clusterEpoch } : {}),
    ...(resync ? { resync } : {}),
    ...('instance' in event ? { instance: instanceRow(event.instance) } : {}),
    ...(event.type === 'leave' ? { reason: event.reason } : {}),
    instances: instances.map(instanceRow),
    urls: urlsOf(instances, split),
  };
}

/** Builds the notification for several merged changes, which contains only the final state. */
export function mergedNotice(service: string, latest: RoutedChange): Notice {
  const { time, revision, clusterEpoch, instances, urls } = noticeOf(service, latest);
  const whose = clusterEpoch === undefined ? {} : { clusterEpoch };
  return { type: 'changes', time, revision, service, ...whose, instances, urls };
}

/** Formats a notification for error messages, for example "join web/blue, rev 118". */
export function describeNotice({ type, service, instance, revision }: Notice): string {
  const who = instance === undefined ? service : `${service}/${instance.id}`;
  return `${type} ${who}, rev ${revision}`;
}

/**
 * Returns the environment variables for a hook command. Lists that are too long for a variable are
 * omitted; the command can read them from standard input.
 */
export function noticeVariables(notice: Notice): Record<string, string | undefined> {
  return {
    ROLLCALL_EVENT: notice.type,
    ROLLCALL_SERVICE: notice.service,
    ROLLCALL_ID: notice.instance?.id ?? '',
    ROLLCALL_REASON: notice.reason ?? '',
    ROLLCALL_REVISION: String(notice.revision),
    ROLLCALL_INSTANCES: unlessTooLong(JSON.stringify(notice.instances)),
    ROLLCALL_URLS: unlessTooLong(notice.urls.join(' ')),
  };
}

function unlessTooLong(text: string): string | undefined {
  return Buffer.byteLength(text) > HOOK_VARIABLE_BYTES_MAX ? undefined : text;
}

/**
 * Returns the endpoint URLs for a consumer that does not support weights. Workers that share a port
 * appear once. A URL with whitespace or control characters is omitted, because a shell would split
 * it and no client could use it.
 */
export function urlsOf(instances: readonly Instance[], split?: Split): string[] {
  const usable = instances.filter(({ url }) => !/[\s\p{Cc}]/u.test(url));
  const endpoints = effectiveEndpoints(usable, split, { maxWeight: 'none' });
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
const NOT_RUNNABLE = 126;
/** Grace period between SIGTERM and SIGKILL. */
const LAST_WORDS_MS = 5_000;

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
  const run = started(command, input);
  if (run === undefined) return NOT_RUNNABLE;
  const ends = input.signal === undefined ? [run.ended] : [run.ended, aborted(input.signal)];
  const code = await within(systemTime, timeoutMs, Promise.race(ends));
  if (code !== undefined) return code;
  // Terminate the command, because a hung hook would block all later changes.
  run.signal('SIGTERM', true);
  const last = await within(systemTime, LAST_WORDS_MS, run.ended);
  if (last === undefined) run.signal('SIGKILL', true);
  await run.ended;
  return EXIT.timeout;
}

/**
 * Spawns the hook command. Returns undefined if the OS rejects it, for example because the
 * environment is too large.
 */
function started(
  command: HookCommand,
  { variables = {}, text = '' }: HookInput,
): GuardedCommand | undefined {
  const words = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
  try {
    return startGuarded(words, { ...process.env, ...variables }, text);
  } catch {
    return undefined;
  }
}

/** Describes a failed hook command, for example "./reload.sh exited with code 3". */
export function describeFailedHook(command: HookCommand, code: number, timeoutMs: number): string {
  const line = typeof command === 'string' ? command : command.join(' ');
  const late = `: timed out (--exec-timeout is ${describeDuration(timeoutMs)})`;
  return `${line} exited with code ${code}${code === EXIT.timeout ? late : ''}`;
}
