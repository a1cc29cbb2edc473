/**
 * The shared penalties of all services, as the members have announced them. It sends those in force
 * to the connections that watch the service and have asked for them. Invariant: every entry was
 * announced for a registered instance in the last few seconds.
 */
import { isCanary } from '../../../common/catalog/traffic-split.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import { decodeInstance, instancePath } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import { toClientName } from '../../../common/model/namespace.js';
import type { PenaltyUpdate } from '../../../common/model/peer-messages.js';
import { PENALTY_INTERVAL_MS, type PenaltyCause } from '../../../common/model/shared-penalty.js';
import type { State } from '../../state/state-machine.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import type { WatchHub } from '../watches/watch-dispatcher.js';
import type { Subscriber } from '../watches/watch-types.js';
import { ServicePenalties } from './service-penalties.js';

export interface PenaltyTableDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly counts: Pick<InstanceCounts, 'getUpCount'>;
  readonly watches: Pick<WatchHub, 'watchersOf'>;
  readonly authorizer: Pick<ReadAuthorizer, 'allows' | 'isVisibleByAcl'>;
}

interface Row {
  readonly penalties: ServicePenalties;
  /** The subscribers whose list may not be empty, each with the set that it was made from. */
  readonly sent: Map<Subscriber, ReadonlySet<string>>;
  /** The time of the next refresh, which also serves new watchers and follows the catalog. */
  dueMs: number;
  /** True from a refresh for a change until the next tick. Further changes wait for that tick. */
  isThrottled: boolean;
}

export class PenaltyTable {
  readonly #deps: PenaltyTableDeps;
  /** By namespace-qualified service name. */
  readonly #rows = new Map<string, Row>();
  readonly #subscribers = new WeakSet<Subscriber>();

  constructor(deps: PenaltyTableDeps) {
    this.#deps = deps;
  }

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  subscribe(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
  }

  /** Returns whether the instance has a penalty, even one that is not in force. */
  has(service: string, id: string): boolean {
    return this.#rows.get(service)?.penalties.has(id) ?? false;
  }

  /** Returns the cause of the instance's penalty, if that is in force. */
  getCause(service: string, id: string): PenaltyCause | undefined {
    return this.#rows.get(service)?.penalties.getCause(id);
  }

  /** Counts the instances that callers avoid because their requests fail. */
  countFailing(service: string): number {
    return this.#rows.get(service)?.penalties.failingCount ?? 0;
  }

  update({ service, id, state: penalty }: PenaltyUpdate): void {
    const { state, clock } = this.#deps;
    const isKnown = this.has(service, id);
    const node = isKnown ? undefined : state.tree.get(instancePath(service, id));
    if (!isKnown && (penalty === 'none' || node === undefined)) return;
    const row = this.#rows.getOrInsertComputed(service, () => {
      return { penalties: new ServicePenalties(), sent: new Map(), dueMs: 0, isThrottled: false };
    });
    const zone = node && decodeInstance(node)?.zone;
    if (!row.penalties.update(id, penalty, clock.nowMs(), zone)) return;
    if (row.isThrottled) row.dueMs = 0;
    else this.#refresh(service, row);
    row.isThrottled = true;
  }

  tick(nowMs: number): void {
    for (const [service, row] of this.#rows) {
      row.isThrottled = false;
      if (nowMs < row.dueMs) continue;
      this.#refresh(service, row);
      if (row.sent.size === 0 && row.penalties.isUnused(nowMs)) this.#rows.delete(service);
    }
  }

  #refresh(service: string, row: Row): void {
    const { state, clock, counts } = this.#deps;
    const split = getVersionPolicy(state.tree.settings(service).release)?.split;
    const isExempt = (id: string): boolean => {
      const node = split && state.tree.get(instancePath(service, id));
      const instance = node && decodeInstance(node);
      return instance !== undefined && isCanary(instance, split);
    };
    row.dueMs = clock.nowMs() + PENALTY_INTERVAL_MS;
    const { up } = counts.getUpCount(service);
    row.penalties.select(clock.nowMs(), up, isExempt);
    this.#publish(service, row);
  }

  /** A subscriber under backpressure gets the latest list at a later refresh. */
  #publish(service: string, { penalties: { inForce }, sent }: Row): void {
    const watchers = inForce.size > 0 ? this.#deps.watches.watchersOf(service) : undefined;
    const send = (subscriber: Subscriber, ids: readonly string[]): void =>
      subscriber.push({ type: 'penalties', service: toClientName(service), ids });
    for (const subscriber of sent.keys()) {
      if (watchers?.has(subscriber)) continue;
      send(subscriber, []);
      sent.delete(subscriber);
    }
    for (const subscriber of watchers ?? []) {
      const isOutdated = this.#subscribers.has(subscriber) && sent.get(subscriber) !== inForce;
      if (!isOutdated || subscriber.isBlocked) continue;
      const mayRead = (id: string) => canReadInstance(this.#deps, subscriber, { service, id });
      send(subscriber, [...inForce].filter(mayRead));
      sent.set(subscriber, inForce);
    }
  }
}

export function canReadInstance(
  { authorizer }: Pick<PenaltyTableDeps, 'authorizer'>,
  { binding: { identities } }: Pick<Subscriber, 'binding'>,
  { service, id }: Pick<PenaltyUpdate, 'service' | 'id'>,
): boolean {
  const path = instancePath(service, id);
  return authorizer.allows(identities, 'read', path) && authorizer.isVisibleByAcl(identities, path);
}
