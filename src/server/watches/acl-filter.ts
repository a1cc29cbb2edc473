/**
 * Filters watch events by ACL. Each event is checked against its node's ACL both at the time of the
 * event and now (contract W11), and against the ACLs of its ancestors, as a listing would be.
 * Connections with the same identities share the filtered batch, so that a protocol adapter encodes
 * it only once.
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
  /**
   * Filtered batches by watch channel and identities; undefined if no event remains. Valid only for
   * one revision of the ACLs.
   */
  #cut = new WeakMap<EventBatch, Map<string, EventBatch | undefined>>();
  #cutAt = 0;
  /**
   * The last ACL of each deleted node. Needed because the event history still contains events of
   * its descendants.
   */
  readonly #gone = new Recent<string, number>(HISTORY_EVENTS_MAX);

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Records the ACLs of deleted nodes. Must be called with all events before they are delivered.
   */
  note(events: readonly TreeEvent[]): void {
    for (const { type, path, aclId } of events) {
      if (type !== 'deleted') continue;
      if (aclId !== 0) this.#gone.set(path, aclId);
      else if (this.#gone.size > 0) this.#gone.delete(path);
    }
  }

  /** Fast path: returns whether every watcher of the channel may see the entire batch. */
  isOpen(batch: EventBatch, channel: Channel): boolean {
    if (!this.#tree.isRestricted) return true;
    return (
      this.#tree.rights.mode !== 'enforce' &&
      batch.events.every(this.#seen(channel, (aclId) => aclId === 0))
    );
  }

  /**
   * Returns the events that the watch may see: the same batch object if all are visible, or
   * undefined if none are.
   */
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

  /**
   * Filters and redacts a batch for a client that watches its own registration. Not cached, because
   * the result is specific to its session.
   */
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

  /** Returns the events that the ACLs allow these identities to see. */
  #seenBy(identities: readonly string[], { events }: EventBatch, channel: Channel) {
    const isReader = (aclId: number) => this.#tree.allows(aclId, READ, identities, channel.path);
    return events.filter(this.#seen(channel, isReader));
  }

  /**
   * Creates a predicate for whether an event is visible. `allows` must accept the node's ACL and
   * those of its ancestors up to the watched node, because the event reveals their names. Each path
   * is looked up once for all events.
   */
  #seen(channel: Channel, allows: (aclId: number) => boolean): (event: TreeEvent) => boolean {
    const known = new Map<string, WayPoint>();
    const isByName = channel.scope === 'names';
    return ({ type, path, aclId, stat: { createRevision } }) => {
      if (!isByName && !allows(aclId)) return false;
      let place: WayPoint | undefined = this.#placeAt(path, channel, known);
      // A deleted node's last ACL is in its event, and names are visible to any client that may
      // read the parent.
      if (isByName || type === 'deleted') place = place?.above;
      for (; place !== undefined; place = place.above) {
        // If this ancestor was created after the node, the node was under an earlier one at the
        // same path, whose ACL applies.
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

/**
 * One node in a chain of ancestors, with the ACLs needed for filtering. The node may have been
 * deleted.
 */
interface WayPoint {
  readonly above: WayPoint | undefined;
  /** Revision at which the current node at this path was created. */
  readonly since: number;
  /** ID of the node's current ACL. */
  readonly now: number;
  /** ACL ID of the previously deleted node at this path. */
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
 * The path and scope of a watch. A client with `register` but not `read` may watch the single node
 * of its instance ID. It sees its own instance in full, and only the address of another client's,
 * as in an ID_IN_USE error. It may also check whether the parent nodes exist, which ZooKeeper
 * clients do before creating the node.
 */
interface Watched {
  readonly path: string;
  readonly scope: WatchScope;
}

type Rights = Pick<Tree['rights'], 'may'>;

/** Returns whether the client may watch this node only because it has the `register` permission. */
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

/** Returns whether the client's roles allow the watch. */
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

/** Redacts the stat of a node that the session does not own, leaving only its kind and owner. */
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
