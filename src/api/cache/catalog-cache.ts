/**
 * Catalog cache for protocols whose clients poll or use blocking queries. Each requested service,
 * or the whole catalog, is a materialized view that a watch on this member's tree keeps up to date
 * while clients keep reading it, so repeated queries do not touch the tree.
 */

import type { RollPort, RollSet, RollWait, RollWhole } from '../../catalog/catalog-reader.js';
import { instancePath, servicePath } from '../../codec/instance.js';
import { groupBy, madeOnce } from '../../lib/collections/group-by.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import { historyToken } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { SLOW_READERS_WITHIN_MS } from '../../model/limits.js';
import { fullPath, namespaceOf, rootFor } from '../../model/namespace.js';
import { serviceProblem } from '../catalog.js';
import type { CallContext } from '../fault-isolation.js';
import type { Party } from '../member-fanout.js';
import type { Pulse } from '../shared-ticker.js';
import { LiveRoll, LiveService } from './entries.js';
import { type Content, type Followed, LiveSet } from './materializer.js';
import { type Acquired, LiveSetCache } from './materializer-cache.js';

interface RollsContext extends CallContext {
  readonly pulse: Pulse;
}

/** Interval at which idle materialized views are evicted. */
const SWEEP_MS = 5_000;
/**
 * The service name under which members report polling clients of the whole catalog to each other.
 */
const ALL = '';

type Services = RollWhole['services'];

/** Service names by their lower-case form. */
const namesByLowerCase = madeOnce((services: Services) =>
  groupBy(services.keys(), (name) => name.toLowerCase()),
);

export class Rolls implements RollPort<Party> {
  readonly #context: RollsContext;
  /** Materialized views, keyed by principal and service. */
  readonly #sets = new LiveSetCache();
  /** For each catalog snapshot, the services that each reader may read. */
  readonly #readable = new WeakMap<Services, Map<string, Services>>();
  #stopSweeping: (() => void) | undefined;

  constructor(context: RollsContext) {
    this.#context = context;
  }

  async read(service: string, reader: Party): Promise<RollSet> {
    return withSet(this.#setOf(service, reader), (set) => this.#polled(set, service, reader));
  }

  async next(service: string, reader: Party, wait: RollWait): Promise<RollSet> {
    return withSet(this.#setOf(service, reader), (set) => nextOf(set, wait));
  }

  async readAll(reader: Party): Promise<RollWhole> {
    const whole = await withSet(this.#wholeIn(reader), (set) => this.#polled(set, ALL, reader));
    return this.#shownTo(reader, whole);
  }

  async nextOfAll(reader: Party, wait: RollWait): Promise<RollWhole> {
    return this.#shownTo(reader, await withSet(this.#wholeIn(reader), (set) => nextOf(set, wait)));
  }

  /**
   * Resolves a service name for case-insensitive protocols: returns the registered spelling, or
   * else one that the reader may read. Services that it may not read never affect the result.
   */
  async spelled(name: string, reader: Party): Promise<string> {
    const problem = serviceProblem(name);
    if (problem !== undefined) throw problem;
    const { access } = this.#context.service;
    const mayRead = (service: string): boolean => {
      const path = fullPath(rootFor(reader), servicePath(service));
      const { identities } = reader;
      return access.allows(identities, 'read', path) && access.isShown(identities, path);
    };
    if (mayRead(name)) {
      const { instances } = await withSet(this.#setOf(name, reader), currentOf);
      if (instances.length > 0) return name;
    }
    const { services } = await withSet(this.#wholeIn(reader), currentOf);
    const lowerCase = name.toLowerCase();
    const registered = namesByLowerCase(services).get(lowerCase) ?? [];
    return [...registered, name, lowerCase].find(mayRead) ?? name;
  }

  /**
   * Watches a service. `onChange` is called synchronously, for all watchers, whenever the state may
   * have changed.
   */
  follow(service: string, reader: Party, hear: () => void): Followed<RollSet> {
    const { set, release } = this.#setOf(service, reader);
    const followed = set.follow(hear);
    const stop = () => {
      followed.stop();
      release();
    };
    return { ...followed, stop };
  }

  close(): void {
    this.#stopSweeping?.();
    this.#sets.close();
  }

  async #polled<Shown>(set: LiveSet<Shown>, service: string, reader: Party): Promise<Shown> {
    // Record the poll interval, because a polling client sees a change only at its next poll. The
    // member's own reads do not count, since it calls no services.
    const sinceMs = set.polled(reader.identities.join(' '));
    const isCaller = reader.identities[0] !== MEMBER_ITSELF;
    if (isCaller && sinceMs <= SLOW_READERS_WITHIN_MS)
      this.#context.service.readers.heard(service, sinceMs);
    return currentOf(set);
  }

  #setOf(service: string, reader: Party): Acquired<RollSet> {
    const problem = serviceProblem(service);
    if (problem !== undefined) throw problem;
    const party = this.#seenAs(reader);
    const key = JSON.stringify([service, party.namespace ?? '', ...party.identities]);
    return this.#live(key, party, (history) => new LiveService(service, history));
  }

  /**
   * Acquires the view of the whole catalog, which all readers of a namespace share. It is filtered
   * by permission on each read.
   */
  #wholeIn(reader: Party): Acquired<RollWhole> {
    const namespace = namespaceOf(rootFor(reader));
    const party = { identities: [MEMBER_ITSELF], namespace };
    return this.#live(JSON.stringify([namespace]), party, (history) => new LiveRoll(history));
  }

  /**
   * Acquires or creates the materialized view for a key. Each key must always be used with the same
   * kind of content.
   */
  #live<Shown>(
    key: string,
    party: Party,
    create: (history: string) => Content<Shown>,
  ): Acquired<Shown> {
    const { service, pulse } = this.#context;
    this.#stopSweeping ??= pulse.add(SWEEP_MS, () => this.#sweep());
    return this.#sets.acquire(key, service.access.era, () => {
      return new LiveSet(this.#context, party, create(historyToken(service.status().history)));
    });
  }

