/**
 * The differences between the Eureka adapter and Spring's Eureka server. The table in
 * docs/compatibility/eureka.md is generated from this list.
 */
import type { Element, EurekaRequest } from './client.js';
import type { Mismatch } from './differ.js';
import { MY_OWN } from './draw.js';

interface Difference {
  readonly topic: string;
  readonly eureka: string;
  readonly rollcall: string;
  /** Accepts the mismatches that random requests may have, as narrowly as possible. */
  readonly covers?: (mismatch: Mismatch) => boolean;
  /**
   * For a difference that random requests avoid: requests whose last response differs in `field`.
   * A difference with neither depends on time, on failures or on other protocols.
   */
  readonly example?: {
    readonly requests: readonly EurekaRequest[];
    readonly field: string;
    readonly values: readonly [eureka: unknown, rollcall: unknown];
  };
}

function send(method: EurekaRequest['method'], path: string): EurekaRequest {
  return { method, path, format: 'json' };
}

function register(fields: Element = {}, app = 'EXAMPLE'): EurekaRequest {
  const instance = {
    instanceId: 'a',
    app,
    hostName: 'h',
    ipAddr: '10.0.0.1',
    port: { $: 80, '@enabled': 'true' },
    dataCenterInfo: MY_OWN,
  };
  return { ...send('POST', `/apps/${app}`), instance: { ...instance, ...fields } };
}

const READ = send('GET', '/apps/EXAMPLE/a');
/** Removes the instances that the examples register. */
export const EXAMPLE_CLEANUP = ['EXAMPLE/a', 'OTHER/a'].map((key) =>
  send('DELETE', `/apps/${key}`),
);

const STARTED_AT = Date.now();
/** Returns whether a value was read from a server's clock during this run. */
const isServerTime = (value: unknown) => Number(value) >= STARTED_AT;

