/**
 * REST handlers for the instances of a service: listing, long polling for changes, and TTL
 * registration renewed by repeated requests.
 */
import { CATALOG } from '../../../api/catalog.js';
import type { KeptCaller } from '../../../api/ttl-registration.js';
import type { RollSet } from '../../../catalog/catalog-reader.js';
import { filterText, passes } from '../../../catalog/filter.js';
import { effectiveInstancesOf, endpointsForKey } from '../../../catalog/routing.js';
import { splitOf } from '../../../catalog/split.js';
import { adviseOn, describeReason } from '../../../format/reasons.js';
import { invalid, RollcallError } from '../../../model/errors.js';
import {
  INSTANCE_STATES,
  type Instance,
  type InstanceFilter,
  type InstanceState,
} from '../../../model/instance.js';
import { HTTP_ANSWER_AT_ONCE_BYTES_MAX, HTTP_WAIT_MS_MAX } from '../../../model/limits.js';
import { instanceMessage } from '../../../rpc/convert.js';
import { fromJson, toJson } from '../../../rpc/json.js';
import type { Service } from '../../../server/service.js';
import { BodyCache, encodeInSlices, separated } from '../../http-common/bodies.js';
import { lineOf, send, sendJson } from '../response.js';
import { instanceText } from './instance-json.js';
import { followService } from './instance-stream.js';
import { durationOf, jsonOf, partyOf, type Request, type Said } from './request.js';
import { actorOf, type Parts, talk } from './route.js';
import { wantsEvents } from './sse-format.js';

const bodies = new BodyCache();

export async function readService(c: Request, parts: Parts, query: Said): Promise<Response> {
  const [wait, filter] = [waitOf(query), filterOf(query)];
  if (wantsEvents(c, query)) {
    if (wait === undefined) return followService(c, parts, filter);
    throw invalid('watch cannot be combined with after or wait: remove them');
  }
  const set = await (wait === undefined
    ? parts.rolls.read(c.req.param('service')!, partyOf(c))
    : nextSet(c, parts, wait));
  return shown(c, parts, { set, filter, hasWaited: wait !== undefined });
}

async function nextSet(c: Request, { rolls, streams }: Parts, wait: Wait): Promise<RollSet> {
  const leave = streams.waiters.enter(lineOf(c.env.incoming!), c.get('visitor').identities);
  try {
    const { signal } = c.req.raw;
    const set = await rolls.next(c.req.param('service')!, partyOf(c), { ...wait, signal });
    await c.get('turns').wait();
    return set;
  } finally {
    leave();
  }
}

interface Listing {
  readonly set: RollSet;
  readonly filter: InstanceFilter | undefined;
  readonly hasWaited: boolean;
}

/**
 * Responds with the instances that match the filter. The ETag and `changed` reflect any change to
 * the service, even one that the filter hides.
 */
async function shown(
  c: Request,
  { context }: Parts,
  { set, filter, hasWaited }: Listing,
): Promise<Response> {
  const { revision, changed, clusterEpoch } = set;
  const tag = `"${clusterEpoch}:${changed}"`;
  const headers = { etag: tag, 'cache-control': 'no-cache', ...ageIn(context.service) };
  if (c.req.header('if-none-match') === tag) return send(c, '', headers, 304);
  const list = await bodies.get(set.instances, filterText(filter), () => {
    const routed = effectiveInstancesOf(set, withoutStates(filter));
    const listed = routed.filter((instance) => passes(instance, filter));
    return encodeInSlices(separated(listed, instanceText, ',\n'), context.ports);
  });
  // Long polls that share a body all resume when it is encoded. `send` paces large bodies itself.
  if (hasWaited && list.length <= HTTP_ANSWER_AT_ONCE_BYTES_MAX)
    await c.get('turns').wait(list.length);
  const line = list.length === 0 ? '' : '\n';
  const rest = `],"revision":${revision},"changed":${changed},"clusterEpoch":"${clusterEpoch}"}\n`;
  const json = { ...headers, 'content-type': 'application/json' };
  return send(c, [`{"instances":[${line}`, list, `${line}${rest}`], json);
}

/** Tags and zone select the instances to route among; states only narrow the result. */
function withoutStates(filter: InstanceFilter | undefined): InstanceFilter | undefined {
  return filter && { ...filter, states: undefined };
}

/**
 * Returns the Age header, in seconds. Without a leader this member serves its last known state, and
 * the header says how stale it may be.
 */
function ageIn(service: Service): { readonly age?: string } {
  const { hasQuorum, confirmationAgeMs, uptimeMs } = service.status();
  if (hasQuorum) return {};
  return { age: String(Math.ceil(Math.min(confirmationAgeMs, uptimeMs) / 1_000)) };
}

export async function keepInstance(c: Request, { kept }: Parts, query: Said): Promise<Response> {
  const body = await jsonOf(c);
  const ttlMs = durationOf(query, 'ttl') ?? body.ttlMs ?? 0;
  const said = { ...body, ...c.req.param(), ttlMs };
  const { instance, ...rest } = await kept.keep(fromJson('RegisterTtlRequest', said), callerOf(c));
  return sendJson(
    c,
    toJson('RegisterTtlResponse', { ...rest, instance: instanceMessage(instance) }),
  );
}

