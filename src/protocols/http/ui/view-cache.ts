/**
 * Cache of web UI views. One build of a view is shared by all users who request it with the same
 * permissions. A view is built only while it is requested, at most twice a second, and rarely
 * enough that all builds together use a small share of one CPU.
 */
import { createHash } from 'node:crypto';
import { mayHaveMore, Tally } from '../../../admission/fair-share.js';
import { SERVICES_ROOT, servicePath } from '../../../codec/instance.js';
import type { Cancel } from '../../../lib/environment.js';
import { overloaded } from '../../../model/errors.js';
import {
  PAGE_LINGER_MS,
  PAGE_MAKINGS_MAX,
  PAGE_PAUSE_MS,
  PAGE_SHARE_MAX,
} from '../../../model/limits.js';
import { ROOT } from '../../../model/path.js';
import type { Frame, Views } from '../../../model/ui-views.js';
import { type Looker, Memory, type PageParts, Sight } from './data-source.js';
import { eventsView } from './events.js';
import { findView } from './find.js';
import { clusterView } from './members.js';
import { nowView } from './overview.js';
import type { Query } from './query.js';
import { serviceView } from './service.js';
import { servicesView } from './services.js';
import { valuesView } from './values.js';
import { frameOf } from './view-metadata.js';

type Maker = (sight: Sight, query: Query) => Promise<object>;

const MAKERS: { readonly [Name in keyof Views]: Maker } = {
  overview: nowView,
  services: servicesView,
  service: serviceView,
  values: valuesView,
  events: eventsView,
  cluster: clusterView,
  find: findView,
};

export type ViewName = keyof typeof MAKERS;

export function isViewName(name: string): name is ViewName {
  return Object.hasOwn(MAKERS, name);
}

export interface Wanted {
  readonly name: ViewName;
  readonly query: Query;
  readonly looker: Looker;
  /** The quota key that the cached view counts against (see `admission/fair-share.ts`). */
  readonly holder: string;
}

export interface Made {
  /** The view, serialized as JSON. */
  readonly text: string;
  /** The view's ETag. It stays the same as long as only the time and revision change. */
  readonly tag: string;
}

/** Receives each changed build of a view, or a single error that ends the subscription. */
export interface Follower {
  show(made: Made): void;
  fail(error: unknown): void;
}

export class Makings {
  readonly #parts: PageParts;
  readonly #makings = new Map<string, Making>();
  readonly #memories = new Map<string, Memory>();
  /** The number of cached views created by each quota key. */
  readonly #held = new Tally();
  #stopSweeping: Cancel | undefined;

  constructor(parts: PageParts) {
    this.#parts = parts;
  }

  look(wanted: Wanted): Promise<Made> {
    return this.#of(wanted).look();
  }

  /** Subscribes to a view. Returns a function that unsubscribes. */
  follow(wanted: Wanted, follower: Follower): () => void {
    return this.#of(wanted).follow(follower);
  }

