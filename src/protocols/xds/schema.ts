/** The service definitions, type URLs and message codecs of xDS (proto/xds/xds.proto). */
import type * as xds from '../../common/gen/xds.js';
import { XDS_PROTOS } from '../../common/gen/xds-protos.js';
import type { Codec } from '../../common/rpc/message-types.js';
import { loadSchema } from '../../common/rpc/protobuf-schema.js';

const PACKAGE = 'rollcall.xds';
const schema = loadSchema(PACKAGE, XDS_PROTOS);

const ENVOY = 'type.googleapis.com/envoy';

export const TYPE_URLS = {
  listener: `${ENVOY}.config.listener.v3.Listener`,
  cluster: `${ENVOY}.config.cluster.v3.Cluster`,
  assignment: `${ENVOY}.config.endpoint.v3.ClusterLoadAssignment`,
  httpConnectionManager: `${ENVOY}.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager`,
  httpProtocolOptions: `${ENVOY}.extensions.upstreams.http.v3.HttpProtocolOptions`,
  router: `${ENVOY}.extensions.filters.http.router.v3.Router`,
  headerMutation: `${ENVOY}.extensions.filters.http.header_mutation.v3.HeaderMutation`,
  lua: `${ENVOY}.extensions.filters.http.lua.v3.Lua`,
  upstreamCodec: `${ENVOY}.extensions.filters.http.upstream_codec.v3.UpstreamCodec`,
  upstreamTlsContext: `${ENVOY}.extensions.transport_sockets.tls.v3.UpstreamTlsContext`,
} as const;

interface Messages {
  DiscoveryRequest: xds.DiscoveryRequest;
  DiscoveryResponse: xds.DiscoveryResponse;
  LoadStatsRequest: xds.LoadStatsRequest;
  LoadStatsResponse: xds.LoadStatsResponse;
  Listener: xds.Listener;
  HttpConnectionManager: xds.HttpConnectionManager;
  HttpProtocolOptions: xds.HttpProtocolOptions;
  HeaderMutationFilter: xds.HeaderMutationFilter;
  Lua: xds.Lua;
  UpstreamTlsContext: xds.UpstreamTlsContext;
  Cluster: xds.Cluster;
  ClusterLoadAssignment: xds.ClusterLoadAssignment;
}

export function xdsCodec<Name extends keyof Messages>(name: Name): Codec<Messages[Name]> {
  return schema.codec(`${PACKAGE}.${name}`);
}

export const ADS_SERVICE: xds.AggregatedDiscoveryService = {
  StreamAggregatedResources: {
    ...schema.service<xds.AggregatedDiscoveryService>(`${PACKAGE}.AggregatedDiscoveryService`)
      .StreamAggregatedResources,
    path: '/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources',
  },
};

export const LRS_SERVICE: xds.LoadReportingService = {
  StreamLoadStats: {
    ...schema.service<xds.LoadReportingService>(`${PACKAGE}.LoadReportingService`).StreamLoadStats,
    path: '/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats',
  },
};

export function toDuration(ms: number): xds.Duration {
  const wholeMs = Math.round(ms);
  return { seconds: Math.floor(wholeMs / 1_000), nanos: (wholeMs % 1_000) * 1_000_000 };
}
