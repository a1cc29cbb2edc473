/**
 * The roll for doors whose callers ask again and again, filled by this member's tree. Who asks for a service, or for all of them, is
 * shown a set that a watch keeps true, for as long as he comes back; so a thousand questions cost the tree nothing.
 */

import { instancePath, servicePath } from '../codec/instance.js';
import type { RollPort, RollSet, RollWait, RollWhole } from '../roll/port.js';
import { MEMBER_ITSELF } from '../types/access.js';
import { RollcallError } from '../types/errors.js';
import { historyToken } from '../types/history.js';
import type { Instance } from '../types/instance.js';
import { ROLL_SETS_INSTANCES_MAX, SLOW_READERS_WITHIN_MS } from '../types/limits.js';
import { fullPath, namespaceOf, rootFor } from '../types/namespace.js';
import type { CallContext } from './attach.js';
import { serviceProblem } from './catalog.js';
import { LiveRoll, LiveService } from './live-service.js';
import { type Content, type Followed, LiveSet } from './live-set.js';
import type { Party } from './others.js';
import type { Pulse } from './pulse.js';

interface RollsContext extends CallContext {
  readonly pulse: Pulse;
}

/** How often it is looked whose reader has not come back. */
const SWEEP_MS = 5_000;
/** As members tell each other of slow readers: of any service. */
const ALL = '';

type Services = RollWhole['services'];

export class Rolls implements RollPort<Party> {
  readonly #context: RollsContext;
  /** By reader and service; who was asked for last comes last. */
  readonly #sets = new Map<string, LiveSet>();
  /** Of all services, those that some reader may read. */
  readonly #readable = new WeakMap<Services, Map<string, Services>>();
  #stopSweeping: (() => void) | undefined;

  constructor(context: RollsContext) {
    this.#context = context;
  }

  async read(service: string, reader: Party): Promise<RollSet> {
    return this.#polled(this.#setOf(service, reader), service, reader);
  }

  async next(service: string, reader: Party, wait: RollWait): Promise<RollSet> {
    return nextOf(this.#setOf(service, reader), wait);
  }

  async readAll(reader: Party): Promise<RollWhole> {
    return this.#shownTo(reader, await this.#polled(this.#wholeIn(reader), ALL, reader));
  }

  async nextOfAll(reader: Party, wait: RollWait): Promise<RollWhole> {
    return this.#shownTo(reader, await nextOf(this.#wholeIn(reader), wait));
  }

  /** The name of the service as the roll has it, for protocols that take capitals for small letters; `name` where there is none. */
  async spelled(name: string, reader: Party): Promise<string> {
    const own = this.#setOf(name, reader);
    await own.known();
    if (own.show().instances.length > 0) return name;
    const whole = this.#wholeIn(reader);
    await whole.known();
    const isMeant = (one: string) => one.toLowerCase() === name.toLowerCase();
    return [...whole.show().services.keys()].find(isMeant) ?? name;
  }

  /** `hear` is called whenever the set may be another, at once and for all who follow it. */
  follow(service: string, reader: Party, hear: () => void): Followed<RollSet> {
    return this.#setOf(service, reader).follow(hear);
  }

  close(): void {
    this.#stopSweeping?.();
    for (const set of this.#sets.values()) set.close();
    this.#sets.clear();
  }

  async #polled<Shown>(set: LiveSet<Shown>, service: string, reader: Party): Promise<Shown> {
    // Who comes again and again hears of a change when he comes next. The member itself calls nobody.
    const sinceMs = set.polled(reader.identities.join(' '));
    const isCaller = reader.identities[0] !== MEMBER_ITSELF;
    if (isCaller && sinceMs <= SLOW_READERS_WITHIN_MS)
      this.#context.service.readers.heard(service, sinceMs);
    await set.known();
    return set.show();
  }

  #setOf(service: string, reader: Party): LiveSet<RollSet> {
    const problem = serviceProblem(service);
    if (problem !== undefined) throw problem;
    const party = this.#seenAs(reader);
    const key = JSON.stringify([service, party.namespace ?? '', ...party.identities]);
    return this.#live(key, party, (history) => new LiveService(service, history));
  }

  /** One for all readers: what each may read is left when he asks. */
  #wholeIn(reader: Party): LiveSet<RollWhole> {
    const namespace = namespaceOf(rootFor(reader));
    const party = { identities: [MEMBER_ITSELF], namespace };
    return this.#live(JSON.stringify([namespace]), party, (history) => new LiveRoll(history));
  }

  /** Each key is used with one kind of content. */
  #live<Shown>(
    key: string,
    party: Party,
    create: (history: string) => Content<Shown>,
  ): LiveSet<Shown> {
    const { service } = this.#context;
    const known = this.#sets.get(key) as LiveSet<Shown> | undefined;
    const isNew = known === undefined || known.isOver || known.era !== service.access.era;
    // Who was shown it by other rules asks again.
    if (isNew) known?.close();
    const set = isNew
      ? new LiveSet(this.#context, party, create(historyToken(service.status().history)))
      : known;
    // The one that was asked for last is the last to go.
    this.#sets.delete(key);
    this.#sets.set(key, set);
    if (isNew) this.#makeRoom(set);
    this.#stopSweeping ??= this.#context.pulse.add(SWEEP_MS, () => this.#sweep());
    return set;
  }

  /** Throws when he may read none of those that there are: an empty list would say that they are gone. */
  #shownTo(reader: Party, whole: RollWhole): RollWhole {
    const { access } = this.#context.service;
    const root = rootFor(reader);
    const stranger = access.strangerProblem(reader.identities, root);
    if (stranger !== undefined) throw refused(stranger);
    const services = this.#readableOf(whole.services, this.#seenAs(reader), root);
    if (services.size === 0 && whole.services.size > 0)
      throw refused('this caller may read none of the services');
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
      if (mine.length > 0) services.set(name, mine);
    }
    seen.set(key, services);
    return services;
  }

  /** Each server of a fleet has an address of its own. Where that makes no difference, all are shown the same set. */
  #seenAs({ identities, namespace }: Party): Party {
    if (this.#context.service.access.heedsAddresses) return { identities, namespace };
    return { identities: identities.filter((identity) => !identity.startsWith('ip:')), namespace };
  }

  #sweep(): void {
    for (const [key, set] of this.#sets) if (set.isOver || set.isIdle) this.#end(key, set);
    this.#makeRoom();
    if (this.#sets.size > 0) return;
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }

  /** Those that nobody has asked for lately go first; they are read again when somebody does. */
  #makeRoom(newest?: LiveSet): void {
    let held = 0;
    for (const { size } of this.#sets.values()) held += size;
    for (const [key, set] of this.#sets) {
      if (held <= ROLL_SETS_INSTANCES_MAX) return;
      if (set === newest || set.isAwaited) continue;
      held -= set.size;
      this.#end(key, set);
    }
  }

  #end(key: string, set: LiveSet): void {
    this.#sets.delete(key);
    set.close();
  }
}

function refused(why: string): RollcallError {
  return new RollcallError('DENIED', `not permitted: ${why}`);
}

async function nextOf<Shown>(set: LiveSet<Shown>, wait: RollWait): Promise<Shown> {
  set.asked();
  await set.known();
  await set.changeAfter(wait);
  return set.show();
}
