/** The rows of the matrix: each caller, its settings, and its limits. */
import type { SituationName } from './situations.js';

/** The providers of `welcomer` register only at the application level. */
export const DUBBO_SERVICES = ['greeter', 'welcomer'] as const;
/** `web` uses HTTP, and `rpc` gRPC. */
export const SERVICES = ['web', 'rpc', ...DUBBO_SERVICES] as const;
export type Service = (typeof SERVICES)[number];

/** A result that differs from the routing rule, because of how the caller works. */
export interface Limit {
  /** The heading of its explanation in the document. */
  readonly heading: string;
  /** The servers that the caller calls instead. */
  readonly servers: readonly number[];
}

export interface Caller {
  /** The name under which the servers count its calls. */
  readonly name: string;
  readonly title: string;
  readonly service: Service;
  /** The properties of a caller that runs in the JVM. */
  readonly properties?: readonly string[];
  /** Describes any other setup, in Markdown. */
  readonly setup?: string;
  /** The situations in which it is tested. Default: all that its service has. */
  readonly situations?: readonly SituationName[];
  readonly limits?: Readonly<Partial<Record<SituationName, Limit>>>;
}

const SPRING_CACHE = 'spring.cloud.loadbalancer.cache.ttl=1s';
const DUBBO_MIGRATION = 'dubbo.application.service-discovery.migration';

const closestAddress: Limit = { heading: 'Address sorting in getaddrinfo', servers: [1] };
const interfaceLevel = (...servers: number[]): Limit => ({
  heading: 'Interface-level lists in Dubbo',
  servers,
});

export const CALLERS: readonly Caller[] = [
  { name: 'sdk', title: 'Node.js SDK', service: 'web', setup: '[Defaults](../guides/sdk.md)' },
  {
    name: 'proxy',
    title: "The agent's proxy",
    service: 'web',
    setup: '[Defaults](../guides/agent.md#call-a-service)',
  },
  {
    name: 'getaddrinfo',
    title: '`getaddrinfo`',
    service: 'web',
    setup: 'A lookup for each call, with the agent on port 53 as the name server',
  },
  {
    name: 'getaddrinfo-neighbor',
    title: "`getaddrinfo` in the servers' subnet",
    service: 'web',
    setup: 'A lookup for each call, with a member on port 53 as the name server',
    situations: ['Spread over 2', 'Spread over 4'],
    limits: { 'Spread over 2': closestAddress, 'Spread over 4': closestAddress },
  },
  {
    name: 'nginx',
    title: 'nginx',
    service: 'web',
    setup: '[A records, with retries](../guides/dns.md#configure-nginx)',
  },
  {
    name: 'haproxy',
    title: 'HAProxy',
    service: 'web',
    setup: '[SRV records, with retries](../guides/dns.md#configure-haproxy)',
  },
  {
    name: 'envoy',
    title: 'Envoy',
    service: 'web',
    setup: '[`rollcall xds bootstrap --envoy`](../guides/envoy.md)',
  },
  {
    name: 'rpc',
    title: 'gRPC for Go over xDS',
    service: 'rpc',
    setup: '[`rollcall xds bootstrap`](../guides/xds.md)',
  },
  {
    name: 'spring-consul',
    title: 'Spring Cloud over Consul',
    service: 'web',
    properties: ['spring.cloud.consul.discovery.query-passing=true', SPRING_CACHE],
  },
  {
    name: 'spring-eureka',
    title: 'Spring Cloud over Eureka',
    service: 'web',
    properties: ['eureka.client.registry-fetch-interval-seconds=1', SPRING_CACHE],
  },
  {
    name: 'spring-zookeeper',
    title: 'Spring Cloud over ZooKeeper',
    service: 'web',
    properties: [SPRING_CACHE],
  },
  {
    name: 'curator',
    title: 'Curator',
    service: 'web',
    properties: [],
    setup: '`ServiceProvider` with `basePath("/services")`',
    limits: { 'Out of service': { heading: 'Spring status in Curator', servers: [1, 2, 3, 4] } },
  },
  {
    name: 'dubbo-welcomer',
    title: 'Dubbo, `register-mode=instance`',
    service: 'welcomer',
    properties: [],
    setup: 'Defaults, and `dubbo.application.register-mode=instance` in the providers',
  },
  {
    name: 'dubbo-application',
    title: 'Dubbo, `FORCE_APPLICATION`',
    service: 'greeter',
    properties: [`${DUBBO_MIGRATION}=FORCE_APPLICATION`],
  },
  {
    name: 'dubbo',
    title: 'Dubbo, default',
    service: 'greeter',
    properties: [],
    setup: 'Defaults',
    limits: { 'All drained': interfaceLevel(1, 2, 3, 4) },
  },
  {
    name: 'dubbo-interface',
    title: 'Dubbo, `FORCE_INTERFACE`',
    service: 'greeter',
    properties: [`${DUBBO_MIGRATION}=FORCE_INTERFACE`],
    limits: {
      'Critical check': interfaceLevel(1, 2, 3, 4),
      Drain: interfaceLevel(1, 2, 3, 4),
      'Idle version': interfaceLevel(1, 2, 3, 4, 6, 7, 8),
      Failover: interfaceLevel(1, 2, 3, 4),
      'All drained': interfaceLevel(1, 2, 3, 4),
    },
  },
];
