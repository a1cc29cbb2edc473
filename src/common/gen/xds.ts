/** Generated from proto/xds/xds.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';

export type AggregatedDiscoveryService = {
  readonly StreamAggregatedResources: Method<DiscoveryRequest, DiscoveryResponse>;
};

export type LoadReportingService = {
  readonly StreamLoadStats: Method<LoadStatsRequest, LoadStatsResponse>;
};

/** google.protobuf.Any. */
export interface Any {
  readonly typeUrl: string;
  readonly value: Uint8Array;
}

/** google.protobuf.Duration, limited to values that are not negative. */
export interface Duration {
  readonly seconds: number;
  readonly nanos: number;
}

/** google.protobuf.UInt32Value. */
export interface UInt32Value {
  readonly value: number;
}

/** google.protobuf.Struct. */
export interface Struct {
  readonly fields: Readonly<Record<string, Value>>;
}

/** google.protobuf.Value. Values other than strings are skipped. */
export interface Value {
  readonly stringValue: string;
}

/** google.rpc.Status. */
export interface Status {
  readonly code: number;
  readonly message: string;
}

export type Empty = Readonly<Record<never, never>>;

/** Identifies a client. Only the first request of a stream is sure to have it. */
export interface Node {
  readonly id: string;
  readonly cluster: string;
  /** May contain a token, so it must never be logged or displayed. */
  readonly metadata: Struct | undefined;
  readonly locality: Locality | undefined;
  readonly userAgentName: string;
  readonly userAgentVersion: string;
}

export interface Locality {
  readonly region: string;
  readonly zone: string;
  /** In assignments and load reports, the instance ID. */
  readonly subZone: string;
}

export interface DiscoveryRequest {
  readonly versionInfo: string;
  readonly node: Node | undefined;
  readonly resourceNames: readonly string[];
  readonly typeUrl: string;
  readonly responseNonce: string;
  /** Set if the client rejected the response with this nonce (a NACK). */
  readonly errorDetail: Status | undefined;
}

export interface DiscoveryResponse {
  readonly versionInfo: string;
  readonly resources: readonly Any[];
  readonly typeUrl: string;
  readonly nonce: string;
}

export interface Listener {
  readonly name: string;
  readonly apiListener: ApiListener | undefined;
}

export interface ApiListener {
  /** An HttpConnectionManager. */
  readonly apiListener: Any | undefined;
}

export interface HttpConnectionManager {
  readonly statPrefix: string;
  readonly routeConfig: RouteConfiguration | undefined;
  readonly httpFilters: readonly HttpFilter[];
}

export interface HttpFilter {
  readonly name: string;
  readonly typedConfig: Any | undefined;
}

export interface RouteConfiguration {
  readonly name: string;
  readonly virtualHosts: readonly VirtualHost[];
}

export interface VirtualHost {
  readonly name: string;
  readonly domains: readonly string[];
  readonly routes: readonly Route[];
}

export interface Route {
  readonly match: RouteMatch | undefined;
  readonly route: RouteAction | undefined;
}

export interface RouteMatch {
  readonly prefix: string | undefined;
  /** Name of the oneof field that is set. */
  readonly pathSpecifier?: 'prefix';
}

export interface RouteAction {
  readonly cluster: string;
  readonly retryPolicy: RetryPolicy | undefined;
  readonly hashPolicy: readonly HashPolicy[];
}

export interface RetryPolicy {
  readonly retryOn: string;
  readonly numRetries: UInt32Value | undefined;
  readonly retryBackOff: RetryBackOff | undefined;
}

export interface RetryBackOff {
  readonly baseInterval: Duration | undefined;
  readonly maxInterval: Duration | undefined;
}

export interface HashPolicy {
  readonly header: HashPolicyHeader | undefined;
}

export interface HashPolicyHeader {
  readonly headerName: string;
}

export interface Cluster {
  readonly name: string;
  /** 3 is EDS. */
  readonly type: number;
  readonly edsClusterConfig: EdsClusterConfig | undefined;
  /** 0 is ROUND_ROBIN, 2 is RING_HASH. */
  readonly lbPolicy: number;
  readonly circuitBreakers: CircuitBreakers | undefined;
  readonly outlierDetection: OutlierDetection | undefined;
  /** For Envoy: HttpProtocolOptions, under the full name of that type. */
  readonly typedExtensionProtocolOptions: Readonly<Record<string, Any>>;
  readonly lrsServer: ConfigSource | undefined;
  readonly transportSocketMatches: readonly TransportSocketMatch[];
}

export interface HttpProtocolOptions {
  readonly commonHttpProtocolOptions: CommonHttpProtocolOptions | undefined;
  readonly useDownstreamProtocolConfig: UseDownstreamHttpConfig | undefined;
  /** They run after the endpoint was picked, for each attempt. */
  readonly httpFilters: readonly HttpFilter[];
}

/** envoy.config.core.v3.HttpProtocolOptions. */
export interface CommonHttpProtocolOptions {
  readonly maxHeadersCount: UInt32Value | undefined;
  readonly maxResponseHeadersKb: UInt32Value | undefined;
}

export interface UseDownstreamHttpConfig {
  readonly httpProtocolOptions: Http1ProtocolOptions | undefined;
  readonly http2ProtocolOptions: Empty | undefined;
}

