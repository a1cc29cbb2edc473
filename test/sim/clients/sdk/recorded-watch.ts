/** Wraps an SDK watch and records its events as the application receives them. */
import type { Tree, Watch, WatchEvent, WatchScopeName } from '../../../../src/client/index.js';
import { toEventBatch } from '../../../support/fault-injection/recorded-client.js';
import type { WatchRecorder } from '../../checkers/watch-recorder.js';
import type { Machine } from './machine.js';

export interface RecordedWatchOptions {
  /** The ID of the watch's session, or 0 for a watch outside any session. */
  readonly session: number;
  readonly path: string;
  readonly scope: WatchScopeName;
  readonly from: 'snapshot' | 'now' | number;
  readonly buffer?: number;
}

export interface RecordedWatch {
  readonly path: string;
  readonly watch: Watch;
  /** Returns how the watch ended: an error code or `closed`. Undefined while it is open. */
  readonly end: () => string | undefined;
}

/**
 * Starts a watch that records each event synchronously, so that the recorded order of responses and
 * events is the one that the application sees.
 */
export function watchImmediately(
  machine: Machine,
  tree: Tree,
  options: RecordedWatchOptions,
): RecordedWatch {
  const { record, watch } = startWatch(machine, tree, options);
  let end: string | undefined;
  watch.subscribe(
    (event) => recordEvent(record, event),
    (error) => {
      end = error?.code ?? 'closed';
      record.end(error?.code ?? 'closed');
    },
  );
  return { path: options.path, watch, end: () => end };
}

/**
 * Starts a watch that reads one event every `everyMs()` milliseconds, so that its buffer overflows.
 */
export function watchSlowly(
  machine: Machine,
  options: RecordedWatchOptions & { readonly everyMs: () => number },
): RecordedWatch {
  const { record, watch } = startWatch(machine, machine.client, options);
  const events = watch[Symbol.asyncIterator]();
  let end: string | undefined;
  const next = (): void => {
    void events.next().then(({ value, done }) => {
      if (done === true) {
        end = 'closed';
        return record.end('closed');
      }
      recordEvent(record, value);
      machine.time.after(options.everyMs(), next);
    });
  };
  next();
  return { path: options.path, watch, end: () => end };
}

function startWatch(
  machine: Machine,
  tree: Tree,
  { session, path, scope, from, buffer }: RecordedWatchOptions,
) {
  const record = machine.recorder.watch({ session, path, scope, start: from });
  machine.onDeath(() => record.abandon());
  return { record, watch: tree.watch(path, { scope, from, buffer }) };
}

function recordEvent(record: WatchRecorder, event: WatchEvent): void {
  if (event.type === 'snapshot') record.snapshot(event);
  else if (event.type === 'stale') record.stale();
  else if (event.type === 'live') record.bookmark(event.revision);
  else record.events(toEventBatch(event));
}