/**
 * Deregisters the client's own instance. If `reason` is given, it is an operator action and can
 * deregister any instance.
 */
export async function removeInstance(c: Request, parts: Parts, query: Said): Promise<Response> {
  const { reason, actor = actorOf(c, parts), address = '', port = 0 } = query;
  if (reason === undefined) {
    const target = fromJson('DeregisterTtlRequest', { ...c.req.param(), address, port });
    const revision = await parts.kept.leave(target, callerOf(c));
    return sendJson(c, toJson('DeregisterTtlResponse', { revision }));
  }
  if (address !== '' || port !== 0)
    throw invalid('with reason, the instance is deregistered whoever registered it: remove either address and port, or reason');
  const message = fromJson('DeregisterRequest', { ...c.req.param(), reason, actor });
  const answer = await talk(c, parts, (talking) => talking.run(CATALOG.Deregister, message));
  return sendJson(c, toJson('DeregisterResponse', answer));
}

function callerOf(c: Request): KeptCaller {
  return { party: partyOf(c), address: c.get('visitor').address, timeoutMs: 0 };
}

interface Wait {
  readonly after: number;
  readonly waitMs: number;
}

function waitOf(query: Said): Wait | undefined {
  const waitMs = durationOf(query, 'wait');
  const after = query.after as number | undefined;
  if (waitMs === undefined && after === undefined) return undefined;
  if (waitMs === undefined || after === undefined)
    throw invalid(
      'to wait for a change, add both ?after=N and &wait=30s, where N is `changed` from the last response',
    );
  return { after, waitMs: Math.min(waitMs, HTTP_WAIT_MS_MAX) };
}

/**
 * Parses an instance filter such as ?zone=a&state=UP&tag=version=2. Returns undefined if there is
 * none.
 */
export function filterOf({ state = [], tag = [], zone }: Said): InstanceFilter | undefined {
  const states = (state as string[]).map((text) => {
    const found = INSTANCE_STATES.find((known) => known === text.toUpperCase());
    if (found === undefined) throw invalid(`state must be one of ${INSTANCE_STATES.join(', ')}`);
    return found satisfies InstanceState;
  });
  const tags = (tag as string[]).map((text) => {
    const [name = '', ...value] = text.split('=');
    if (name === '' || value.length === 0) throw invalid('tag must be NAME=VALUE');
    return [name, value.join('=')];
  });
  if (states.length + tags.length === 0 && zone === undefined) return undefined;
  return { states, tags: Object.fromEntries(tags), zone: zone as string | undefined };
}

type Departed = Parameters<typeof describeReason>[0];

export async function explainDepartures(c: Request, parts: Parts, query: Said): Promise<Response> {
  const message = fromJson('DeparturesRequest', { ...query, ...c.req.param() });
  const answer = await talk(c, parts, (talking) => talking.run(CATALOG.Departures, message));
  const { departures, ...rest } = toJson('DeparturesResponse', answer);
  const explained = (departures as Departed[]).map((departure) => {
    return { ...departure, text: describeReason(departure), hint: adviseOn(departure) };
  });
  return sendJson(c, { departures: explained, ...rest });
}

export async function pickInstance(c: Request, { rolls }: Parts, query: Said): Promise<Response> {
  const service = c.req.param('service')!;
  // The client uses the result immediately, so it is not recorded as a reader that a draining
  // instance must wait for.
  const { instances, settings } = await rolls.next(service, partyOf(c), { after: 0, waitMs: 0 });
  const filter = filterOf(query);
  const selector = withoutStates(filter);
  const matching = instances.filter((one) => passes(one, selector));
  // Requests without a routing key are split at random.
  const key = (query.key as string | undefined) ?? String(Math.random());
  const endpoints = endpointsForKey(matching, splitOf(settings), key);
  const candidates = endpoints.filter((one) => passes(one, filter));
  const picked = pickFrom(candidates, Math.random());
  if (picked === undefined) {
    const those = filter === undefined ? '' : ' and matches the filter';
    throw new RollcallError('NO_INSTANCE', `no instance of ${service} is UP${those}`);
  }
  const headers = { 'cache-control': 'no-store' };
  if (c.req.header('accept')?.includes('text/plain')) {
    return send(c, `${picked.url}\n`, { ...headers, 'content-type': 'text/plain; charset=utf-8' });
  }
  return sendJson(c, `${instanceText(picked)}\n`, headers);
}

/**
 * Picks an instance at random by weight; if all weights are 0, each has an equal share. `random` is
 * in [0, 1).
 */
function pickFrom(candidates: readonly Instance[], at: number): Instance | undefined {
  const total = candidates.reduce((sum, { weight }) => sum + weight, 0);
  if (total === 0) return candidates[Math.floor(at * candidates.length)];
  let rest = at * total;
  return candidates.find(({ weight }) => {
    rest -= weight;
    return rest < 0;
  });
}