  close(): void {
    this.#stopSweeping?.();
    for (const making of this.#makings.values()) making.close();
    this.#makings.clear();
  }

  #of(wanted: Wanted): Making {
    const { name, query, looker, holder } = wanted;
    const who = JSON.stringify([looker.isHere, looker.party]);
    const key = JSON.stringify([who, name, Object.entries(query).sort()]);
    const known = this.#makings.get(key);
    if (known !== undefined) return known;
    if (!this.#hasRoom(holder)) this.#sweep();
    if (!this.#hasRoom(holder))
      throw overloaded(
        'this member has reached its limit of distinct views: retry, or try another member',
      );
    const memory = this.#memories.get(who) ?? new Memory(this.#parts.context.ports);
    this.#memories.set(who, memory);
    const room = () => this.#makings.size / PAGE_SHARE_MAX;
    const making = new Making({ parts: this.#parts, wanted, memory, room });
    this.#makings.set(key, making);
    this.#held.add(holder, 1);
    const { ports } = this.#parts.context;
    this.#stopSweeping ??= ports.every(PAGE_LINGER_MS, () => this.#sweep());
    return making;
  }

  #hasRoom(holder: string): boolean {
    const used = this.#makings.size;
    const shared = { limit: PAGE_MAKINGS_MAX, used, own: this.#held.of(holder) };
    return mayHaveMore(shared, () => false);
  }

  #sweep(): void {
    for (const [key, making] of this.#makings) {
      if (!making.isIdle) continue;
      this.#makings.delete(key);
      this.#held.add(making.holder, -1);
    }
    const inUse = new Set([...this.#makings.values()].map(({ memory }) => memory));
    for (const [who, memory] of this.#memories) if (!inUse.has(memory)) this.#memories.delete(who);
    if (this.#makings.size > 0) return;
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }
}

interface Terms {
  readonly parts: PageParts;
  readonly wanted: Wanted;
  readonly memory: Memory;
  /**
   * Returns the factor by which a build's CPU time is multiplied to get the pause before the next
   * build.
   */
  readonly room: () => number;
}

/**
 * How often a view is rebuilt even without writes, since call statistics and the status of other
 * members still change.
 */
const LOOK_AGAIN_MS = 2_000;

class Making {
  readonly memory: Memory;
  readonly holder: string;
  readonly #terms: Terms;
  readonly #followers = new Set<Follower>();
  #isUnderWay = false;
  #latest: Promise<Made> | undefined;
  /**
   * The ETag last sent to all subscribers. A one-off request may have triggered a newer build
   * since.
   */
  #told = '';
  #madeAtMs = Number.NEGATIVE_INFINITY;
  #pauseMs = PAGE_PAUSE_MS;
  /** The fingerprint of the inputs of the last build. */
  #basis = '';
  #cancel: Cancel | undefined;

  constructor(terms: Terms) {
    this.#terms = terms;
    this.memory = terms.memory;
    this.holder = terms.wanted.holder;
  }

  get isIdle(): boolean {
    return this.#followers.size === 0 && this.#ageMs > PAGE_LINGER_MS;
  }

  get #ageMs(): number {
    return this.#terms.parts.context.ports.nowMs() - this.#madeAtMs;
  }

  look(): Promise<Made> {
    const isOld = this.#latest === undefined || this.#ageMs >= this.#pauseMs;
    return isOld ? this.#renew() : this.#latest!;
  }

  follow(follower: Follower): () => void {
    this.#followers.add(follower);
    const leave = (): void => {
      this.#followers.delete(follower);
      if (this.#followers.size === 0) this.close();
    };
    this.look().then(
      (made) => {
        if (!this.#followers.has(follower)) return;
        follower.show(made);
        if (this.#followers.size === 1) this.#told = made.tag;
        if (this.#cancel === undefined) this.#rest();
      },
      (error) => {
        leave();
        follower.fail(error);
      },
    );
    return leave;
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /**
   * Schedules the next refresh. It cancels any timer started by a subscriber that arrived during
   * the build, so that there is only one.
   */
  #rest(): void {
    this.close();
    if (this.#followers.size === 0) return;
    const { ports } = this.#terms.parts.context;
    this.#cancel = ports.after(this.#pauseMs, () => void this.#again());
  }

  async #again(): Promise<void> {
    const isNews = this.#basisNow() !== this.#basis || this.#ageMs >= LOOK_AGAIN_MS;
    try {
      const made = await (isNews ? this.#renew() : (this.#latest ?? this.#renew()));
      if (made.tag !== this.#told) for (const follower of this.#followers) follower.show(made);
      this.#told = made.tag;
    } catch (error) {
      for (const follower of this.#followers) follower.fail(error);
      this.#followers.clear();
    }
    this.#rest();
  }

  /** Returns a fingerprint of the inputs whose changes a view must show immediately. */
  #basisNow(): string {
    const { service } = this.#terms.parts.context;
    const { self, leader, hasQuorum } = service.status();
    const heard = service.members().map(({ reachable }) => reachable);
    return JSON.stringify([self.appliedIndex, leader, hasQuorum, heard, this.memory.news]);
  }

  /** Rebuilds the view, or returns the build that is already in progress. */
  #renew(): Promise<Made> {
    if (this.#isUnderWay) return this.#latest!;
    this.#isUnderWay = true;
    this.#latest = this.#make().then(
      (made) => {
        this.#isUnderWay = false;
        return made;
      },
      (error) => {
        this.#isUnderWay = false;
        this.#latest = undefined;
        throw error;
      },
    );
    return this.#latest;
  }

  async #make(): Promise<Made> {
    const { parts, wanted, memory, room } = this.#terms;
    this.#madeAtMs = parts.context.ports.nowMs();
    const before = process.cpuUsage();
    this.#basis = this.#basisNow();
    const sight = new Sight(parts, wanted.looker, memory);
    try {
      const view = await MAKERS[wanted.name](sight, wanted.query);
      const made = madeOf(frameOf(sight, subjectOf(wanted)), view);
      this.#pauseMs = Math.max(PAGE_PAUSE_MS, workedMs(before) * room());
      return made;
    } finally {
      sight.close();
    }
  }
}

function subjectOf({ name, query }: Wanted): string {
  if (name === 'values') return query.path ?? ROOT;
  return name === 'service' ? servicePath(query.name ?? '') : SERVICES_ROOT;
}

/**
 * Returns the CPU time of the whole process. It includes other work done while the view waited for
 * responses, so it errs on the high side.
 */
function workedMs(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

function madeOf(frame: Frame, view: object): Made {
  const rest = JSON.stringify(view);
  const lasting = JSON.stringify({ ...frame, time: 0, revision: 0 });
  const tag = createHash('sha1').update(lasting).update(rest).digest('base64url');
  return { text: `{"frame":${JSON.stringify(frame)},${rest.slice(1)}`, tag };
}
