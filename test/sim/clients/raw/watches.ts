/**
 * The watches of one raw simulated client. Some last for its whole life; others start and stop at
 * random, from any past or future revision.
 */
import type { Delivery } from '../../../../src/server/service.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { SeededRandom } from '../../world.js';
import { LOG, OWN, SHARED, WEB } from './changes.js';
import type { Link, Question, Reply, Waiting } from './link.js';
import { RawWatch, type WatchPlace } from './watch.js';

export interface WatchesHost {
  readonly name: string;
  readonly recorder: ClientRecorder;
  readonly random: SeededRandom;
  count(what: string): void;
  /** Returns the newest revision that the client has observed. */
  seen(): number;
  failed(): void;
}

/** Maximum number of concurrent watches per client. */
const WATCHES_MAX = 5;

export class Watches {
  readonly #host: WatchesHost;
  readonly #all = new Map<number, RawWatch>();
  #lastId = 0;

  constructor(host: WatchesHost) {
    this.#host = host;
  }

  /** Starts the watches that last as long as the session. */
  begin(session: number): void {
    for (const path of [LOG, WEB])
      this.#add({ path, scope: 'children', start: 'snapshot' }, session);
  }

  /** Called when the client switches to a new connection, on which no watch has started yet. */
  detach(): void {
    for (const watch of this.#all.values()) watch.detach();
  }

  /**
   * Resumes all watches on a new connection. Call it before any other request, so that no response
   * overtakes their events.
   */
  attach(link: Link): void {
    link.ask(...[...this.#all.values()].map((watch) => this.#asked(watch, link)));
  }

  leave(): void {
    for (const watch of this.#all.values()) watch.left();
  }

  /** Randomly starts a new watch or cancels an existing one. */
  change(link: Link, session: number): void {
    const { random, count } = this.#host;
    const extra = [...this.#all.values()].slice(2);
    if (extra.length > 0 && random.below(2) === 0) {
      const watch = random.pick(extra);
      link.submit({ type: 'unwatch', watch: watch.id });
      this.#end(watch, 'closed');
    } else if (this.#all.size < WATCHES_MAX) {
      count('watches');
      link.ask(this.#asked(this.#add(this.#drawPlace(), session), link));
    }
  }

  take(delivery: Delivery): void {
    if (delivery.type === 'events') this.#all.get(delivery.watch)?.hear(delivery.batch);
    else if (delivery.type === 'snapshot') this.#all.get(delivery.watch)?.show(delivery);
    else if (delivery.type === 'bookmark' || delivery.type === 'live')
      for (const watch of this.#all.values()) watch.bookmark(delivery.revision);
    else if (delivery.type === 'stale') for (const watch of this.#all.values()) watch.stale();
  }

  /** The newest revision that any of the watches has delivered. */
  get revision(): number {
    let newest = 0;
    for (const { hasShown, revision } of this.#all.values())
      if (hasShown && revision > newest) newest = revision;
    return newest;
  }

  /**
   * The watches that started with a snapshot, and therefore have a complete view of their nodes.
   */
  get whole(): readonly RawWatch[] {
    return [...this.#all.values()].filter(({ place }) => place.start === 'snapshot');
  }

  endAll(): void {
    for (const watch of this.#all.values()) this.#end(watch, 'closed');
  }

  abandonAll(): void {
    for (const watch of this.#all.values()) watch.abandon();
  }

  #add(place: WatchPlace, session: number): RawWatch {
    const { path, scope, start } = place;
    const record = this.#host.recorder.watch({ session, path, scope, start });
    const watch = new RawWatch(++this.#lastId, place, record);
    this.#all.set(watch.id, watch);
    return watch;
  }

  #asked(watch: RawWatch, link: Link): readonly [Question, Waiting] {
    const question = watch.question(this.#host.seen());
    return [question, (reply) => this.#started(watch, reply, link)];
  }

  #started(watch: RawWatch, reply: Reply | undefined, link: Link): void {
    if (reply === undefined || link.isLeft || watch.isEnded) return;
    if (reply.type === 'outcome') return watch.started(reply.revision);
    if (reply.type !== 'failure') return;
    if (reply.code === 'DENIED') this.#end(watch, reply.code);
    else this.#host.failed();
  }

  #end(watch: RawWatch, how: Parameters<RawWatch['end']>[0]): void {
    watch.end(how);
    this.#all.delete(watch.id);
  }

  #drawPlace(): WatchPlace {
    const { random, name } = this.#host;
    const path = random.pick([...SHARED, ...SHARED, LOG, WEB, `${SHARED[0]}/k0`, `${OWN}/${name}`]);
    const isLeaf = path.startsWith(OWN) || path.endsWith('k0');
    const scope = isLeaf ? 'node' : random.pick(['children', 'subtree'] as const);
    return { path, scope, start: this.#drawStart() };
  }

  /**
   * Picks a random start: `now`, a snapshot, a past revision, a revision in the near future, or one
   * that is never reached.
   */
  #drawStart(): WatchPlace['start'] {
    const { random, seen } = this.#host;
    const chance = random.below(10);
    if (chance < 3) return 'now';
    if (chance < 5) return 'snapshot';
    if (chance < 8) return 1 + random.below(Math.max(1, seen()));
    return seen() + (chance === 9 ? 1_000_000 : 1 + random.below(10));
  }
}
