/**
 * What a watch does by itself: runs a command, posts to a webhook. Each follows the service at its own pace,
 * one change at a time and in order; a failure is told and never ends the watch. What is said goes to stderr:
 * stdout is the command's. Bounds: the command holds one change (the latest) besides its own, or with `each`
 * what the watch buffers; past that the watch itself starts again with a marked snapshot.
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
  /** Run it for every change, not for the latest state. */
  readonly each: boolean;
  readonly debounceMs: number;
  /** Of one run of the command. */
  readonly timeoutMs: number;
  readonly webhook?: string | undefined;
}

/** Ends when `signal` aborts, after what is under way. */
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

/** A change of the instances or of the split, with both as they are after it. */
interface RoutedChange extends Omit<Change, 'event'> {
  readonly event: Change['event'] | SplitChange['event'];
  readonly split?: Split | undefined;
}

type Changes = AsyncIterable<RoutedChange>;

/** Like `changesOf`, and also yields each change of the split that changes the URLs to call. */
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
    // A list that is whole by itself says more than that there were several changes.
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
      const after = `after ${tries} ${tries === 1 ? 'try' : 'tries'}: ${reason}`;
      note(`rollcall: ${describeNotice(notice)}: not delivered to the webhook ${after}`);
    }
    if (signal.aborted) return;
  }
}

/**
 * Changes for one who is slower than they come: whenever it asks, it gets the latest state. One change is held, however
 * many come. A state that others complete at once is not shown.
 */
export interface Latest<T> {
  readonly value: T;
  /** Others came before it that were not taken. */
  readonly isMerged: boolean;
}

/** Changes that never pause are passed on all the same, after this many times the pause. */
const DEBOUNCE_TURNS_MAX = 10;

/** Of all sources. The first one comes at once; of the others each waits until none came for `debounceMs`. */
export async function* latestOf<T>(
  sources: readonly AsyncIterable<T>[],
  debounceMs: number,
  isWhole: (value: T) => boolean = () => true,
): AsyncGenerator<Latest<T>, void, undefined> {
  const slot = new Slot(isWhole);
  const filling = slot.fill(sources);
  // Awaited at the end; until then its failure only ends the loop.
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

  /** Until all are over, or one has failed. */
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

  /** False when nothing will come any more. */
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
 * Tells an HTTP server of a change, and tries again when it could not be told: what failed once may go well
 * later, so a receiver can hear of a change twice and knows it by its headers. Never rejects, and never tries
 * for longer than a bound, because the changes behind it wait.
 */
export interface WebhookTiming {
  /** Of one try. */
  readonly timeoutMs: number;
  readonly tries: number;
  /** Before the second try; each further one waits twice as long, with jitter. */
  readonly pauseMs: number;
  readonly pauseMsMax: number;
}

/** A minute at most: a restart of the receiver is survived, one that is gone holds up the rest no longer. */
const WEBHOOK_TIMING: WebhookTiming = {
  timeoutMs: 5_000,
  tries: 8,
  pauseMs: 250,
  pauseMsMax: 8_000,
};

/** undefined: it was taken. */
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

/** `isFinal`: the same request would fail again. */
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
    return { reason: `answered with status ${response.status}`, isFinal: response.status < 500 };
  } catch (error) {
    return { reason: describeProblem(error, timeoutMs), isFinal: false };
  }
}

/** Several changes may share a revision, and two clusters have the same ones; the key tells them apart. */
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
    return `no answer in ${timeoutMs} ms`;
  const cause = (error as { readonly cause?: NodeJS.ErrnoException }).cause;
  return cause?.code ?? String(error);
}

/** What it needs of a client. */
export type Roll = Pick<Client, 'watchInstances' | 'instances'>;

type Movement = InstanceEvent & { readonly type: 'snapshot' | 'join' | 'change' | 'leave' };

export interface Change {
  readonly event: Movement;
  /** Whose its revision is. */
  readonly clusterEpoch?: string | undefined;
  /** After it, in the order of joining. */
  readonly instances: readonly Instance[];
}

/** Below all revisions: an untouched cluster is at 0. */
const NOTHING_KNOWN = -1;
const CONFIRM_RETRY_MS = 1_000;
/** Servers that live register with a cluster that took the place of theirs; an empty list waits for them. */
const REGISTER_AGAIN_MS = 3_000;

