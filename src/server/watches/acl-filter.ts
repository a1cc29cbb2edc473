/**
 * What of a batch of events a connection may see. Each event is checked against the access list that its
 * node had when it happened and the one it has now (contract W11), and against the lists on the way to it,
 * as a listing would be. Connections with the same identities share what is left, so that a door encodes it
 * once for them too.
 */

import { isInstancePath, placeData } from '../../codec/instance.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import type { EventBatch, TreeEvent } from '../../model/event.js';
import { asRevision, NO_SESSION, type SessionId } from '../../model/ids.js';
import { HISTORY_EVENTS_MAX } from '../../model/limits.js';
import { type NodeStat, READ, type TreeNode } from '../../model/node.js';
import { parentPath } from '../../model/path.js';
import type { Tree } from '../../state/state-machine.js';
import type { WatchScope } from '../service.js';
import type { Channel, Watch } from './watch.js';

export class Visibility {
  readonly #tree: Tree;
  /** By place and identities, undefined where nothing is left; as lists stand at a revision. */
  #cut = new WeakMap<EventBatch, Map<string, EventBatch | undefined>>();
  #cutAt = 0;
  /** Lists that nodes had when they last went: the history still tells of what was below them. */
  readonly #gone = new Recent<string, number>(HISTORY_EVENTS_MAX);

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /** Must see all events, before they are shown to anybody. */
  note(events: readonly TreeEvent[]): void {
    for (const { type, path, aclId } of events) {
      if (type !== 'deleted') continue;
      if (aclId !== 0) this.#gone.set(path, aclId);
      else if (this.#gone.size > 0) this.#gone.delete(path);
    }
  }

  /** Whether everyone who watches there may see all of it: the common case. */
  isOpen(batch: EventBatch, channel: Channel): boolean {
    if (!this.#tree.isRestricted) return true;
    return (
      this.#tree.rights.mode !== 'enforce' &&
      batch.events.every(this.#seen(channel, (aclId) => aclId === 0))
    );
  }

  /** The same batch when all of it may be seen, undefined when nothing may. */
  ofBatch(batch: EventBatch, watch: Watch): EventBatch | undefined {
    const { channel, subscriber } = watch;
    if (this.isOpen(batch, channel)) return batch;
    if (this.#isRegistrants(watch)) return this.#forRegistrant(batch, watch);
    if (this.#cutAt !== this.#tree.revision) {
      this.#cut = new WeakMap();
      this.#cutAt = this.#tree.revision;
    }
    const known = this.#cut.get(batch) ?? new Map<string, EventBatch | undefined>();
    this.#cut.set(batch, known);
    const key = `${channel.key}\n${subscriber.speaker.identityKey}`;
    if (!known.has(key)) known.set(key, this.#cutFor(batch, watch));
    return known.get(key);
  }

  #isRegistrants({ subscriber, channel }: Watch): boolean {
    const { rights } = this.#tree;
    return rights.mode === 'enforce' && mayFollow(rights, subscriber.speaker.identities, channel);
  }

  /** Nobody else has the node: nothing is kept for others. */
  #forRegistrant(batch: EventBatch, { subscriber, channel }: Watch): EventBatch | undefined {
    const { identities, session } = subscriber.speaker;
    const events = this.#seenBy(identities, batch, channel);
    if (events.length === 0) return undefined;
    return { revision: batch.revision, events: events.map((event) => eventFor(session, event)) };
  }

  #cutFor(batch: EventBatch, { subscriber, channel }: Watch): EventBatch | undefined {
    const { identities } = subscriber.speaker;
    const { rights } = this.#tree;
    if (rights.mode === 'enforce' && !rights.may(identities, 'read', channel.path))
      return undefined;
    const events = this.#seenBy(identities, batch, channel);
    if (events.length === batch.events.length) return batch;
    return events.length === 0 ? undefined : { revision: batch.revision, events };
  }

  /** By access lists. */
  #seenBy(identities: readonly string[], { events }: EventBatch, channel: Channel) {
    const isReader = (aclId: number) => this.#tree.allows(aclId, READ, identities, channel.path);
    return events.filter(this.#seen(channel, isReader));
  }

  /**
   * Whether an event is for those whom a list must allow: the node's, and those on the way to it, from the
   * watched one down, whose names show where it is shown. Each place is looked up once for all events.
   */
  #seen(channel: Channel, allows: (aclId: number) => boolean): (event: TreeEvent) => boolean {
    const known = new Map<string, WayPoint>();
    const isByName = channel.scope === 'names';
    return ({ type, path, aclId, stat: { createRevision } }) => {
      if (!isByName && !allows(aclId)) return false;
      let place: WayPoint | undefined = this.#placeAt(path, channel, known);
      // A deleted node's last list is in its event; names are shown to whoever may read the parent.
      if (isByName || type === 'deleted') place = place?.above;
      for (; place !== undefined; place = place.above) {
        // Made after the node: the node was below an earlier one at this path, whose list counts.
        const isAnother = place.since > createRevision;
        if (!allows(isAnother ? place.formerly : place.now)) return false;
      }
      return true;
    };
  }

  #placeAt(path: string, channel: Channel, known: Map<string, WayPoint>): WayPoint | undefined {
    const unknown: string[] = [];
    let at: string | undefined = path;
    while (at !== undefined && at.length >= channel.path.length && !known.has(at)) {
      unknown.push(at);
      at = parentPath(at);
    }
    let above = at === undefined ? undefined : known.get(at);
    for (let name = unknown.pop(); name !== undefined; name = unknown.pop()) {
      const formerly = this.#gone.peek(name) ?? 0;
      const { since, aclId: now } = this.#tree.accessAt(name) ?? { since: 0, aclId: formerly };
      above = { above, since, now, formerly };
      known.set(name, above);
    }
    return above;
  }
}

