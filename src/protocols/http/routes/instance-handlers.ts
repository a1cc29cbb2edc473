/**
 * REST handlers for the registration of instances, with a TTL that repeated requests renew, and for
 * their departures.
 */

import { describeReason, getDepartureHint } from '../../../common/format/deregistration-reasons.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { toInstanceMessage } from '../../../common/rpc/proto-conversions.js';
import { fromJson, toJson } from '../../../common/rpc/proto-json.js';
import { CATALOG_OPERATIONS } from '../../api/catalog-operations.js';
import type { TtlCaller } from '../../api/ttl-registration.js';
import { sendJson } from '../response-writer.js';
import {
  getPrincipal,
  type Request,
  type RequestParams,
  readDuration,
  readJsonBody,
} from './request-params.js';
import { getDefaultActor, type RouteDeps, withRequestClient } from './route-builders.js';

export async function registerInstance(
  c: Request,
  { ttlRegistrations }: RouteDeps,
  query: RequestParams,
): Promise<Response> {
  const body = await readJsonBody(c);
  const ttlMs = readDuration(query, 'ttl') ?? body.ttlMs ?? 0;
  const fields = { ...body, ...c.req.param(), ttlMs };
  const { instance, ...rest } = await ttlRegistrations.register(
    fromJson('RegisterTtlRequest', fields),
    toTtlCaller(c),
  );
  return sendJson(
    c,
    toJson('RegisterTtlResponse', { ...rest, instance: toInstanceMessage(instance) }),
  );
}

/**
 * Deregisters the client's own instance. If `reason` is given, it is an operator action and can
 * deregister any instance.
 */
export async function removeInstance(
  c: Request,
  deps: RouteDeps,
  query: RequestParams,
): Promise<Response> {
  const {
    reason,
    actor = getDefaultActor(c, deps),
    address = '',
    port = 0,
    incarnation = 0,
  } = query;
  if (reason === undefined) {
    if (incarnation !== 0)
      throw invalidArgument('incarnation needs reason: add it, or use address and port instead');
    const target = fromJson('DeregisterTtlRequest', { ...c.req.param(), address, port });
    const revision = await deps.ttlRegistrations.deregister(target, toTtlCaller(c));
    return sendJson(c, toJson('DeregisterTtlResponse', { revision }));
  }
  if (address !== '' || port !== 0)
    throw invalidArgument(
      'with reason, the instance is deregistered regardless of its owner: remove either address and port, or reason',
    );
  const message = fromJson('DeregisterRequest', { ...c.req.param(), reason, actor, incarnation });
  const response = await withRequestClient(c, deps, (localClient) =>
    localClient.run(CATALOG_OPERATIONS.Deregister, message),
  );
  return sendJson(c, toJson('DeregisterResponse', response));
}

function toTtlCaller(c: Request): TtlCaller {
  return {
    principal: getPrincipal(c),
    address: c.get('client').address,
    timeoutMs: 0,
    signal: c.req.raw.signal,
  };
}

type DepartureRecord = Parameters<typeof describeReason>[0];

export async function explainDepartures(
  c: Request,
  deps: RouteDeps,
  query: RequestParams,
): Promise<Response> {
  const message = fromJson('DeparturesRequest', { ...query, ...c.req.param() });
  const response = await withRequestClient(c, deps, (localClient) =>
    localClient.run(CATALOG_OPERATIONS.Departures, message),
  );
  const { departures, ...rest } = toJson('DeparturesResponse', response);
  const explainedDepartures = (departures as DepartureRecord[]).map((departure) => {
    return { ...departure, text: describeReason(departure), hint: getDepartureHint(departure) };
  });
  return sendJson(c, { departures: explainedDepartures, ...rest });
}
