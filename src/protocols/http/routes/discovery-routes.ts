/** The routes that read only the catalog. Members and agents both serve them. */
import { type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import { pickInstance, readService } from './discovery-handlers.js';
import {
  EVENT_STREAM_MEDIA,
  integerParam,
  RESUME_HEADERS,
  stringListParam,
  stringParam,
  WATCH_PARAMETERS,
} from './parameter-schemas.js';
import { listTargets, TARGETS_SCHEMA } from './prometheus-service-discovery.js';
import type { DiscoveryDeps, Route } from './route-builders.js';

const FILTER = {
  state: stringListParam('STARTING, UP, DRAINING or DOWN'),
  zone: stringParam('only instances in this zone'),
  tag: stringListParam('NAME=VALUE; if repeated, all must match'),
  region: stringParam('only this region, without failover: a name, local, or * for all'),
};

const INSTANCE_LIST_SCHEMA: JsonSchema = objectSchema({
  instances: {
    type: 'array',
    items: { $ref: '#/components/schemas/Instance' },
    description: 'in registration order',
  },
  revision: integerParam('the list includes all changes up to this revision'),
  changed: integerParam('revision of the last change; pass it as ?after= to wait for the next'),
  clusterEpoch: stringParam('the cluster epoch that these revisions belong to'),
});

export const INSTANCE_ROUTES: readonly Route<DiscoveryDeps>[] = [
  {
    verb: 'GET',
    path: '/services/{service}',
    response: INSTANCE_LIST_SCHEMA,
    media: EVENT_STREAM_MEDIA,
    headers: RESUME_HEADERS,
    summary: 'the instances of a service; ?after=N&wait=30s waits for a change',
    parameters: {
      ...FILTER,
      after: integerParam('`changed` from the last response'),
      wait: stringParam('how long to wait for a change, such as 30s'),
      ...WATCH_PARAMETERS,
    },
    handle: readService,
  },
  {
    verb: 'GET',
    path: '/services/{service}/pick',
    response: 'Instance',
    summary: 'one instance that is UP, by weight; accept: text/plain returns its URL',
    parameters: {
      zone: FILTER.zone,
      tag: FILTER.tag,
      region: FILTER.region,
      key: stringParam(
        'routing key, such as a user ID; it sticks to one version during a traffic split',
      ),
    },
    media: ['text/plain'],
    handle: pickInstance,
  },
];

export const PROMETHEUS_ROUTES: readonly Route<DiscoveryDeps>[] = [
  {
    verb: 'GET',
    path: '/prometheus',
    response: TARGETS_SCHEMA,
    handle: listTargets,
    summary: 'all instances for http_sd_configs; ?service=NAME for one service',
    parameters: { service: stringParam('service name (default: all services)') },
  },
];
