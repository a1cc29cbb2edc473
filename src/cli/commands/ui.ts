/**
 * `rollcall ui`: opens the web UI in a browser, through a local reverse proxy that adds the CLI's
 * context, token and TLS settings.
 */

import { randomBytes, timingSafeEqual } from 'node:crypto';
import {
  createServer,
  type IncomingMessage,
  request as requestPlain,
  type ServerResponse,
} from 'node:http';
import { request as requestTls } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { SecureContext } from 'node:tls';
import { findTls } from '../../client/find-endpoints.js';
import type { Client } from '../../client/index.js';
import { NODE_DATA_BYTES_MAX } from '../../common/model/limits.js';
import { UI_RELAY_ENTRY, UI_RELAY_HEADER } from '../../common/model/ui-headers.js';
import type { Command } from '../command-helpers.js';
import { waitForAbort } from '../exec/signals.js';
import { createStopController } from '../local-cluster.js';
import { openBrowser } from '../open-browser.js';
import { note, printLine } from '../output.js';

export function addUi(program: Command): void {
  program
    .child('ui', 'open the web UI of the cluster in a browser')
    .clientAction(runUi)
    .examples([
      ['', 'for the local cluster; Ctrl-C stops it'],
      ['--context prod', 'with the token, the CA and the namespace of that context'],
    ]);
}

async function runUi(client: Client): Promise<void> {
  const relay = new Relay(await createRelayOptions(client));
  const stopSignal = createStopController(undefined).signal;
  const server = await startUiServer(relay);
  printLine(server.address);
  note(
    'this link works once, in one browser; the UI is available until this command exits (Ctrl-C)',
  );
  openBrowser(server.address);
  await waitForAbort(stopSignal);
  server.close();
}

/** How often the member list is refreshed, so that newly added members are found. */
const MEMBER_REFRESH_MS = 10_000;

async function createRelayOptions(client: Client): Promise<RelayOptions> {
  const { loadSecureContext } = await import('../../client/core/secure-context.js');
  const { TokenGuard, tokenHeaders, createTokenSource } = await import(
    '../../client/core/token.js'
  );
  const { NAMESPACE_HEADER } = await import('../../common/rpc/service-definitions.js');
  const tls = findTls();
  const token = new TokenGuard(createTokenSource(undefined), { isEncrypted: tls !== undefined });
  const { ROLLCALL_NAMESPACE: namespace } = process.env;
  let cachedAddresses = await fetchHttpAddresses(client);
  let refreshedAtMs = performance.now();
  return {
    addresses: async () => {
      if (performance.now() - refreshedAtMs < MEMBER_REFRESH_MS) return cachedAddresses;
      refreshedAtMs = performance.now();
      // Refresh in the background and return the cached list, so that UI requests never wait for
      // the cluster.
      void fetchHttpAddresses(client).then(
        (addresses) => {
          cachedAddresses = addresses;
        },
        () => {},
      );
      return cachedAddresses;
    },
    headersFor: (address) => ({
      ...(namespace ? { [NAMESPACE_HEADER]: namespace } : {}),
      ...tokenHeaders(token.getTokenFor(address)),
    }),
    secureContext: tls && (() => loadSecureContext(tls)),
  };
}

async function fetchHttpAddresses(client: Client): Promise<readonly string[]> {
  const members = await client.members();
  return members.map(({ httpAddress }) => httpAddress).filter((address) => address !== '');
}

const HOST = '127.0.0.1';
const SECRET_BYTES = 32;

export interface UiServer {
  /** The single-use login URL. */
  readonly address: string;
  close(): void;
}

/**
 * Starts the web UI proxy on a free port of 127.0.0.1. Any local user or web page can reach that
 * port, so only the browser that opens a single-use login URL is admitted, and only for same-origin
 * requests. API requests also need a key from local storage, because browsers send the cookie to
 * every port of 127.0.0.1.
 */
