/** The HTTP probe. As in Consul, 2xx is passing, 429 is a warning, and the rest is critical. */
import { once } from 'node:events';
import { type IncomingMessage, request as requestPlain, STATUS_CODES } from 'node:http';
import { request as requestTls } from 'node:https';
import { isIP } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import type { CheckResult } from '../../model/health-check.js';
import { abandonOnAbort } from '../check-loop.js';
import { PROBE_BODY_BYTES_MAX, PROBE_REDIRECTS_MAX } from '../limits.js';
import { getHostname, type HttpTarget, isHttpUrl } from '../probe-target.js';
import { createResult, type ProbeContext } from './probe-policy.js';

const TOO_MANY_REQUESTS = 429;
const REDIRECTS_TO_GET: ReadonlySet<number> = new Set([301, 302, 303]);
const REDIRECTS_WITH_METHOD: ReadonlySet<number> = new Set([307, 308]);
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
    const body = await readBody(response);
    const nextTarget = target.followRedirects ? followRedirect(target, response) : undefined;
    if (nextTarget === undefined)
      return toResult(response.statusCode ?? 0, policy.mayQuote(address) ? body : '');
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
  { statusCode = 0, headers: { location } }: IncomingMessage,
): HttpTarget | undefined {
  const keepsMethod = REDIRECTS_WITH_METHOD.has(statusCode);
  if (!keepsMethod && !REDIRECTS_TO_GET.has(statusCode)) return undefined;
  if (location === undefined || !URL.canParse(location, target.url)) return undefined;
  const url = new URL(location, target.url);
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

async function sendRequest(
  target: HttpTarget,
  address: string,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  signal.throwIfAborted();
  const url = new URL(target.url);
  const host = getHostname(url);
  const request = (url.protocol === 'https:' ? requestTls : requestPlain)({
    ...urlToHttpOptions(url),
    hostname: address,
    method: target.method,
    headers: buildHeaders(target, url),
    agent: false,
    signal,
    servername: isIP(host) === 0 ? host : '',
    rejectUnauthorized: !target.tlsSkipVerify,
  });
  // Errors after the response has begun do not change the result.
  request.on('error', () => {});
  request.end(Buffer.from(target.body));
  const [response] = await once(request, 'response', { signal });
  return response;
}

function buildHeaders({ headers, body }: HttpTarget, url: URL): Record<string, string | string[]> {
  const ownHeaders = Object.entries(headers)
    .map(([name, values]) => [name.toLowerCase(), values] as const)
    .filter(([name, values]) => values.length > 0 && !FRAMING_HEADERS.has(name))
    .map(([name, values]) => [name, name === 'host' ? values[0]! : [...values]]);
  return {
    host: url.host,
    'user-agent': 'rollcall-check',
    ...Object.fromEntries(ownHeaders),
    connection: 'close',
    ...(body !== '' && { 'content-length': String(Buffer.byteLength(body)) }),
  };
}

/** Reads the body until it ends, fails or exceeds the limit, and returns what has arrived. */
function readBody(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  response.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > PROBE_BODY_BYTES_MAX) response.destroy();
  });
  response.on('error', () => {});
  return new Promise((resolve) => {
    response.once('close', () => resolve(Buffer.concat(chunks).toString()));
  });
}
