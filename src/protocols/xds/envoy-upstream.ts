/**
 * Encodes how Envoy calls an instance: its HTTP version, TLS and base path. An endpoint's metadata
 * has its TLS and base path, and its cluster has what acts on them. Has no side effects.
 */
import { getUrlParts } from '../../common/catalog/url-parts.js';
import type * as xds from '../../common/gen/xds.js';
import { parseIp } from '../../common/lib/net/address.js';
import type { Instance } from '../../common/model/instance.js';
import {
  ENVOY_HEADERS_KIB_MAX,
  ENVOY_HEADERS_MAX,
  HTTP_OPTIONS_KEY,
  TLS_SOCKET,
} from '../../common/model/xds.js';
import { TYPE_URLS, xdsCodec } from './schema.js';

const TLS_MATCH = { fields: { tls: { stringValue: 'true' } } };
const IPV4_BYTES = 4;
const TLS_VERSION_1_3 = 4;
const SAN_TYPE_IP_ADDRESS = 4;
/** No certificate has this SHA-256 hash. */
const IMPOSSIBLE_HASH = '0'.repeat(64);
const BASE_PATH_HEADER = 'rollcall-base-path';

/**
 * Prepends the base path and removes it from redirects, as the agent's proxy does. A route cannot do
 * that, because it does not know the endpoint. A retry runs the script again on the same headers, so
 * it saves the caller's path. Other services may share the server, so it rejects "..".
 */
const BASE_PATH_SCRIPT = `
function envoy_on_request(handle)
  local headers, metadata = handle:headers(), handle:streamInfo():dynamicMetadata()
  local base = headers:get("${BASE_PATH_HEADER}") or ""
  headers:remove("${BASE_PATH_HEADER}")
  local path = (metadata:get("rollcall") or {}).path or headers:get(":path") or ""
  local media = (headers:get("content-type") or "") .. ";"
  if path:sub(1, 1) ~= "/" or media:find("^application/grpc[+;]") then return end
  metadata:set("rollcall", "path", path)
  metadata:set("rollcall", "base", base)
  metadata:set("rollcall", "host", headers:get(":authority"))
  local plain = path:match("^[^?]*"):lower():gsub("%%2e", "."):gsub("%%2f", "/"):gsub("%%5c", "/")
  if base ~= "" and (plain .. "/"):find("[/\\\\]%.%.[/\\\\;#]") then
    handle:respond({[":status"] = "400"}, "the path must not contain ..")
  end
  headers:replace(":path", base .. path)
end
function envoy_on_response(handle)
  local call = handle:streamInfo():dynamicMetadata():get("rollcall")
  local location = handle:headers():get("location")
  if not call or call.base == "" or not location then return end
  local host, path = location:match("^https?://([^/]*)(.*)")
  if host and host:gsub(":%d+$", "") ~= call.host then return end
  path = path or location
  local rest = path:sub(#call.base + 1)
  if path:sub(1, #call.base) ~= call.base or rest:find("^[^/?#]") then return end
  if rest:sub(1, 1) ~= "/" then rest = "/" .. rest end
  handle:headers():replace("location", rest:find("^/[/\\\\]") and "/." .. rest or rest)
end`;

/** Returns undefined for an instance with neither TLS nor a base path. */
export function toEndpointMetadata(instance: Instance): xds.Metadata | undefined {
  const { isSecure, basePath } = getUrlParts(instance);
  if (!isSecure && basePath === '') return undefined;
  const stringValue = basePath.replace(/[^!-~]+/g, encodeURI);
  return {
    filterMetadata: {
      ...(isSecure && { 'envoy.transport_socket_match': TLS_MATCH }),
      ...(basePath !== '' && { rollcall: { fields: { base_path: { stringValue } } } }),
    },
  };
}

/** Returns the fields of a cluster that only Envoy reads. `caFile` is a path on Envoy's host. */
export function toEnvoyClusterFields(instances: readonly Instance[], caFile: string) {
  const hasBasePath = instances.some((instance) => getUrlParts(instance).basePath !== '');
  const httpOptions = xdsCodec('HttpProtocolOptions').encode({
    commonHttpProtocolOptions: {
      maxHeadersCount: { value: ENVOY_HEADERS_MAX },
      maxResponseHeadersKb: { value: ENVOY_HEADERS_KIB_MAX },
    },
    // Envoy's default, HTTP/1.1, fails every gRPC call.
    useDownstreamProtocolConfig: {
      httpProtocolOptions: { enableTrailers: true },
      http2ProtocolOptions: {},
    },
    httpFilters: hasBasePath ? encodeBasePathFilters() : [],
  });
  return {
    typedExtensionProtocolOptions: {
      [HTTP_OPTIONS_KEY]: { typeUrl: TYPE_URLS.httpProtocolOptions, value: httpOptions },
    },
    transportSocketMatches: [
      { name: 'tls', match: TLS_MATCH, transportSocket: encodeTlsSocket(instances, caFile) },
    ],
  };
}

/**
 * Envoy cannot compare a certificate with the address that it has dialed, so it accepts that of any
 * TLS instance of the service. A cluster without such instances gets a socket that trusts nothing:
 * Envoy would send plaintext to the first one if its endpoint took effect before the new cluster.
 */
function encodeTlsSocket(instances: readonly Instance[], caFile: string) {
  const addresses = instances.flatMap((instance) =>
    getUrlParts(instance).isSecure ? (toCanonicalIp(instance.address) ?? []) : [],
  );
  const matchTypedSubjectAltNames = [...new Set(addresses)]
    .sort()
    .map((exact) => ({ sanType: SAN_TYPE_IP_ADDRESS, matcher: { exact } }));
  const value = xdsCodec('UpstreamTlsContext').encode({
    commonTlsContext: {
      tlsParams: { tlsMaximumProtocolVersion: TLS_VERSION_1_3 },
      validationContext:
        addresses.length === 0
          ? { verifyCertificateHash: [IMPOSSIBLE_HASH] }
          : { trustedCa: { filename: caFile }, matchTypedSubjectAltNames },
    },
  });
  return { name: TLS_SOCKET, typedConfig: { typeUrl: TYPE_URLS.upstreamTlsContext, value } };
}

/** Envoy compares addresses as text. Returns undefined for a host name. */
function toCanonicalIp(address: string): string | undefined {
  const ip = parseIp(address);
  if (ip === undefined || ip.length === IPV4_BYTES) return ip?.join('.');
  return new URL(`http://[${address}]`).hostname.slice(1, -1);
}

/** A script cannot read the endpoint's metadata, so the first filter copies it into a header. */
function encodeBasePathFilters() {
  const header = { key: BASE_PATH_HEADER, value: '%UPSTREAM_METADATA(rollcall:base_path)%' };
  const mutation = xdsCodec('HeaderMutationFilter').encode({
    mutations: { requestMutations: [{ remove: BASE_PATH_HEADER }, { append: { header } }] },
  });
  const script = xdsCodec('Lua').encode({ defaultSourceCode: { inlineString: BASE_PATH_SCRIPT } });
  return [
    {
      name: 'base-path-header',
      typedConfig: { typeUrl: TYPE_URLS.headerMutation, value: mutation },
    },
    { name: 'base-path', typedConfig: { typeUrl: TYPE_URLS.lua, value: script } },
    {
      name: 'envoy.filters.http.upstream_codec',
      typedConfig: { typeUrl: TYPE_URLS.upstreamCodec },
    },
  ];
}