export async function startUiServer(relay: Pick<Relay, 'forward'>): Promise<UiServer> {
  const [loginToken, cookieSecret, relayKey] = [1, 2, 3].map(() =>
    randomBytes(SECRET_BYTES).toString('base64url'),
  );
  let isUsed = false;
  let authority = '';
  const server = createServer((request, response) => {
    if (!ORIGIN_FORM.test(request.url!))
      return sendRejection(
        response,
        'The request target must be a path that starts with one "/".',
        400,
      );
    const reason = validateOrigin(request, authority);
    if (reason !== undefined) return sendRejection(response, reason);
    const cookie = `rollcall_ui_${authority.split(':')[1]}`;
    const hasCookie = equalsConstantTime(readCookie(request, cookie), cookieSecret!);
    if (request.url?.startsWith('/open/')) {
      const isValidLogin =
        !isUsed && equalsConstantTime(request.url.slice('/open/'.length), loginToken!);
      if (!hasCookie && !isValidLogin) return sendRejection(response, LINK_USED_MESSAGE);
      isUsed = true;
      return sendLoginPage(
        response,
        `${cookie}=${cookieSecret}`,
        isValidLogin ? relayKey : undefined,
      );
    }
    const isFile = request.method === 'GET' && UI_FILE.test(request.url!);
    const hasKey = equalsConstantTime(String(request.headers[UI_RELAY_HEADER]), relayKey!);
    if (!hasCookie || !(isFile || hasKey)) return sendRejection(response, LINK_USED_MESSAGE);
    // A failure here means that the browser has disconnected, so there is nothing to report.
    relay.forward(request, response).catch(() => response.destroy());
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject).listen({ host: HOST, port: 0 }, resolve);
  });
  authority = `${HOST}:${(server.address() as AddressInfo).port}`;
  return {
    address: `http://${authority}/open/${loginToken}`,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

/**
 * Matches an origin-form request target. It excludes "//host" and "/\host", which URL parsers treat
 * as another authority.
 */
const ORIGIN_FORM = /^\/(?![/\\])/;
/**
 * The UI's static files. Browsers load them without custom headers, and members serve them without
 * authentication.
 */
const UI_FILE = /^\/(ui(\/(assets\/[\w-]+\.\w+)?)?)?(\?|$)/;

const LINK_USED_MESSAGE =
  'This link works only once, in one browser. Run `rollcall ui` again to get a new one.';

/**
 * Protects against DNS rebinding and cross-site request forgery. Returns an error message if the
 * request is not from the UI itself.
 */
function validateOrigin(
  { headers, method }: IncomingMessage,
  authority: string,
): string | undefined {
  const { host, origin } = headers;
  const site = headers['sec-fetch-site'];
  const isForeignOrigin =
    host !== authority || (origin !== undefined && origin !== `http://${authority}`);
  // A cross-site GET is allowed: a link may open the UI, but the linking site cannot read the
  // response.
  const isCrossSiteWrite = method !== 'GET' && site !== undefined && site !== 'same-origin';
  return isForeignOrigin || isCrossSiteWrite ? 'Cross-origin requests are not allowed.' : undefined;
}

function readCookie({ headers: { cookie = '' } }: IncomingMessage, name: string): string {
  const cookiePair = cookie.split('; ').find((pair) => pair.startsWith(`${name}=`));
  return cookiePair?.slice(name.length + 1) ?? '';
}

function equalsConstantTime(presentedSecret: string, expectedSecret: string): boolean {
  const [a, b] = [Buffer.from(presentedSecret), Buffer.from(expectedSecret)];
  return a.length === b.length && timingSafeEqual(a, b);
}

/**
 * Sets the session cookie and navigates to the UI with a meta refresh. An HTTP redirect would not
 * work: in a navigation started by another program, the browser omits SameSite=Strict cookies.
 */
function sendLoginPage(
  response: ServerResponse,
  cookie: string,
  relayKey: string | undefined,
): void {
  const script =
    relayKey === undefined
      ? ''
      : `<script>localStorage.setItem('${UI_RELAY_ENTRY}', '${relayKey}')</script>`;
  response.writeHead(200, {
    'content-type': 'text/html; charset=utf-8',
    'cache-control': 'no-store',
    'referrer-policy': 'no-referrer',
    'set-cookie': `${cookie}; Path=/; HttpOnly; SameSite=Strict`,
  });
  response.end(
    `<!doctype html><title>Rollcall</title>${script}<meta http-equiv="refresh" content="0; url=/ui/">`,
  );
}

function sendRejection(response: ServerResponse, reason: string, status = 403): void {
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${reason}\n`);
}

interface RelayOptions {
  /** Returns the HTTP addresses (HOST:PORT) of the members. */
  readonly addresses: () => Promise<readonly string[]>;
  /**
   * Returns the credential and namespace headers for a member. Throws if the token must not be sent
   * to that address.
   */
  readonly headersFor: (address: string) => Readonly<Record<string, string>>;
  /** Returns the TLS context. Undefined if TLS is not used. */
  readonly secureContext: (() => SecureContext) | undefined;
}

/**
 * Timeout of a read. A healthy member responds within milliseconds, or returns an error after a
 * second.
 */
const READ_MS_MAX = 3_000;
/** Timeout of a write, which has to wait for a quorum. */
const WRITE_MS_MAX = 30_000;
/** Idle timeout of a streamed response. Members send a keep-alive every five seconds. */
const STREAM_IDLE_MS_MAX = 8_000;
/**
 * Headers that the proxy does not forward: hop-by-hop headers, browser origin headers, and
 * credentials, which the CLI supplies itself.
 */
const STRIPPED_HEADERS = new Set([
  'host',
  'connection',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
  'content-length',
  'cookie',
  'set-cookie',
  'authorization',
  'origin',
  'referer',
  'forwarded',
  UI_RELAY_HEADER,
]);

/**
 * Reverse proxy that forwards the web UI's requests to a reachable member, with the CLI's token,
 * certificate and namespace. It fails over to the next member if one is down or hangs. A write is
 * retried only if it certainly never arrived.
 */
export class Relay {
  readonly #options: RelayOptions;
  /** The member that responded last, which is tried first. */
  #preferredAddress = '';

  constructor(options: RelayOptions) {
    this.#options = options;
  }

  async forward(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method } = request;
    const body = await readBody(request);
    const addresses = [...(await this.#options.addresses())];
    addresses.sort(
      (a, b) => Number(b === this.#preferredAddress) - Number(a === this.#preferredAddress),
    );
    const errors: string[] = [];
    for (const address of addresses) {
      try {
        const upstream = await this.#sendUpstream(address, request, body);
        this.#preferredAddress = address;
        return pipeResponse(upstream, response);
      } catch (error) {
        const { message, code = '' } = error as NodeJS.ErrnoException;
        errors.push(`${address}: ${message}`);
        if (method !== 'GET' && code !== 'ECONNREFUSED') break;
      }
    }
    const outcome = method === 'GET' ? 'not-applied' : 'unknown';
    const detail = `no member responded (${errors.join('; ') || 'no members are known'})`;
    const problemDetails = {
      status: 503,
      title: 'UNAVAILABLE',
      code: 'UNAVAILABLE',
      detail,
      outcome,
    };
    response.writeHead(503, { 'content-type': 'application/problem+json' });
    response.end(JSON.stringify(problemDetails));
  }

  #sendUpstream(address: string, request: IncomingMessage, body: Buffer): Promise<IncomingMessage> {
    const { method, url: path = '/' } = request;
    const { headersFor, secureContext } = this.#options;
    const sendRequest = secureContext === undefined ? requestPlain : requestTls;
    const url = `${secureContext === undefined ? 'http' : 'https'}://${address}`;
    return new Promise((resolve, reject) => {
      const call = sendRequest(url, {
        // Pass the target as `path`. If it were parsed as part of the URL, it could name another
        // host.
        path,
        method,
        agent: false,
        ...(secureContext && { secureContext: secureContext() }),
        headers: {
          ...headersFor(address),
          ...getForwardedHeaders(request),
          'content-length': `${body.length}`,
        },
      });
      const timeoutMs = method === 'GET' ? READ_MS_MAX : WRITE_MS_MAX;
      const timer = setTimeout(
        () => call.destroy(new Error(`timed out after ${timeoutMs / 1_000} s`)),
        timeoutMs,
      );
      call.once('response', (upstream) => {
        clearTimeout(timer);
        resolve(upstream);
      });
      call.on('error', (error) => {
        clearTimeout(timer);
        reject(error);
      });
      call.end(body);
    });
  }
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    // Stop buffering well above the node size limit. The member still sees enough to reject the
    // body as too large.
    if (bytes <= 2 * NODE_DATA_BYTES_MAX) chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function getForwardedHeaders({ headers }: IncomingMessage): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) => {
      const isStripped = STRIPPED_HEADERS.has(name) || /^(sec-|x-forwarded-)/.test(name);
      return isStripped || typeof value !== 'string' ? [] : [[name, value]];
    }),
  );
}

/**
 * Streams a member's response to the browser. If the member goes idle, the stream is closed, so
 * that the UI reconnects and reaches another member.
 */
function pipeResponse(upstream: IncomingMessage, response: ServerResponse): void {
  const headers = Object.entries(upstream.headers).filter(([name]) => !STRIPPED_HEADERS.has(name));
  response.writeHead(upstream.statusCode ?? 502, Object.fromEntries(headers));
  upstream.socket.setTimeout(STREAM_IDLE_MS_MAX, () => upstream.destroy());
  upstream.on('error', () => response.destroy()).once('aborted', () => response.destroy());
  response.once('close', () => upstream.destroy());
  upstream.pipe(response);
}
