/**
 * The watches of one raw simulated client. Some last for its whole life; others start and stop at
 * random, from any past or future revision.
 */
import type { Delivery } from '../../../../src/server/member/member-api.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { SeededRandom } from '../../world.js';
import { LOG, OWN, SHARED, WEB } from './changes.js';
import type { Link, Reply, ReplyCallback, UnsentRequest } from './link.js';
import { RawWatch, type WatchTarget } from './watch.js';

export interface WatchesDeps {
  readonly name: string;
  readonly recorder: ClientRecorder;
  readonly random: SeededRandom;
  count(counterName: string): void;
  /** Returns the newest revision that the client has observed. */
  getSeenRevision(): number;
  onFailure(): void;
}

/** Maximum number of concurrent watches per client. */
const WATCHES_MAX = 5;

export class Watches {
  readonly #deps: WatchesDeps;
  readonly #watchesById = new Map<number, RawWatch>();
  #lastId = 0;

  constructor(deps: WatchesDeps) {
    this.#deps = deps;
  }

  /** Starts the watches that last as long as the session. */
  startPermanentWatches(session: number): void {
    for (const path of [LOG, WEB])
      this.#add({ path, scope: 'children', start: 'snapshot' }, session);
  }

  /** Called when the client switches to a new connection, on which no watch has started yet. */
  detach(): void {
    for (const watch of this.#watchesById.values()) watch.detach();
  }

  /**
   * Resumes all watches on a new connection. Call it before any other request, so that no response
   * overtakes their events.
   */
  attach(link: Link): void {
    link.send(...[...this.#watchesById.values()].map((watch) => this.#createRequest(watch, link)));
  }

  leave(): void {
    for (const watch of this.#watchesById.values()) watch.onConnectionLeft();
  }

  /** Randomly starts a new watch or cancels an existing one. */
  addOrRemoveRandomWatch(link: Link, session: number): void {
    const { random, count } = this.#deps;
    const extra = [...this.#watchesById.values()].slice(2);
    if (extra.length > 0 && random.below(2) === 0) {
      const watch = random.pick(extra);
      link.submit({ type: 'unwatch', watch: watch.id });
      this.#end(watch, 'closed');
    } else if (this.#watchesById.size < WATCHES_MAX) {
      count('watches');
      link.send(this.#createRequest(this.#add(this.#drawTarget(), session), link));
    }
  }

  handleDelivery(delivery: Delivery): void {
    if (delivery.type === 'events') this.#watchesById.get(delivery.watch)?.onEvents(delivery.batch);
    else if (delivery.type === 'snapshot')
      this.#watchesById.get(delivery.watch)?.onSnapshot(delivery);
    else if (delivery.type === 'bookmark' || delivery.type === 'live')
      for (const watch of this.#watchesById.values()) watch.bookmark(delivery.revision);
    else if (delivery.type === 'stale')
      for (const watch of this.#watchesById.values()) watch.stale();
  }

  /** The newest revision that any of the watches has delivered. */
  get revision(): number {
    let newest = 0;
    for (const { hasDeliveredSnapshot, revision } of this.#watchesById.values())
      if (hasDeliveredSnapshot && revision > newest) newest = revision;
    return newest;
  }

  /**
   * The watches that started with a snapshot, and therefore have a complete view of their nodes.
   */
  get snapshotWatches(): readonly RawWatch[] {
    return [...this.#watchesById.values()].filter(({ target }) => target.start === 'snapshot');
  }

  endAll(): void {
    for (const watch of this.#watchesById.values()) this.#end(watch, 'closed');
  }

  abandonAll(): void {
    for (const watch of this.#watchesById.values()) watch.abandon();
  }

  #add(target: WatchTarget, session: number): RawWatch {
    const { path, scope, start } = target;
    const record = this.#deps.recorder.watch({ session, path, scope, start });
    const watch = new RawWatch(++this.#lastId, target, record);
    this.#watchesById.set(watch.id, watch);
    return watch;
  }

  #createRequest(watch: RawWatch, link: Link): readonly [UnsentRequest, ReplyCallback] {
    const request = watch.createRequest(this.#deps.getSeenRevision());
    return [request, (reply) => this.#handleStartReply(watch, reply, link)];
  }

  #handleStartReply(watch: RawWatch, reply: Reply | undefined, link: Link): void {
    if (reply === undefined || link.isAbandoned || watch.isEnded) return;
    if (reply.type === 'outcome') return watch.onStarted(reply.revision);
    if (reply.type !== 'failure') return;
    if (reply.code === 'DENIED') this.#end(watch, reply.code);
    else this.#deps.onFailure();
  }

  #end(watch: RawWatch, reason: Parameters<RawWatch['end']>[0]): void {
    watch.end(reason);
    this.#watchesById.delete(watch.id);
  }

  #drawTarget(): WatchTarget {
    const { random, name } = this.#deps;
    const path = random.pick([...SHARED, ...SHARED, LOG, WEB, `${SHARED[0]}/k0`, `${OWN}/${name}`]);
    const isLeaf = path.startsWith(OWN) || path.endsWith('k0');
    const scope = isLeaf ? 'node' : random.pick(['children', 'subtree'] as const);
    return { path, scope, start: this.#drawStart() };
  }

  /**
   * Picks a random start: `now`, a snapshot, a past revision, a revision in the near future, or one
   * that is never reached.
   */
  #drawStart(): WatchTarget['start'] {
    const { random, getSeenRevision } = this.#deps;
    const dice = random.below(10);
    if (dice < 3) return 'now';
    if (dice < 5) return 'snapshot';
    if (dice < 8) return 1 + random.below(Math.max(1, getSeenRevision()));
    return getSeenRevision() + (dice === 9 ? 1_000_000 : 1 + random.below(10));
  }
}