  /**
   * Filters the catalog by the reader's permissions. Throws if the reader may read none of the
   * existing services, because an empty list would suggest that they are gone.
   */
  #shownTo(reader: Party, whole: RollWhole): RollWhole {
    const { access } = this.#context.service;
    const root = rootFor(reader);
    const stranger = access.strangerProblem(reader.identities, root);
    if (stranger !== undefined) throw refused(stranger);
    const services = this.#readableOf(whole.services, this.#seenAs(reader), root);
    if (services.size === 0 && whole.services.size > 0)
      throw refused('this client may not read any of the services');
    return { ...whole, services };
  }

  #readableOf(all: Services, { identities }: Party, root: string): Services {
    const { access } = this.#context.service;
    const seen = this.#readable.get(all) ?? new Map<string, Services>();
    this.#readable.set(all, seen);
    const key = identities.join(' ');
    const known = seen.get(key);
    if (known !== undefined) return known;
    const isMine = ({ service, id }: Instance) =>
      access.isShown(identities, fullPath(root, instancePath(service, id)));
    const services = new Map<string, readonly Instance[]>();
    for (const [name, instances] of all) {
      const path = fullPath(root, servicePath(name));
      if (access.problem(identities, 'read', path) !== undefined) continue;
      const mine = instances.filter(isMine);
      if (mine.length > 0) services.set(name, mine.length < instances.length ? mine : instances);
    }
    // Encoded responses are cached by identity, so readers that see everything share one object.
    const isAll = [...all].every(([name, instances]) => services.get(name) === instances);
    seen.set(key, isAll ? all : services);
    return seen.get(key)!;
  }

  /**
   * Removes IP identities unless the access rules depend on them, so that clients that differ only
   * by address share one view.
   */
  #seenAs({ identities, namespace }: Party): Party {
    if (this.#context.service.access.heedsAddresses) return { identities, namespace };
    return { identities: identities.filter((identity) => !identity.startsWith('ip:')), namespace };
  }

  #sweep(): void {
    this.#sets.sweep();
    if (!this.#sets.isEmpty) return;
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }
}

function refused(why: string): RollcallError {
  return new RollcallError('DENIED', `not permitted: ${why}`);
}

async function withSet<Shown>(
  { set, release }: Acquired<Shown>,
  read: (set: LiveSet<Shown>) => Promise<Shown>,
): Promise<Shown> {
  try {
    return await read(set);
  } finally {
    release();
  }
}

async function currentOf<Shown>(set: LiveSet<Shown>): Promise<Shown> {
  await set.known();
  return set.show();
}

async function nextOf<Shown>(set: LiveSet<Shown>, wait: RollWait): Promise<Shown> {
  await set.known();
  await set.changeAfter(wait);
  return set.show();
}
