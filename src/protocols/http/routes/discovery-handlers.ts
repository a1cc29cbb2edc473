/** REST handlers that discover the instances of a service: list, long poll and pick. */

import { createHash } from 'node:crypto';
import { Http2ServerRequest } from 'node:http2';
import type { ServiceState } from '../../../common/catalog/catalog-reader.js';
import { matchesFilter, toFilterKey } from '../../../common/catalog/instance-filter.js';
import { endpointsForKey, getEffectiveInstances } from '../../../common/catalog/routing.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import type { SliceTime } from '../../../common/lib/time/time-slicing.js';
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import {
  INSTANCE_STATES,
  type Instance,
  type InstanceFilter,
  type InstanceState,
} from '../../../common/model/instance.js';
import {
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
  HTTP_WAIT_MS_MAX,
} from '../../../common/model/limits.js';
import type { Polling } from '../../../common/model/reader-lag.js';
import { type QueryResult, waitForNewResponse } from '../../http-common/blocking-query.js';
import { encodeInSlices, joinLazily } from '../../http-common/response-body.js';
import { getSharedBody } from '../../http-common/response-body-cache.js';
import type { ResponseLease } from '../../http-common/response-lease.js';
import { getAgeHeader, getHttpChannel, getLease, send, sendJson } from '../response-writer.js';
import { serializeInstance } from './instance-json.js';
import { streamService } from './instance-stream.js';
import { getReader, type Request, type RequestParams, readDuration } from './request-params.js';
import type { DiscoveryDeps } from './route-builders.js';
import { wantsEventStream } from './sse-format.js';

export async function readService(
  c: Request,
  deps: DiscoveryDeps,
  query: RequestParams,
): Promise<Response> {
  const [wait, filter] = [parseWaitOptions(query), parseInstanceFilter(query)];
  if (wantsEventStream(c, query)) {
    if (wait === undefined) return streamService(c, deps, filter);
    throw invalidArgument('watch cannot be combined with after or wait: remove them');
  }
  const [time, lease] = [deps.context.deps, getLease(c)];
  const encode = (state: ServiceState) => encodeInstances(state, filter, time, lease);
  if (wait !== undefined) {
    const read = (options: WaitOptions) => waitForChange(c, deps, options);
    const result = await waitForNewResponse({ time, lease, read, encode }, wait);
    return sendInstanceList(c, deps, { ...result, hasWaited: true });
  }
  const state = await deps.catalogCache.read(c.req.param('service')!, getReader(c), toPolling(c));
  return sendInstanceList(c, deps, { state, getBody: () => encode(state), hasWaited: false });
}

function toPolling(c: Request): Polling {
  const { incoming } = c.env;
  const connection =
    incoming instanceof Http2ServerRequest ? incoming.stream.session : incoming?.socket;
  return { type: 'poll', protocol: 'REST', userAgent: c.req.header('user-agent'), connection };
}

function encodeInstances(
  state: ServiceState,
  filter: InstanceFilter | undefined,
  time: SliceTime,
  lease: ResponseLease,
) {
  return getSharedBody(state.instances, `rest ${toFilterKey(filter)}`, lease, (shared) => {
    const routedInstances = getEffectiveInstances(state, withoutStates(filter));
    const listedInstances = routedInstances.filter((instance) => matchesFilter(instance, filter));
    return encodeInSlices(joinLazily(listedInstances, serializeInstance, ',\n'), time, shared);
  });
}

async function waitForChange(
  c: Request,
  { catalogCache, streams }: DiscoveryDeps,
  wait: WaitOptions,
): Promise<ServiceState> {
  const { identities, validate } = c.get('client');
  const closing = new AbortController();
  const release = streams.longPollLimiter.acquire(
    getHttpChannel(c.env.incoming!),
    identities,
    (error) => closing.abort(error),
    c.env.outgoing,
  );
  try {
    const signal = AbortSignal.any([c.req.raw.signal, closing.signal]);
    const change = catalogCache.waitForChange(c.req.param('service')!, getReader(c), {
      ...wait,
      signal,
    });
    const serviceState = await (c.get('timer')?.exclude(change) ?? change);
    closing.signal.throwIfAborted();
    await c.get('responseScheduler').wait();
    const tokenError = validate?.();
    if (tokenError !== undefined) throw tokenError;
    return serviceState;
  } finally {
    release();
  }
}

interface Listing extends QueryResult<ServiceState> {
  readonly hasWaited: boolean;
}

/**
 * Responds with the instances that match the filter. The ETag and `changed` reflect any change to
 * the service, even one that the filter hides.
 */
