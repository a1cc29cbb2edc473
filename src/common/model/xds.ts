/** What the xDS server and the CLI both know about xDS clients. */

/** Armeria finds a filter by its name, not by its type. */
export const ROUTER_FILTER = 'envoy.filters.http.router';
/** The key of an Envoy cluster's HTTP options, which is also the name of their type. */
export const HTTP_OPTIONS_KEY = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions';
export const TLS_SOCKET = 'envoy.transport_sockets.tls';
/** The key in Envoy's node metadata that names the file with the CAs of TLS instances. */
export const INSTANCE_CA_KEY = 'instance_ca_file';
/** The CA bundle of Debian, Alpine and Envoy's images. */
export const INSTANCE_CA_DEFAULT = '/etc/ssl/certs/ca-certificates.crt';
/**
 * Envoy's limits on the headers of a request or response. They admit the 64 KiB of the agent's proxy
 * together with the headers that Envoy adds. Envoy's defaults are 60 KiB and 100 headers.
 */
export const ENVOY_HEADERS_KIB_MAX = 80;
export const ENVOY_HEADERS_MAX = 65_536;
/** The request header that the `ring-hash` policy hashes. */
export const HASH_KEY_HEADER = 'rollcall-key';

/**
 * gRPC balances by the weights of localities, and Envoy by those of endpoints. Other clients, such
 * as Armeria and tonic-xds, cannot be relied on to follow either, and so ignore a traffic split.
 */
export type XdsClientKind = 'grpc' | 'envoy' | 'other';

export function classifyXdsClient(userAgent: string): XdsClientKind {
  // This library calls itself "gRPC Rust tonic-xds".
  if (userAgent.includes('tonic-xds')) return 'other';
  const [product] = userAgent.split(' ');
  if (product === 'gRPC') return 'grpc';
  return product === 'envoy' ? 'envoy' : 'other';
}
