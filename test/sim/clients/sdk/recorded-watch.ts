/** A watch of the SDK, written down as its application is shown it. */
import type { Tree, Watch, WatchEvent, WatchScopeName } from '../../../../src/client/index.js';
import { toEventBatch } from '../../../support/rig-recorded.js';
import type { WatchRecorder } from '../../checkers/watch-recorder.js';
import type { Machine } from './machine.js';

export interface WatchTerms {
  /** 0: outside of any session. */
  readonly session: number;
  readonly path: string;
  readonly scope: WatchScopeName;
  readonly from: 'snapshot' | 'now' | number;
  readonly buffer?: number;
}

export interface RecordedWatch {
  readonly path: string;
  readonly watch: Watch;
  /** The error's code, or `closed`. */
  readonly end: () => string | undefined;
}

/** Told at once, so that the order among answers and events is the application's. */
export function watchAtOnce(machine: Machine, tree: Tree, terms: WatchTerms): RecordedWatch {
  const { record, watch } = begin(machine, tree, terms);
  let end: string | undefined;
  watch.subscribe(
    (event) => take(record, event),
    (error) => {
      end = error?.code ?? 'closed';
      record.end(error?.code ?? 'closed');
    },
  );
  return { path: terms.path, watch, end: () => end };
}

/** Looks at an event only every so often, as the caller says each time: its buffer runs over. */
export function watchSlowly(
  machine: Machine,
  terms: WatchTerms & { readonly everyMs: () => number },
): RecordedWatch {
  const { record, watch } = begin(machine, machine.client, terms);
  const events = watch[Symbol.asyncIterator]();
  let end: string | undefined;
  const next = (): void => {
    void events.next().then(({ value, done }) => {
      if (done === true) {
        end = 'closed';
        return record.end('closed');
      }
      take(record, value);
      machine.time.after(terms.everyMs(), next);
    });
  };
  next();
  return { path: terms.path, watch, end: () => end };
}

function begin(machine: Machine, tree: Tree, { session, path, scope, from, buffer }: WatchTerms) {
  const record = machine.recorder.watch({ session, path, scope, start: from });
  machine.onDeath(() => record.abandon());
  return { record, watch: tree.watch(path, { scope, from, buffer }) };
}

function take(record: WatchRecorder, event: WatchEvent): void {
  if (event.type === 'snapshot') record.snapshot(event);
  else if (event.type === 'stale') record.stale();
  else if (event.type === 'live') record.bookmark(event.revision);
  else record.events(toEventBatch(event));
}