export interface Http1ProtocolOptions {
  readonly enableTrailers: boolean;
}

/** envoy.extensions.filters.http.header_mutation.v3.HeaderMutation. */
export interface HeaderMutationFilter {
  readonly mutations: Mutations | undefined;
}

export interface Mutations {
  readonly requestMutations: readonly HeaderMutation[];
}

/** It has one of its fields. */
export interface HeaderMutation {
  readonly remove: string;
  readonly append: HeaderValueOption | undefined;
}

export interface HeaderValueOption {
  readonly header: HeaderValue | undefined;
}

export interface HeaderValue {
  readonly key: string;
  readonly value: string;
}

export interface Lua {
  readonly defaultSourceCode: DataSource | undefined;
}

/** It has one of its fields. */
export interface DataSource {
  readonly filename: string;
  readonly inlineString: string;
}

export interface TransportSocketMatch {
  readonly name: string;
  /** Compared with an endpoint's metadata under "envoy.transport_socket_match". */
  readonly match: Struct | undefined;
  readonly transportSocket: TransportSocket | undefined;
}

export interface TransportSocket {
  readonly name: string;
  readonly typedConfig: Any | undefined;
}

export interface UpstreamTlsContext {
  readonly commonTlsContext: CommonTlsContext | undefined;
}

export interface CommonTlsContext {
  readonly tlsParams: TlsParameters | undefined;
  readonly validationContext: CertificateValidationContext | undefined;
}

export interface TlsParameters {
  /** 4 is TLSv1_3. */
  readonly tlsMaximumProtocolVersion: number;
}

export interface CertificateValidationContext {
  readonly trustedCa: DataSource | undefined;
  readonly verifyCertificateHash: readonly string[];
  readonly matchTypedSubjectAltNames: readonly SubjectAltNameMatcher[];
}

export interface SubjectAltNameMatcher {
  /** 4 is IP_ADDRESS. */
  readonly sanType: number;
  readonly matcher: StringMatcher | undefined;
}

export interface StringMatcher {
  readonly exact: string;
}

export interface EdsClusterConfig {
  readonly edsConfig: ConfigSource | undefined;
}

export interface ConfigSource {
  readonly ads: Empty | undefined;
  readonly self: Empty | undefined;
  /** 2 is V3. */
  readonly resourceApiVersion: number;
}

export interface CircuitBreakers {
  readonly thresholds: readonly Thresholds[];
}

export interface Thresholds {
  readonly maxConnections: UInt32Value | undefined;
  readonly maxPendingRequests: UInt32Value | undefined;
  readonly maxRequests: UInt32Value | undefined;
}

export interface OutlierDetection {
  readonly interval: Duration | undefined;
  readonly baseEjectionTime: Duration | undefined;
  readonly maxEjectionPercent: UInt32Value | undefined;
  readonly enforcingSuccessRate: UInt32Value | undefined;
  readonly failurePercentageThreshold: UInt32Value | undefined;
  readonly enforcingFailurePercentage: UInt32Value | undefined;
  readonly failurePercentageMinimumHosts: UInt32Value | undefined;
  readonly failurePercentageRequestVolume: UInt32Value | undefined;
  readonly maxEjectionTime: Duration | undefined;
}

export interface ClusterLoadAssignment {
  readonly clusterName: string;
  readonly endpoints: readonly LocalityLbEndpoints[];
}

export interface LocalityLbEndpoints {
  readonly locality: Locality | undefined;
  readonly lbEndpoints: readonly LbEndpoint[];
  readonly loadBalancingWeight: UInt32Value | undefined;
  readonly priority: number;
}

export interface LbEndpoint {
  readonly endpoint: Endpoint | undefined;
  /** 1 is HEALTHY. */
  readonly healthStatus: number;
  readonly metadata: Metadata | undefined;
  readonly loadBalancingWeight: UInt32Value | undefined;
}

export interface Metadata {
  readonly filterMetadata: Readonly<Record<string, Struct>>;
}

export interface Endpoint {
  readonly address: Address | undefined;
}

export interface Address {
  readonly socketAddress: SocketAddress | undefined;
}

export interface SocketAddress {
  readonly address: string;
  readonly portValue: number;
}

export interface LoadStatsRequest {
  readonly node: Node | undefined;
  readonly clusterStats: readonly ClusterStats[];
}

export interface ClusterStats {
  readonly clusterName: string;
  readonly upstreamLocalityStats: readonly UpstreamLocalityStats[];
  readonly totalDroppedRequests: number;
  readonly loadReportInterval: Duration | undefined;
  /** The name of the assignment, if it differs from that of the cluster. */
  readonly clusterServiceName: string;
}

/** The calls to one locality since the previous report. */
export interface UpstreamLocalityStats {
  readonly locality: Locality | undefined;
  readonly totalSuccessfulRequests: number;
  /** The current number, not a difference. */
  readonly totalRequestsInProgress: number;
  /** Calls that ended with any status other than OK. */
  readonly totalErrorRequests: number;
  readonly totalIssuedRequests: number;
}

export interface LoadStatsResponse {
  readonly loadReportingInterval: Duration | undefined;
  readonly sendAllClusters: boolean;
}
