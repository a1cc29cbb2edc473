/**
 * Builds the web UI's list of the clients that watch a service, and its dependencies, which come
 * from call reports. A client belongs to the services that it has registered, or else to the one
 * that its label names.
 */

import { parseAgentLabel } from '../../../common/codec/agent-label.js';
import { runInSlices, type Steps } from '../../../common/lib/time/time-slicing.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import type { SessionInfo } from '../../../common/model/session.js';
import {
  type CallerRate,
  SUBSCRIBER_SERVICES_MAX,
  type Subscriber,
} from '../../../common/model/subscribers.js';
import type {
  DependencyRow,
  ServicePageView,
  SubscriberRow,
} from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { listOwnedInstances, listSessions, type OwnedInstance } from './instance-owners.js';
import { toServiceRoute } from './query-params.js';

const ADDRESS_PREFIX = 'ip:';

type SubscriberFields = Pick<
  ServicePageView,
  'subscribers' | 'hasMoreSubscribers' | 'dependencies' | 'unreachableMembers' | 'accessNotice'
>;

/** The links are optional, because they take a pass over the catalog and over all subscribers. */
export async function buildSubscribers(
  source: ViewDataSource,
  service: string,
  { withLinks }: { readonly withLinks: boolean },
): Promise<SubscriberFields> {
  const page = await querySubscribers(source, { service, limit: UI_ROWS_MAX + 1 });
  if (page === undefined) {
    const accessNotice =
      'Subscribers are shown only in the default namespace, with the grant "operate /".';
    return { subscribers: [], unreachableMembers: [], accessNotice };
  }
  const getServices = withLinks ? await createServiceLookup(source) : () => [];
  const subscribers = page.subscribers
    .sort((a, b) => Number(isBehind(b)) - Number(isBehind(a)) || (a.name < b.name ? -1 : 1))
    .slice(0, UI_ROWS_MAX)
    .map((subscriber) => toSubscriberRow(subscriber, getServices(subscriber)));
  return {
    subscribers,
    ...(page.subscribers.length > UI_ROWS_MAX && { hasMoreSubscribers: true }),
    ...(withLinks && { dependencies: await findDependencies(source, service, getServices) }),
    unreachableMembers: page.unreachableMembers,
    accessNotice: '',
  };
}

/** Returns the subscribers on all members, or undefined if the viewer may not list them. */
async function querySubscribers(
  source: ViewDataSource,
  request: { service: string; limit: number },
) {
  const localResponse = await source.queryLocalMember('Subscribers', request);
  if (localResponse === undefined) return undefined;
  const { responses, unreachableMembers } = await source.queryOtherMembers('Subscribers', request);
  const pages = [localResponse, ...responses];
  return {
    subscribers: pages.flatMap(({ subscribers }) => subscribers as readonly Subscriber[]),
    calls: pages.flatMap(({ traffic }) => traffic),
    hasMoreCalls: pages.some(({ traffic }) => traffic.length >= request.limit),
    unreachableMembers,
  };
}

/** Returns the services that a caller belongs to. */
type ServiceLookup = (caller: Pick<Subscriber, 'session' | 'label'>) => readonly string[];

async function createServiceLookup(source: ViewDataSource): Promise<ServiceLookup> {
  const owned = await listOwnedInstances(source);
  return runInSlices(indexOwners(owned, (await listSessions(source)) ?? []), source.clock);
}

/** `owned` must be sorted by service. */
function* indexOwners(
  owned: readonly OwnedInstance[],
  sessions: readonly SessionInfo[],
): Steps<ServiceLookup> {
  const labels = new Map<number, string>();
  for (const { id, label } of sessions) {
    labels.set(id, label);
    yield;
  }
  const servicesByClient = new Map<string | number, string[]>();
  const allServices = new Set<string>();
  for (const { instance, session } of owned) {
    yield;
    allServices.add(instance.service);
    if (session === NO_SESSION) continue;
    // The SDK registers and watches on different sessions, which have only their label in common.
    const client = labels.get(session) || session;
    const services = servicesByClient.get(client) ?? [];
    if (services.at(-1) !== instance.service) services.push(instance.service);
    servicesByClient.set(client, services);
  }
  return ({ session, label }) => {
    // An agent watches for every program on its host, so the calling service is unknown.
    if (parseAgentLabel(label) !== undefined) return [];
    return servicesByClient.get(label || session) ?? (allServices.has(label) ? [label] : []);
  };
}

async function findDependencies(
  source: ViewDataSource,
  service: string,
  getServices: ServiceLookup,
): Promise<NonNullable<ServicePageView['dependencies']>> {
  const [toService, toAll] = await Promise.all(
    [service, ''].map((name) => querySubscribers(source, { service: name, limit: PAGE_NODES_MAX })),
  );
  const getOwners = ({ caller }: CallerRate) => getServices({ label: caller, session: NO_SESSION });
  const inbound = sumRates(toService?.calls ?? [], (rate) =>
    linkCaller(rate.caller, getOwners(rate)),
  );
  const outbound = sumRates(
    (toAll?.calls ?? []).filter((rate) => getOwners(rate).includes(service)),
    (rate) => linkService(rate.service),
  );
  return {
    inbound: inbound.slice(0, UI_ROWS_MAX),
    outbound: outbound.slice(0, UI_ROWS_MAX),
    isTruncated:
      toAll?.hasMoreCalls === true || Math.max(inbound.length, outbound.length) > UI_ROWS_MAX,
  };
}

type Link = Pick<DependencyRow, 'name' | 'route'>;

const linkService = (name: string): Link => ({
  name,
  route: `${toServiceRoute(name)}?tab=subscribers`,
});

/** A client with several services keeps its own name, because any of them may have called. */
function linkCaller(caller: string, services: readonly string[]): Link {
  if (services.length === 1) return linkService(services[0]!);
  const host = parseAgentLabel(caller);
  return {
    name: caller || 'other clients',
    route: host ? `hosts/${encodeURIComponent(host)}` : '',
  };
}

/**
 * Sums the rates that have the same link, busiest first. It averages them over their longest window,
 * so that a caller that has moved to another member does not count twice.
 */
function sumRates(
  rates: readonly CallerRate[],
  toLink: (rate: CallerRate) => Link,
): DependencyRow[] {
  return [...Map.groupBy(rates, (rate) => JSON.stringify(toLink(rate))).values()]
    .map((group) => {
      const windowMs = group.reduce((longest, rate) => Math.max(longest, rate.windowMs), 0);
      const average = (field: 'perSecond' | 'failuresPerSecond') =>
        group.reduce((sum, rate) => sum + rate[field] * rate.windowMs, 0) / windowMs;
      const perSecond = average('perSecond');
      return {
        ...toLink(group[0]!),
        perSecond,
        failedShare: average('failuresPerSecond') / perSecond,
      };
    })
    .sort((a, b) => b.perSecond - a.perSecond);
}

const isBehind = ({ state }: Subscriber): boolean => state !== 'current';

function toSubscriberRow(subscriber: Subscriber, services: readonly string[]): SubscriberRow {
  const { name, protocol, userAgent, identities, label, rejectedUpdate } = subscriber;
  const address = identities.find((identity) => identity.startsWith(ADDRESS_PREFIX)) ?? '';
  return {
    name,
    protocol,
    userAgent,
    address: address.slice(ADDRESS_PREFIX.length),
    isBehind: isBehind(subscriber),
    rejection: rejectedUpdate?.reason ?? '',
    services: services.slice(0, SUBSCRIBER_SERVICES_MAX),
    host: parseAgentLabel(label) ?? '',
  };
}
