/**
 * Streams a service to one client as server-sent events: a snapshot of its instances, then each
 * change. All clients that watch or poll the service share one cached state, and each reads at its
 * own pace. A client that falls behind gets the missed changes, or a resync snapshot.
 */
import type { Followed } from '../../../api/cache/materializer.js';
import type { RollSet } from '../../../catalog/catalog-reader.js';
import type { RollChange } from '../../../catalog/changes.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  isUnrouted,
  registeredView,
} from '../../../catalog/effective-view.js';
import { passes } from '../../../catalog/filter.js';
import type { Time } from '../../../lib/environment.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import type { Instance, InstanceFilter } from '../../../model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX } from '../../../model/limits.js';
import { settingsMessage } from '../../../rpc/convert.js';
import { toJson } from '../../../rpc/json.js';
import { type EncodedText, EventStream, encodeText } from '../event-stream.js';
import { instancesTexts, instanceText } from './instance-json.js';
import { partyOf, type Request } from './request.js';
import type { Parts } from './route.js';
import { type EventId, eventText, seenBy } from './sse-format.js';

export function followService(
  c: Request,
  parts: Parts,
  filter: InstanceFilter | undefined,
): Promise<Response> {
  const { ports, fault } = parts.context;
  const party = partyOf(c);
  const telling = new Telling(filter, seenBy(c));
  const stream = new EventStream(c, parts.streams);
  const fail = (error: unknown) => stream.fail(isRollcallError(error) ? error : fault(error));
  let go = (): void => {};
  try {
    const roll = parts.rolls.follow(c.req.param('service')!, party, () => go());
    stream.signal.addEventListener('abort', () => roll.stop(), { once: true });
    caughtUp(roll, telling, ports).then(() => {
      go = pump(stream, roll, telling, fail);
      // Resume in a later event-loop iteration, so that sending ten thousand instances does not
      // block other clients.
      stream.onRoom = () => ports.defer(go);
      go();
    }, fail);
  } catch (error) {
    fail(error);
  }
  return stream.answer;
}

/**
 * Returns a function that writes pending events until the client is up to date or its send buffer
 * is full.
 */
function pump(
  stream: EventStream,
  roll: Followed<RollSet>,
  telling: Telling,
  fail: (error: unknown) => void,
): () => void {
  let texts: Iterator<string | EncodedText> | undefined;
  return () => {
    try {
      while (!stream.isFull && !stream.isOver) {
        if (texts === undefined) {
          const set = roll.show();
          if (telling.knows(set)) return;
          texts = telling.of(set);
        }
        const next = texts.next();
        if (next.done === true) texts = undefined;
        else stream.write(next.value);
      }
    } catch (error) {
      fail(error);
    }
  };
}

/**
 * How long to wait for this member to catch up with a revision that the client has seen on another
 * member.
 */
const BEHIND_MS_MAX = 5_000;
const BEHIND_STEP_MS = 100;

async function caughtUp(roll: Followed<RollSet>, telling: Telling, { after }: Time): Promise<void> {
  await roll.known();
  for (let waitedMs = 0; telling.isAhead(roll.show()); waitedMs += BEHIND_STEP_MS) {
    if (waitedMs >= BEHIND_MS_MAX) throw behind();
    await new Promise<void>((resolve) => void after(BEHIND_STEP_MS, resolve));
  }
}

function behind(): RollcallError {
  const text = 'this member has not yet caught up with the revision you last saw: retry the request';
  return new RollcallError('BEHIND', text);
}

const TYPES: Readonly<Record<RollChange['type'], string>> = {
  join: 'JOIN',
  change: 'CHANGE',
  leave: 'LEAVE',
};

/**
 * The encoded changes of one revision, keyed by its first change and shared by all unfiltered
 * clients.
 */
const toAll = new WeakMap<RollChange, EncodedText>();

class Telling {
  readonly #filter: InstanceFilter | undefined;
  readonly #seen: EventId | undefined;
  /** The state of the service that was sent last. */
  #last: RollSet | undefined;
  /** The client's effective view, or undefined while it equals the registered list. */
  #view: EffectiveView | undefined;
  #settings: RollSet['settings'] | undefined;
  /** The IDs of the instances that the client knows about. Tracked only if there is a filter. */
  #known = new Set<string>();

  constructor(filter: InstanceFilter | undefined, seen: EventId | undefined) {
    this.#filter = filter;
    this.#seen = seen;
  }

  /** Returns whether the client has seen a revision that this member has not applied yet. */
  isAhead({ clusterEpoch, revision, changed }: RollSet): boolean {
    return (
      this.#seen?.history === clusterEpoch && this.#seen.revision > Math.max(revision, changed)
    );
  }

  knows({ changed }: RollSet): boolean {
    return changed === this.#last?.changed;
  }

