/**
 * One discovery view per service for all parts of the agent. Each `discover` call would open its
 * own watch and write the same cache file.
 */
import type { Client, Discovery, InstanceSet } from '../client/index.js';
import { ViewBudget } from '../common/admission/view-budget.js';
import { memoizeWeak } from '../common/lib/collections/memoize.js';
import { getMemoryBudgets } from '../common/lib/memory/process-memory.js';

export interface DiscoveryLease {
  readonly discovery: Discovery;
  /** Calls the listener with the latest update, if any, and with each one until the release. */
  subscribe(listener: (instanceSet: InstanceSet) => void): void;
  /** Closes the view if this was its last lease. Call it once. */
  release(): void;
}

interface Entry {
  readonly discovery: Discovery;
  leaseCount: number;
  latest?: InstanceSet;
}

/** The views of each client. The holders of the leases limit their number. */
const entriesByClient = new WeakMap<Client, Map<string, Entry>>();

export function toViewKey(service: string, region: string | undefined): string {
  return region ? `${service}/${region}` : service;
}

export function leaseDiscovery(client: Client, service: string, region?: string): DiscoveryLease {
  const key = toViewKey(service, region);
  const entries = entriesByClient.getOrInsertComputed(client, () => new Map<string, Entry>());
  const existing = entries.get(key);
  const isOpen = existing !== undefined && existing.discovery.state !== 'CLOSED';
  // The Consul API and DNS need the protocol data, and may lease a view that the proxy has opened.
  const options = { withProtocolData: true, ...(region && { filter: { region } }) };
  const entry = isOpen ? existing : createEntry(client.discover(service, options));
  entries.set(key, entry);
  entry.leaseCount++;
  const { discovery } = entry;
  const subscriptions: Disposable[] = [];
  return {
    discovery,
    subscribe(listener) {
      // The view does not repeat the error for which it is still pending, such as DENIED.
      const missed = discovery.state === 'PENDING' ? entry.latest : undefined;
      subscriptions.push(discovery.subscribe(listener));
      if (missed !== undefined) listener(missed);
    },
    release() {
      for (const subscription of subscriptions) subscription[Symbol.dispose]();
      if (--entry.leaseCount > 0) return;
      if (entries.get(key) === entry) entries.delete(key);
      void discovery.close();
    },
  };
}

function createEntry(discovery: Discovery): Entry {
  const entry: Entry = { discovery, leaseCount: 0 };
  discovery.subscribe((instanceSet) => {
    entry.latest = instanceSet;
  });
  return entry;
}

/** Returns the budget that the lists of an agent's local APIs and of its proxy share. */
export const getViewBudget = memoizeWeak(
  (_client: object) => new ViewBudget(getMemoryBudgets().agentViews),
);