/** A node on the way to others, or where one was. */
interface WayPoint {
  readonly above: WayPoint | undefined;
  /** When what stands there was made. */
  readonly since: number;
  /** Its list… */
  readonly now: number;
  /** …and that of what stood there before. */
  readonly formerly: number;
}

const NO_REVISION = asRevision(0);
const BARE: Omit<NodeStat, 'kind' | 'owner'> = {
  createRevision: NO_REVISION,
  modifyRevision: NO_REVISION,
  childrenRevision: NO_REVISION,
  createTime: 0,
  modifyTime: 0,
  ttlMs: 0,
  version: 0,
  aclVersion: 0,
  createCount: 0,
  childCount: 0,
  dataLength: 0,
  ordinal: 0,
  sequence: 0,
  incarnation: NO_REVISION,
};

/**
 * What `register` shows without `read`: whoever may register follows the one node under his id. He sees his own instance
 * there, and of another's only where it is, as he is told when he asks for an id that is in use. On the way there he may look whether
 * something is there, since ZooKeeper's clients do so before they make it.
 */
interface Watched {
  readonly path: string;
  readonly scope: WatchScope;
}

type Rights = Pick<Tree['rights'], 'may'>;

/** Whether he may watch there for that reason alone. */
export function mayFollow(
  rights: Rights,
  identities: readonly string[],
  { path, scope }: Watched,
): boolean {
  return (
    scope === 'node' &&
    isInstancePath(path) &&
    !rights.may(identities, 'read', path) &&
    rights.may(identities, 'register', path)
  );
}

/** Whether roles let him watch there. */
export function mayWatch(rights: Rights, identities: readonly string[], watched: Watched): boolean {
  return rights.may(identities, 'read', watched.path) || mayFollow(rights, identities, watched);
}

export function nodeFor(session: SessionId, node: TreeNode): TreeNode {
  if (isOf(session, node.stat)) return node;
  const { path, stat, data } = node;
  return { path, ...placeOnly(stat, data) };
}

function eventFor(session: SessionId, event: TreeEvent): TreeEvent {
  const { stat } = event;
  if (isOf(session, stat)) return event;
  const { type, path, revision, ordinal, cause, aclId, data, isHidden } = event;
  const hidden = isHidden && { isHidden };
  return { type, path, revision, ordinal, cause, aclId, ...hidden, ...placeOnly(stat, data) };
}

/** Of another's node only that it is there, and whose it is. */
export function statFor(session: SessionId, stat: NodeStat): NodeStat {
  return isOf(session, stat) ? stat : { ...BARE, kind: stat.kind, owner: stat.owner };
}

function isOf(session: SessionId, { owner }: NodeStat): boolean {
  return owner !== NO_SESSION && owner === session;
}

function placeOnly(stat: NodeStat, whole: Uint8Array) {
  const data = placeData(whole);
  return { stat: { ...stat, dataLength: data.length }, data };
}