  /** Yields the events that bring the client up to date. A large event is yielded in chunks. */
  *of(set: RollSet): Generator<string | EncodedText> {
    const { changed, clusterEpoch, settings } = set;
    const missed = this.#missed(set);
    if (missed === undefined) yield* this.#snapshot(set);
    else if (this.#view === undefined && isUnrouted(set))
      yield* this.#changes(missed, clusterEpoch);
    else yield* this.#effectiveChanges(set, missed);
    this.#last = set;
    if (settings === this.#settings) return;
    this.#settings = settings;
    const { version, revision } = settings;
    const message = settingsMessage(settings, { version, revision });
    const id = { history: clusterEpoch, revision: changed };
    yield eventText('settings', JSON.stringify(toJson('ServiceSettings', message)), id);
  }

  /**
   * Returns the changes that the client has missed, or undefined if it needs a snapshot. A filtered
   * client that reconnects always needs one, because the instances it knew before are not recorded.
   */
  #missed(set: RollSet): readonly RollChange[] | undefined {
    if (this.#last !== undefined) return set.since(this.#last.changed);
    if (this.#filter !== undefined || this.#seen?.history !== set.clusterEpoch) return undefined;
    const { revision } = this.#seen;
    // The weights that the client has from an earlier stream are unknown.
    if (!isUnrouted(set) || set.settings.revision > revision) return undefined;
    return revision === set.changed ? [] : set.since(revision);
  }

  /** Records what the client is about to have. */
  #remember(set: RollSet, view: EffectiveView): void {
    this.#view = isUnrouted(set) ? undefined : view;
    const isTracked = this.#filter !== undefined && this.#view === undefined;
    this.#known = new Set(isTracked ? view.entries.keys() : []);
  }

  *#effectiveChanges(set: RollSet, missed: readonly RollChange[]): Generator<string> {
    const from = this.#view ?? registeredView(this.#last!, this.#filter);
    const view = effectiveView(set, this.#filter, from);
    this.#remember(set, view);
    const changes = changesBetween(from, view, { service: set, missed });
    if (changes.length === 0) return;
    const { clusterEpoch, changed: revision } = set;
    yield `id: ${clusterEpoch}:${revision}\nevent: changes\ndata: {"revision":${revision},"changes":[`;
    for (let i = 0; i < changes.length; i += HTTP_INSTANCES_AT_ONCE_MAX) {
      const piece = changes.slice(i, i + HTTP_INSTANCES_AT_ONCE_MAX);
      yield `${i === 0 ? '' : ','}${piece.map(changeText).join(',')}`;
    }
    yield ']}\n\n';
  }

  /**
   * Yields a snapshot event. If it is flagged as a resync, it replaces the client's earlier state.
   */
  *#snapshot(set: RollSet): Generator<string> {
    const { changed: revision, clusterEpoch } = set;
    const isFirst = this.#last === undefined;
    const marked = !isFirst || this.#seen !== undefined;
    const epochChanged = isFirst && marked && this.#seen?.history !== clusterEpoch;
    const view = effectiveView(set, this.#filter, this.#view);
    this.#remember(set, view);
    yield `id: ${clusterEpoch}:${revision}\nevent: snapshot\ndata: {"instances":[`;
    yield* instancesTexts(view.instances);
    yield `],"revision":${revision},"resync":${marked},"epochChanged":${epochChanged}}\n\n`;
  }

  *#changes(changes: readonly RollChange[], history: string): Generator<string | EncodedText> {
    for (let from = 0; from < changes.length; ) {
      const { revision } = changes[from]!;
      const next = changes.findIndex((change, i) => i > from && change.revision !== revision);
      const end = next < 0 ? changes.length : next;
      const group = changes.slice(from, end);
      const text =
        this.#filter === undefined
          ? textToAll(group, history)
          : changesText(this.#passing(group, this.#filter), history);
      if (text !== undefined) yield text;
      from = end;
    }
  }

  /**
   * Translates changes for a filtered client: an instance joins when it starts to match the filter
   * and leaves when it stops.
   */
  #passing(changes: readonly RollChange[], filter: InstanceFilter): readonly RollChange[] {
    return changes.flatMap((change): RollChange | readonly [] => {
      const { instance, revision } = change;
      const isThere = change.type !== 'leave' && passes(instance, filter);
      const wasKnown = this.#known.has(instance.id);
      if (isThere) this.#known.add(instance.id);
      else this.#known.delete(instance.id);
      if (isThere) return { type: wasKnown ? 'change' : 'join', instance, revision };
      if (!wasKnown) return [];
      return change.type === 'leave'
        ? change
        : { type: 'leave', instance, revision, reason: 'filtered' };
    });
  }
}

function textToAll(changes: readonly RollChange[], history: string): EncodedText | undefined {
  const [first] = changes;
  const known = toAll.get(first!);
  if (known !== undefined) return known;
  const text = changesText(changes, history);
  if (text === undefined) return undefined;
  const encoded = encodeText(text);
  toAll.set(first!, encoded);
  return encoded;
}

function changesText(changes: readonly RollChange[], history: string): string | undefined {
  const [first] = changes;
  if (first === undefined) return undefined;
  const { revision } = first;
  const shown = changes.map(changeText).join(',');
  const data = `{"revision":${revision},"changes":[${shown}]}`;
  return eventText('changes', data, { history, revision });
}

function changeText(change: RollChange): string {
  const reason = change.type === 'leave' ? change.reason : '';
  const instance: Instance = change.instance;
  return `{"type":"${TYPES[change.type]}","instance":${instanceText(instance)},"reason":"${reason}"}`;
}
