/** Parses and validates the targets of probes. */
import { formatHostPort, isPort } from '../lib/net/address.js';
import type { ProbeTarget } from '../model/health-check.js';
import { type Instance, TLS_PROTOCOLS } from '../model/instance.js';

export type HttpTarget = Extract<ProbeTarget, { readonly kind: 'http' }>;

/** The settings of a probe that its URL cannot express. */
export type ProbeSettings = Omit<HttpTarget, 'kind' | 'url'>;

export const DEFAULT_PROBE_SETTINGS: ProbeSettings = {
  method: 'GET',
  headers: {},
  body: '',
  followRedirects: false,
  tlsSkipVerify: false,
};

export type InstanceEndpoint = Pick<Instance, 'address' | 'port' | 'protocol'>;

export const PROBE_URL_FORMS =
  'http(s)://…, tcp://HOST:PORT, grpc(s)://HOST:PORT[/service], :PORT/path or /path';

const RELATIVE_URL_PATTERN = /^(?::(\d{1,5}))?(\/\S*)?$/;
/** A token of RFC 9110, which is the syntax of methods and header names. */
const HTTP_TOKEN_PATTERN = /^[\w!#$%&'*+.^`|~-]+$/;
const HEADER_VALUE_PATTERN = /^[\t\x20-\x7e\x80-\xff]*$/;

/**
 * Parses a URL in one of the PROBE_URL_FORMS, or returns undefined. A URL without a host refers to
 * the instance. If it names a port, that port is assumed to use plain HTTP.
 */
export function parseProbeUrl(
  text: string,
  instance: InstanceEndpoint,
  settings = DEFAULT_PROBE_SETTINGS,
): ProbeTarget | undefined {
  const relativeMatch = RELATIVE_URL_PATTERN.exec(text);
  if (relativeMatch === null)
    return URL.canParse(text) ? toProbeTarget(new URL(text), settings) : undefined;
  const [, port, path = '/'] = relativeMatch;
  if (text === '' || (port !== undefined && !isPort(Number(port)))) return undefined;
  const isTls = port === undefined && TLS_PROTOCOLS.has(instance.protocol);
  const hostPort = formatHostPort(instance.address, Number(port ?? instance.port));
  return { ...settings, kind: 'http', url: `${isTls ? 'https' : 'http'}://${hostPort}${path}` };
}

/** Returns whether a URL has no host, and so refers to the instance. */
export function isRelativeProbeUrl(text: string): boolean {
  return RELATIVE_URL_PATTERN.test(text);
}

/** Stands in for the instance where a URL is validated before the instance's address is known. */
export const PLACEHOLDER_ENDPOINT: InstanceEndpoint = {
  address: 'localhost',
  port: 80,
  protocol: 'http',
};

/** Stands in for an agent's advertised address, which the agent fills in before each probe. */
export const OWN_HOST = 'this-host.invalid';

function toProbeTarget(url: URL, settings: ProbeSettings): ProbeTarget | undefined {
  if (url.hostname === '') return undefined;
  if (isHttpUrl(url)) return { ...settings, kind: 'http', url: url.href };
  const host = getHostname(url);
  const port = Number(url.port);
  const service = decodeServiceName(url.pathname.slice(1));
  if (!isPort(port) || service === undefined) return undefined;
  if (url.protocol === 'tcp:') return service === '' ? { kind: 'tcp', host, port } : undefined;
  const tls = url.protocol === 'grpcs:';
  if (!tls && url.protocol !== 'grpc:') return undefined;
  return { kind: 'grpc', host, port, service, tls, tlsSkipVerify: settings.tlsSkipVerify };
}

function decodeServiceName(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

export function isHttpUrl({ protocol }: URL): boolean {
  return protocol === 'http:' || protocol === 'https:';
}

/** Returns the URL's host name, without the brackets around an IPv6 address. */
export function getHostname({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/** Returns an error message if no probe can be sent to the target, otherwise undefined. */
export function validateProbeTarget(target: ProbeTarget): string | undefined {
  if (target.kind !== 'http') {
    if (target.host !== '' && isPort(target.port)) return undefined;
    return `the target of a ${target.kind} check must be HOST:PORT, not "${target.host}:${target.port}"`;
  }
  const { url, method, headers } = target;
  if (!URL.canParse(url) || !isHttpUrl(new URL(url)))
    return `the URL of an HTTP check must begin with http:// or https://, not "${url}"`;
  if (!HTTP_TOKEN_PATTERN.test(method) || method.toUpperCase() === 'CONNECT')
    return `"${method}" is not a valid method for an HTTP check: use one such as GET or HEAD`;
  for (const [name, values] of Object.entries(headers)) {
    if (!HTTP_TOKEN_PATTERN.test(name)) return `"${name}" is not a valid header name`;
    // The value is not quoted, because it may be a credential.
    if (!values.every((value) => HEADER_VALUE_PATTERN.test(value)))
      return `the value of the header ${name} must consist of printable Latin-1 characters`;
  }
  return undefined;
}