async function sendInstanceList(
  c: Request,
  { getStaleAgeMs }: DiscoveryDeps,
  { state: serviceState, getBody, hasWaited }: Listing,
): Promise<Response> {
  const { revision, lastChangeRevision, clusterEpoch, staleMs = getStaleAgeMs?.() } = serviceState;
  // A new role can change what ACLs hide without a revision, so the ETag covers what is visible.
  const visibleIds = serviceState.hiddenKey
    ? serviceState.instances.map(({ id }) => id).join('/')
    : undefined;
  const suffix =
    visibleIds === undefined
      ? ''
      : `:${createHash('sha256').update(visibleIds).digest('base64url')}`;
  const etag = `"${clusterEpoch}:${lastChangeRevision}${suffix}"`;
  const headers = { etag, 'cache-control': 'no-cache', ...getAgeHeader(staleMs) };
  if (c.req.header('if-none-match') === etag) return send(c, '', headers, 304);
  const encodedInstances = await getBody();
  // Spread the responses to long polls over several event-loop iterations, because all that share a
  // body resume at once when it is encoded. Large bodies are skipped here, because `send` already
  // paces them.
  if (hasWaited && encodedInstances.length <= HTTP_IMMEDIATE_RESPONSE_BYTES_MAX)
    await c.get('responseScheduler').wait(encodedInstances.length);
  const newline = encodedInstances.length === 0 ? '' : '\n';
  const jsonSuffix = `],"revision":${revision},"changed":${lastChangeRevision},"clusterEpoch":"${clusterEpoch}"}\n`;
  const jsonHeaders = { ...headers, 'content-type': 'application/json' };
  return send(
    c,
    [`{"instances":[${newline}`, encodedInstances, `${newline}${jsonSuffix}`],
    jsonHeaders,
  );
}

/**
 * Returns the filter without its state condition. Routing is computed over the instances selected
 * by tags and zone; the state filter is applied only afterwards.
 */
function withoutStates(filter: InstanceFilter | undefined): InstanceFilter | undefined {
  return filter && { ...filter, states: undefined };
}

interface WaitOptions {
  readonly after: number;
  readonly waitMs: number;
}

function parseWaitOptions(query: RequestParams): WaitOptions | undefined {
  const waitMs = readDuration(query, 'wait');
  const afterRevision = query.after as number | undefined;
  if (waitMs === undefined && afterRevision === undefined) return undefined;
  if (waitMs === undefined || afterRevision === undefined)
    throw invalidArgument(
      'to wait for a change, add both ?after=N and &wait=30s, where N is `changed` from the last response',
    );
  return { after: afterRevision, waitMs: Math.min(waitMs, HTTP_WAIT_MS_MAX) };
}

/**
 * Parses an instance filter such as ?zone=a&state=UP&tag=version=2. Returns undefined if there is
 * none.
 */
function parseInstanceFilter({
  state = [],
  tag: tagParams = [],
  zone,
}: RequestParams): InstanceFilter | undefined {
  const states = (state as string[]).map((text) => {
    const parsedState = INSTANCE_STATES.find((candidate) => candidate === text.toUpperCase());
    if (parsedState === undefined)
      throw invalidArgument(`state must be one of ${INSTANCE_STATES.join(', ')}`);
    return parsedState satisfies InstanceState;
  });
  const tags = (tagParams as string[]).map((text) => {
    const [name = '', ...value] = text.split('=');
    if (name === '' || value.length === 0) throw invalidArgument('tag must be NAME=VALUE');
    return [name, value.join('=')];
  });
  if (states.length + tags.length === 0 && zone === undefined) return undefined;
  return { states, tags: Object.fromEntries(tags), zone: zone as string | undefined };
}

export async function pickInstance(
  c: Request,
  { catalogCache }: DiscoveryDeps,
  query: RequestParams,
): Promise<Response> {
  const service = c.req.param('service')!;
  // The client uses the picked instance at once, so a drain need not wait for its next request.
  const { instances, settings, staleMs } = await catalogCache.read(
    service,
    getReader(c),
    'inspection',
  );
  const filter = parseInstanceFilter(query);
  const selector = withoutStates(filter);
  const matchingInstances = instances.filter((instance) => matchesFilter(instance, selector));
  // Requests without a routing key are split at random.
  const key = (query.key as string | undefined) ?? String(Math.random());
  const endpoints = endpointsForKey(matchingInstances, getVersionPolicy(settings.release), key);
  const candidates = endpoints.filter((instance) => matchesFilter(instance, filter));
  const pickedInstance = pickWeighted(candidates, Math.random());
  if (pickedInstance === undefined) {
    const filterNote = filter === undefined ? '' : ' and matches the filter';
    throw new RollcallError('NO_INSTANCE', `no instance of ${service} is UP${filterNote}`);
  }
  const headers = { 'cache-control': 'no-store', ...getAgeHeader(staleMs) };
  if (c.req.header('accept')?.includes('text/plain')) {
    return send(c, `${pickedInstance.url}\n`, {
      ...headers,
      'content-type': 'text/plain; charset=utf-8',
    });
  }
  return sendJson(c, `${serializeInstance(pickedInstance)}\n`, headers);
}

/**
 * Picks an instance at random by weight; if all weights are 0, each has an equal share. `random` is
 * in [0, 1).
 */
function pickWeighted(candidates: readonly Instance[], random: number): Instance | undefined {
  const totalWeight = candidates.reduce((sum, { weight }) => sum + weight, 0);
  if (totalWeight === 0) return candidates[Math.floor(random * candidates.length)];
  let remainingWeight = random * totalWeight;
  return candidates.find(({ weight }) => {
    remainingWeight -= weight;
    return remainingWeight < 0;
  });
}
