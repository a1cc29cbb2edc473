/** Builds the bootstrap files of gRPC and Envoy. Has no side effects. */
import { parseHostPort, parseIp } from '../../../common/lib/net/address.js';
import {
  ENVOY_HEADERS_KIB_MAX,
  ENVOY_HEADERS_MAX,
  HASH_KEY_HEADER,
  HTTP_OPTIONS_KEY,
  ROUTER_FILTER,
  TLS_SOCKET,
} from '../../../common/model/xds.js';
import { UsageError } from '../../errors.js';

/** Absolute paths, under their keys in gRPC's file. */
export interface TlsFiles {
  readonly ca_certificate_file?: string;
  readonly certificate_file?: string;
  readonly private_key_file?: string;
}

interface BootstrapConfig {
  /** The xDS server, as HOST:PORT. */
  readonly server: string;
  readonly tls: TlsFiles | undefined;
  readonly node: object;
}

/**
 * No service name or `Host` header can contain a slash, so a caller cannot reach the xDS server with
 * Envoy's certificate.
 */
const XDS_CLUSTER = 'rollcall/xds';
const EXTENSIONS = 'type.googleapis.com/envoy.extensions';

export function buildGrpcBootstrap({ server, tls, node }: BootstrapConfig): object {
  return {
    // One entry only: clients do not reliably fail over to a second one.
    xds_servers: [
      {
        server_uri: `dns:///${server}`,
        channel_creds: [tls === undefined ? { type: 'insecure' } : { type: 'tls', config: tls }],
        server_features: ['xds_v3'],
      },
    ],
    node,
  };
}

/** Envoy listens at `listen`, and sends each request to the service that its `Host` names. */
export function buildEnvoyBootstrap(config: BootstrapConfig, listen: string): object {
  const source = {
    api_type: 'GRPC',
    transport_api_version: 'V3',
    grpc_services: [{ envoy_grpc: { cluster_name: XDS_CLUSTER, authority: config.server } }],
  };
  return {
    // Envoy does not start without a cluster name for its node.
    node: { ...config.node, cluster: 'envoy' },
    dynamic_resources: {
      ads_config: { ...source, set_node_on_first_message_only: true },
      cds_config: { ads: {}, resource_api_version: 'V3' },
    },
    cluster_manager: { load_stats_config: source },
    static_resources: { listeners: [buildListener(listen)], clusters: [buildXdsCluster(config)] },
  };
}

function buildListener(listen: string): object {
  const route = {
    cluster_header: ':authority',
    // The default of 15 s would end streaming calls.
    timeout: '0s',
    hash_policy: [{ header: { header_name: HASH_KEY_HEADER } }],
  };
  const routes = [{ match: { prefix: '/' }, route }];
  const router = { '@type': `${EXTENSIONS}.filters.http.router.v3.Router` };
  const filter = {
    name: 'envoy.filters.network.http_connection_manager',
    typed_config: {
      '@type': `${EXTENSIONS}.filters.network.http_connection_manager.v3.HttpConnectionManager`,
      stat_prefix: 'rollcall',
      strip_any_host_port: true,
      // The following options accept what the agent's proxy accepts, and Envoy's defaults do not.
      max_request_headers_kb: ENVOY_HEADERS_KIB_MAX,
      common_http_protocol_options: { max_headers_count: ENVOY_HEADERS_MAX },
      http_protocol_options: {
        accept_http_10: true,
        enable_trailers: true,
        // Apache's HttpClient offers TLS with each GET, which Envoy would reject with 403.
        ignore_http_11_upgrade: [{ prefix: 'TLS/', ignore_case: true }],
      },
      upgrade_configs: [{ upgrade_type: 'websocket' }],
      // A day is the longest `proxy.responseTimeoutMs`. The default ends a quiet call in 5 minutes.
      stream_idle_timeout: '86400s',
      request_headers_timeout: '300s',
      route_config: { virtual_hosts: [{ name: 'services', domains: ['*'], routes }] },
      http_filters: [{ name: ROUTER_FILTER, typed_config: router }],
    },
  };
  return { name: 'services', address: toAddress(listen), filter_chains: [{ filters: [filter] }] };
}

function buildXdsCluster({ server, tls }: BootstrapConfig): object {
  const { host } = parseHostPort(server)!;
  const isName = parseIp(host) === undefined;
  const endpoints = [{ lb_endpoints: [{ endpoint: { address: toAddress(server) } }] }];
  // Without pings, Envoy would never leave a member that has frozen.
  const http2Options = { connection_keepalive: { interval: '30s', timeout: '10s' } };
  return {
    name: XDS_CLUSTER,
    ...(isName ? { type: 'STRICT_DNS', dns_lookup_family: 'V4_PREFERRED' } : { type: 'STATIC' }),
    load_assignment: { cluster_name: XDS_CLUSTER, endpoints },
    typed_extension_protocol_options: {
      [HTTP_OPTIONS_KEY]: {
        '@type': `type.googleapis.com/${HTTP_OPTIONS_KEY}`,
        explicit_http_config: { http2_protocol_options: http2Options },
      },
    },
    ...(tls && { transport_socket: buildTlsSocket(tls, host, isName) }),
  };
}

function buildTlsSocket(tls: TlsFiles, host: string, isName: boolean): object {
  if (tls.ca_certificate_file === undefined)
    throw new UsageError(
      `Envoy cannot verify the certificate of ${host} without a CA file`,
      'add --ca, which may name the CA bundle of the system',
    );
  const certificate = {
    certificate_chain: { filename: tls.certificate_file },
    private_key: { filename: tls.private_key_file },
  };
  return {
    name: TLS_SOCKET,
    typed_config: {
      '@type': `${EXTENSIONS}.transport_sockets.tls.v3.UpstreamTlsContext`,
      ...(isName && { sni: host }),
      common_tls_context: {
        alpn_protocols: ['h2'],
        tls_params: { tls_maximum_protocol_version: 'TLSv1_3' },
        ...(tls.certificate_file && { tls_certificates: [certificate] }),
        validation_context: {
          trusted_ca: { filename: tls.ca_certificate_file },
          // By default, Envoy accepts a certificate for any name.
          match_typed_subject_alt_names: [
            { san_type: isName ? 'DNS' : 'IP_ADDRESS', matcher: { exact: host } },
          ],
        },
      },
    },
  };
}

function toAddress(hostPort: string): object {
  const { host, port } = parseHostPort(hostPort)!;
  return { socket_address: { address: host, port_value: port } };
}