/**
 * The list first, then every change; after a gap the list again, marked. Ends when `signal` aborts. Invariant: a list is empty only when
 * its last instance left in the log, or when a linearizable read has confirmed it: neither a lost connection nor a member that lags ever
 * empties it.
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
    // Of revisions of another history nothing is known.
    if (isElsewhere) known = NOTHING_KNOWN;
    if (event.revision <= known) continue;
    const afterMs = isElsewhere && event.resync ? REGISTER_AGAIN_MS : 0;
    const sure = await confirmed(client, { service, event, afterMs }, signal);
    if (sure === undefined) return;
    // What a later read has shown already is not shown again.
    if (sure !== event) known = sure.revision;
    if (sure.type === 'snapshot') clusterEpoch = sure.clusterEpoch;
    list = after(list, sure);
    yield { event: sure, clusterEpoch, instances: list.instances };
  }
}

/** Differences that were worked out after a gap are left to the list that follows them. */
function isMovement(event: InstanceEvent): event is Movement {
  if (event.type === 'stale' || event.type === 'live') return false;
  return event.type === 'snapshot' || !event.resync;
}

interface Doubted {
  readonly service: string;
  readonly event: Movement;
  readonly afterMs: number;
}

/** An empty list is believed once a linearizable read says the same or better. undefined: given up. */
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
          `rollcall: ${service}: the list looks empty, and the cluster has not confirmed it: ${error.message}`,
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
 * A change as commands and webhooks are told of it: JSON, and environment variables. Fields may be added but never
 * renamed or removed. What others wrote (addresses, tags) reaches a shell only as data.
 */
export interface Notice {
  /** `changes`: several at once, of which the list is the outcome. */
  readonly type: RoutedChange['event']['type'] | 'changes';
  readonly time: string;
  readonly revision: number;
  readonly service: string;
  /** Whose the revision is: of two histories they are never to be compared. */
  readonly clusterEpoch?: string;
  /** Present after a gap in which changes may have been missed. */
  readonly resync?: true;
  readonly instance?: InstanceRow;
  readonly reason?: string;
  /** After it, in the order of joining, whatever their state. */
  readonly instances: readonly InstanceRow[];
  /** The URLs that receive traffic after it. */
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

/** Of several changes only the outcome counts. */
export function mergedNotice(service: string, latest: RoutedChange): Notice {
  const { time, revision, clusterEpoch, instances, urls } = noticeOf(service, latest);
  const whose = clusterEpoch === undefined ? {} : { clusterEpoch };
  return { type: 'changes', time, revision, service, ...whose, instances, urls };
}

/** "join web/blue, rev 118". */
export function describeNotice({ type, service, instance, revision }: Notice): string {
  const who = instance === undefined ? service : `${service}/${instance.id}`;
  return `${type} ${who}, rev ${revision}`;
}

/** Lists that are too long for a variable are left out: standard input has them. */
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
 * The URLs of the endpoints, for a reader that takes no weights. Workers that share a port count
 * once. A URL that a shell would split is left out: no client could use it either.
 */
export function urlsOf(instances: readonly Instance[], split?: Split): string[] {
  const usable = instances.filter(({ url }) => !/[\s\p{Cc}]/u.test(url));
  const endpoints = effectiveEndpoints(usable, split, { maxWeight: 'none' });
  return [...new Set(endpoints.map(({ url }) => url))];
}

/** The words of a command line, run as they are. A text goes through the shell. */
type HookCommand = readonly string[] | string;

/** What it is told: besides our own variables, and all of its standard input. */
interface HookInput {
  readonly variables?: NodeJS.ProcessEnv;
  readonly text?: string;
  /** Terminates the command early, as its timeout would. */
  readonly signal?: AbortSignal;
}

/** As shells have it. */
const NOT_RUNNABLE = 126;
/** From being asked to end until it is ended. */
const LAST_WORDS_MS = 5_000;

/**
 * In a group of its own: Ctrl-C lets it finish, and the end of its time, or ours, is the end of what it started, too. Resolves with its
 * exit code; 128 + the number of the signal that ended it; 124 when it was ended because it took too long.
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
  // The changes behind one that hangs would never be acted on.
  run.signal('SIGTERM', true);
  const last = await within(systemTime, LAST_WORDS_MS, run.ended);
  if (last === undefined) run.signal('SIGKILL', true);
  await run.ended;
  return EXIT.timeout;
}

/** undefined: the system refuses it, as with more variables than it takes. */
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

/** "`./reload.sh` ended with 3". */
export function describeFailedHook(command: HookCommand, code: number, timeoutMs: number): string {
  const line = typeof command === 'string' ? command : command.join(' ');
  const late = `: it took longer than --exec-timeout, ${describeDuration(timeoutMs)}`;
  return `${line} ended with ${code}${code === EXIT.timeout ? late : ''}`;
}