export const DIFFERENCES: readonly Difference[] = [
  {
    topic: 'A member without a leader',
    eureka: 'Every server accepts registrations.',
    rollcall: 'It returns the last known registry. Registrations fail, and clients retry.',
  },
  {
    topic: 'A member that has just started',
    eureka: 'A new server returns an empty registry.',
    rollcall: 'It returns an error until it has the catalog.',
  },
  {
    topic: 'Freshness',
    eureka: 'Lists are cached for up to 30 s.',
    rollcall: 'Lists are current.',
  },
  {
    topic: 'A dead server',
    eureka: 'It is removed after twice its lease, or stays listed during self-preservation.',
    rollcall:
      'It is deregistered when its lease expires, or up to 6 min later if the lease exceeds 10 min. A [suspect](../reference/balancing.md#suspects) that is being served is `UP`, with the metadata `rollcall.suspect=true`.',
  },
  {
    topic: 'Leases below 2 s',
    eureka: 'They are accepted.',
    rollcall: 'They are rejected with 400.',
    example: {
      requests: [register({ leaseInfo: { durationInSecs: 1 } })],
      field: 'statusCode',
      values: [204, 400],
    },
  },
  {
    topic: 'Application names',
    eureka: 'They are upper case.',
    rollcall:
      '`ORDERS` maps to the service `orders`. If `Orders` and `orders` are registered through other protocols, Eureka clients see one application.',
  },
  {
    topic: '`appGroupName`',
    eureka: 'It is converted to upper case if the registration is in JSON.',
    rollcall: 'It is returned as registered.',
    covers: ({ field, eureka, rollcall }) =>
      field === 'appGroupName' && eureka === String(rollcall).toUpperCase(),
  },
  {
    topic: 'Instance IDs',
    eureka: 'They may contain `/`.',
    rollcall: 'An ID with `/` is rejected with 400.',
    example: {
      // No URL can deregister this instance from Eureka, so the examples run last.
      requests: [register({ instanceId: 'a/b' }, 'SLASH')],
      field: 'statusCode',
      values: [204, 400],
    },
  },
  {
    topic: 'Missing fields',
    eureka: '`app`, `hostName`, `ipAddr` and `dataCenterInfo` are required.',
    rollcall: 'One of `hostName` and `ipAddr` is enough.',
    example: {
      requests: [register({ ipAddr: undefined })],
      field: 'statusCode',
      values: [400, 204],
    },
  },
  {
    topic: 'No port',
    eureka: 'The port is 7001.',
    rollcall: 'A registration without a port, or with port 0, is rejected with 400.',
    example: { requests: [register({ port: undefined })], field: 'statusCode', values: [204, 400] },
  },
  {
    topic: 'A host name in `ipAddr`',
    eureka: 'It is returned as registered.',
    rollcall:
      'It is not returned, because Armeria would reject the whole list. An instance without an IP address has no `ipAddr`.',
    example: {
      requests: [register({ ipAddr: 'localhost' }), READ],
      field: 'ipAddr',
      values: ['localhost', undefined],
    },
  },
  {
    topic: 'No VIP address',
    eureka: 'The instance has none, and Spring does not find it.',
    rollcall: "`vipAddress` and `secureVipAddress` default to the service's name.",
    covers: ({ instance, field, eureka, rollcall }) =>
      /^(vip|secureVip)Address$/.test(field) &&
      eureka === undefined &&
      rollcall === instance.split('/')[0]!.toLowerCase(),
  },
  {
    topic: 'Reserved metadata',
    eureka: 'Any key is accepted.',
    rollcall: 'Keys that start with `@`, except `@class`, are rejected with 400.',
    example: {
      requests: [register({ metadata: { '@a': 'b' } })],
      field: 'statusCode',
      values: [204, 400],
    },
  },
  {
    topic: 'Empty metadata',
    eureka: 'It names a Java class.',
    rollcall: 'It is empty.',
    covers: ({ field, eureka, rollcall }) =>
      (field === 'metadata.@class' && eureka === 'java.util.Collections$EmptyMap') ||
      (field === 'metadata' && eureka === undefined && rollcall === ''),
  },
  {
    topic: 'Metadata keys in XML',
    eureka: 'They are escaped: `a_b` becomes `a__b`, and `a b` becomes `a_.0020b`.',
    rollcall: 'They are not escaped. A key that is not an XML name is returned only in JSON.',
    example: {
      requests: [register({ metadata: { a_b: 'c' } }), { ...READ, format: 'xml' }],
      field: 'metadata.a_b',
      values: [undefined, 'c'],
    },
  },
  {
    topic: 'Weight 0',
    eureka: 'The metadata key `weight` has no effect.',
    rollcall:
      'The instance is `OUT_OF_SERVICE` while another has a nonzero weight. Instances of a version that a [traffic split](../guides/traffic-splitting.md) gives no traffic have that status too, and lists omit them.',
  },
  {
    topic: 'Registering as `OUT_OF_SERVICE`',
    eureka: 'A new registration cannot change the status between `UP` and `OUT_OF_SERVICE`.',
    rollcall:
      'A new registration sets the status, unless the instance has a [status override](#status-overrides).',
    example: {
      requests: [register(), register({ status: 'OUT_OF_SERVICE' }), READ],
      field: 'status',
      values: ['UP', 'OUT_OF_SERVICE'],
    },
  },
  {
    topic: 'The status of a single instance in XML',
    eureka: '`OUT_OF_SERVICE` and `UNKNOWN` are reported as `DOWN`, unlike in lists and in JSON.',
    rollcall: 'It is the same in every response.',
    covers: ({ request, field, eureka, rollcall }) =>
      request.format === 'xml' &&
      /^\/(instances|apps\/[^/]+)\/[^/]+$/.test(request.path) &&
      field === 'status' &&
      eureka === 'DOWN' &&
      (rollcall === 'OUT_OF_SERVICE' || rollcall === 'UNKNOWN'),
  },
  {
    topic: 'One ID in two applications',
    eureka: 'The instances share their status override.',
    rollcall: 'Each has its own.',
    example: {
      requests: [
        register({}, 'OTHER'),
        send('PUT', '/apps/OTHER/a/status?value=OUT_OF_SERVICE'),
        register(),
        READ,
      ],
      field: 'status',
      values: ['OUT_OF_SERVICE', 'UP'],
    },
  },
  {
    topic: 'A registration with an older `lastDirtyTimestamp`',
    eureka: 'It is accepted and ignored.',
    rollcall: "It takes effect, so that a client's clock cannot keep it from registering.",
    example: {
      requests: [
        register({ lastDirtyTimestamp: 2 }),
        register({ lastDirtyTimestamp: 1, hostName: 'new' }),
        READ,
      ],
      field: 'hostName',
      values: ['h', 'new'],
    },
  },
  {
    topic: 'Timestamps',
    eureka: 'They record the last renewal, the last update, and when the instance was first `UP`.',
    rollcall: 'All are the time of the registration, except a `lastDirtyTimestamp` that was sent.',
    covers: ({ field, eureka, rollcall }) =>
      /^(last(Updated|Dirty)|leaseInfo\.(registration|lastRenewal|serviceUp))Timestamp$/.test(
        field,
      ) &&
      isServerTime(rollcall) &&
      (isServerTime(eureka) || (field.includes('serviceUp') && Number(eureka) === 0)),
  },
  {
    topic: 'Delta fetches',
    eureka: 'A delta has the changes of the last 3 min, as `ADDED`, `MODIFIED` or `DELETED`.',
    rollcall:
      'A [delta](#deltas) often has all instances as `ADDED`, and always does in a catalog of up to 1,000.',
    covers: ({ field, eureka, rollcall }) =>
      field === 'actionType' && eureka === 'MODIFIED' && rollcall === 'ADDED',
  },
  {
    topic: '`versions__delta`',
    eureka: 'It counts delta responses, and is constant in other lists.',
    rollcall: 'It is the revision of the last change.',
    covers: ({ field, rollcall }) => field === 'versions__delta' && Number(rollcall) > 0,
  },
  {
    topic: 'The body of a 404',
    eureka: "It describes the error, and Netflix's client then does not register again.",
    rollcall: 'It is empty for an unknown application or instance.',
    covers: ({ field, eureka, rollcall }) =>
      field === 'body' && rollcall === '' && /\b404\b/.test(String(eureka)),
  },
  {
    topic: '`PUT …/metadata`',
    eureka: 'Any key is accepted.',
    rollcall: 'Reserved keys get 400. The request also renews the lease.',
    example: {
      requests: [register(), send('PUT', '/apps/EXAMPLE/a/metadata?%40a=b')],
      field: 'statusCode',
      values: [200, 400],
    },
  },
];
