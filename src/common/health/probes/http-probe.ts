/** The HTTP probe. As in Consul, 2xx is passing, 429 is a warning, and the rest is critical. */
import { STATUS_CODES, validateHeaderName, validateHeaderValue } from 'node:http';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import type { CheckResult } from '../../model/health-check.js';
import { getSystemContext } from '../../security/tls/client-trust.js';
import { abandonOnAbort } from '../check-loop.js';
import { PROBE_REDIRECTS_MAX } from '../limits.js';
import { getHostname, type HttpTarget, isHttpUrl } from '../probe-target.js';
import { HttpResponseReader, type ProbeResponse } from './http-response-reader.js';
import { createResult, type ProbeContext } from './probe-policy.js';

const TOO_MANY_REQUESTS = 429;
const REDIRECTS_TO_GET: ReadonlySet<number> = new Set([301, 302, 303]);
const REDIRECTS_WITH_METHOD: ReadonlySet<number> = new Set([307, 308]);
/** Some servers require a Content-Length with these methods, even if the body is empty. */
const METHODS_WITH_BODY: ReadonlySet<string> = new Set(['POST', 'PUT', 'PATCH']);
/** Headers that only the probe may set, so that a body cannot pass for a second request. */
const FRAMING_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'transfer-encoding',
]);

export async function probeHttp(
  firstTarget: HttpTarget,
  { policy, signal }: ProbeContext,
): Promise<CheckResult> {
  let target = firstTarget;
  for (let redirects = 0; redirects <= PROBE_REDIRECTS_MAX; redirects++) {
    const host = getHostname(new URL(target.url));
    const address = await abandonOnAbort(() => policy.resolve(host), signal);
    const response = await sendRequest(target, address, signal);
    const nextTarget = target.followRedirects ? followRedirect(target, response) : undefined;
    if (nextTarget === undefined)
      return toResult(response.statusCode, policy.mayQuote(address) ? response.body : '');
    target = nextTarget;
  }
  return createResult('critical', `stopped after ${PROBE_REDIRECTS_MAX} redirects`);
}

function toResult(statusCode: number, body: string): CheckResult {
  // The server's own reason phrase is not used, because it could reveal as much as the body.
  const statusLine = `${statusCode} ${STATUS_CODES[statusCode] ?? ''}`;
  if (statusCode >= 200 && statusCode <= 299) return createResult('passing', statusLine);
  const status = statusCode === TOO_MANY_REQUESTS ? 'warning' : 'critical';
  return createResult(status, body.trim() === '' ? statusLine : `${statusCode}: ${body}`);
}

/**
 * Returns the request that a redirect asks for, or undefined if the response is no valid redirect.
 * Another origin gets neither the headers nor the body, because any of them may be a credential.
 */
function followRedirect(
  target: HttpTarget,
  { statusCode, location }: ProbeResponse,
): HttpTarget | undefined {
  const keepsMethod = REDIRECTS_WITH_METHOD.has(statusCode);
  if (!keepsMethod && !REDIRECTS_TO_GET.has(statusCode)) return undefined;
  if (location === undefined || !URL.canParse(location, target.url)) return undefined;
  const url = mapVirtualHost(new URL(location, target.url), target);
  if (!isHttpUrl(url)) return undefined;
  const isSameOrigin = url.origin === new URL(target.url).origin;
  return {
    ...target,
    url: url.href,
    method: keepsMethod || target.method.toUpperCase() === 'HEAD' ? target.method : 'GET',
    headers: isSameOrigin ? target.headers : {},
    body: isSameOrigin && keepsMethod ? target.body : '',
  };
}

/**
 * A server builds the URL of a redirect from the Host header, and from its own port if it is nginx.
 * Such a URL means the checked server, although its name may resolve to another instance.
 */
function mapVirtualHost(location: URL, target: HttpTarget): URL {
  const url = new URL(target.url);
  const origin = `${url.protocol}//${getHeaders(target, url).get('host')![0]}`;
  if (location.protocol !== url.protocol || !URL.canParse(origin)) return location;
  const { hostname, port } = new URL(origin);
  if (location.hostname !== hostname || ![port, url.port].includes(location.port)) return location;
  if (location.origin === url.origin) return location;
  return Object.assign(url, { pathname: location.pathname, search: location.search });
}

/** Resolves when the body ends, fails or exceeds its limit, because only the head must be whole. */
function sendRequest(
  target: HttpTarget,
  address: string,
  signal: AbortSignal,
): Promise<ProbeResponse> {
  signal.throwIfAborted();
  const request = encodeRequest(target);
  const socket = openSocket(target, address);
  const reader = new HttpResponseReader(target.method.toUpperCase() === 'HEAD');
  return new Promise((resolve, reject) => {
    const finish = (error?: unknown): void => {
      signal.removeEventListener('abort', onAbort);
      socket.off('close', onClose).destroy();
      const { response } = reader;
      if (response !== undefined) resolve(response);
      else reject(error ?? Object.assign(new Error('no response'), { code: 'ECONNRESET' }));
    };
    const onAbort = () => finish(signal.reason);
    const onClose = () => finish();
    signal.addEventListener('abort', onAbort);
    socket.on('error', finish).on('close', onClose);
    socket.on('data', (data: Buffer) => {
      try {
        if (reader.read(data)) finish();
      } catch (error) {
        finish(error);
      }
    });
    socket.write(request);
  });
}

function openSocket({ url: text, tlsSkipVerify }: HttpTarget, address: string): Socket {
  const url = new URL(text);
  if (url.protocol === 'http:') return connect({ host: address, port: Number(url.port || 80) });
  const host = getHostname(url);
  return connectTls({
    host: address,
    port: Number(url.port || 443),
    ...(isIP(host) === 0 && { servername: host }),
    rejectUnauthorized: !tlsSkipVerify,
    ...(!tlsSkipVerify && { secureContext: getSystemContext() }),
  });
}

function encodeRequest(target: HttpTarget): Buffer {
  const url = new URL(target.url);
  const method = target.method.toUpperCase();
  // A method has the syntax of a header name.
  validateHeaderName(method);
  const lines = [`${method} ${url.pathname}${url.search} HTTP/1.1`];
  for (const [name, values] of getHeaders(target, url)) {
    validateHeaderName(name);
    for (const value of values) {
      validateHeaderValue(name, value);
      lines.push(`${name}: ${value}`);
    }
  }
  const body = Buffer.from(target.body);
  if (body.length > 0 || METHODS_WITH_BODY.has(method))
    lines.push(`content-length: ${body.length}`);
  lines.push('connection: close', '', '');
  return Buffer.concat([Buffer.from(lines.join('\r\n'), 'latin1'), body]);
}

function getHeaders({ headers }: HttpTarget, url: URL): Map<string, readonly string[]> {
  const allHeaders = new Map<string, readonly string[]>([
    ['host', [url.host]],
    ['user-agent', ['rollcall-check']],
  ]);
  const { auth } = urlToHttpOptions(url);
  if (auth) allHeaders.set('authorization', [`Basic ${Buffer.from(auth).toString('base64')}`]);
  for (const [givenName, values] of Object.entries(headers)) {
    const name = givenName.toLowerCase();
    if (values.length === 0 || FRAMING_HEADERS.has(name)) continue;
    allHeaders.set(name, name === 'host' ? values.slice(0, 1) : values);
  }
  return allHeaders;
}
