/**
 * `rollcall ui`: opens the web UI in a browser, through a local reverse proxy that adds the CLI's
 * context, token and TLS settings.
 */

import { spawn } from 'node:child_process';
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
import { NODE_DATA_BYTES_MAX } from '../../model/limits.js';
import { UI_RELAY_ENTRY, UI_RELAY_HEADER } from '../../model/ui-headers.js';
import type { Command } from '../context.js';
import { aborted } from '../exec/signals.js';
import { stopSignal } from '../local-cluster.js';
import { note, printLine } from '../output.js';

export function addUi(program: Command): void {
  program
    .child('ui', 'open the web UI of the cluster in a browser')
    .clientAction(showPage)
    .examples([
      ['', 'for the local cluster; Ctrl-C stops it'],
      ['--context prod', 'with the token, the CA and the namespace of that context'],
    ]);
}

async function showPage(client: Client): Promise<void> {
  const relay = new Relay(await termsOf(client));
  const stop = stopSignal(undefined).signal;
  const door = await openUiDoor(relay);
  printLine(door.address);
  note('this link works once, in one browser; the UI is available until this command exits (Ctrl-C)');
  openBrowser(door.address);
  await aborted(stop);
  door.close();
}

/** How often the member list is refreshed, so that newly added members are found. */
const MEMBERS_AGE_MS = 10_000;

async function termsOf(client: Client): Promise<RelayTerms> {
  const { secureContextOf } = await import('../../client/core/secure-context.js');
  const { ShownToken, tokenHeaders, tokenSource } = await import('../../client/core/token.js');
  const { NAMESPACE_HEADER } = await import('../../rpc/definitions.js');
  const tls = findTls();
  const token = new ShownToken(tokenSource(undefined), { isEncrypted: tls !== undefined });
  const { ROLLCALL_NAMESPACE: namespace } = process.env;
  let known = await placesOf(client);
  let askedAtMs = performance.now();
  return {
    places: async () => {
      if (performance.now() - askedAtMs < MEMBERS_AGE_MS) return known;
      askedAtMs = performance.now();
      // Refresh in the background and return the cached list, so that UI requests never wait for
      // the cluster.
      void placesOf(client).then(
        (places) => {
          known = places;
        },
        () => {},
      );
      return known;
    },
    headersFor: (place) => ({
      ...(namespace ? { [NAMESPACE_HEADER]: namespace } : {}),
      ...tokenHeaders(token.at(place)),
    }),
    secureContext: tls && (() => secureContextOf(tls)),
  };
}

async function placesOf(client: Client): Promise<readonly string[]> {
  const members = await client.members();
  return members.map(({ httpAddress }) => httpAddress).filter((place) => place !== '');
}

/**
 * Tries to open the URL in a browser, unless there is no display. The caller prints the URL in any
 * case.
 */
function openBrowser(address: string): void {
  const { platform, env } = process;
  const command = commandFor(platform);
  if (platform === 'linux' && !env.DISPLAY && !env.WAYLAND_DISPLAY) return;
  const child = spawn(command[0]!, [...command.slice(1), address], {
    stdio: 'ignore',
    detached: true,
  });
  child.on('error', () => {});
  child.unref();
}

function commandFor(platform: NodeJS.Platform): readonly string[] {
  if (platform === 'darwin') return ['open'];
  return platform === 'win32' ? ['rundll32', 'url.dll,FileProtocolHandler'] : ['xdg-open'];
}

const HOST = '127.0.0.1';
const SECRET_BYTES = 32;

export interface UiDoor {
  /** The single-use login URL. */
  readonly address: string;
  close(): void;
}

/**
 * Starts the proxy's HTTP server on a free port of 127.0.0.1. Every local user and web page can
 * reach that port, so the server admits only the browser that opens a single-use URL, and only
 * same-origin requests. Browsers also send the cookie to all other ports of 127.0.0.1, so
 * everything except the UI's static files also requires a key from origin-scoped storage.
 */
export async function openUiDoor(relay: Pick<Relay, 'pass'>): Promise<UiDoor> {
  const [key, secret, relayKey] = [1, 2, 3].map(() =>
    randomBytes(SECRET_BYTES).toString('base64url'),
  );
  let isUsed = false;
  let place = '';
  const server = createServer((request, response) => {
    if (!ORIGIN_FORM.test(request.url!))
      return refuse(response, 'The request target must be a path that starts with one "/".', 400);
    const why = problemIn(request, place);
    if (why !== undefined) return refuse(response, why);
    const cookie = `rollcall_ui_${place.split(':')[1]}`;
    const isKnown = isSame(cookieIn(request, cookie), secret!);
    if (request.url?.startsWith('/open/')) {
      const isGood = !isUsed && isSame(request.url.slice('/open/'.length), key!);
      if (!isKnown && !isGood) return refuse(response, USED);
      isUsed = true;
      return admit(response, `${cookie}=${secret}`, isGood ? relayKey : undefined);
    }
    const isFile = request.method === 'GET' && UI_FILE.test(request.url!);
    const hasKey = isSame(String(request.headers[UI_RELAY_HEADER]), relayKey!);
    if (!isKnown || !(isFile || hasKey)) return refuse(response, USED);
    // A failure here means that the browser has disconnected, so there is nothing to report.
    relay.pass(request, response).catch(() => response.destroy());
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject).listen({ host: HOST, port: 0 }, resolve);
  });
  place = `${HOST}:${(server.address() as AddressInfo).port}`;
  return {
    address: `http://${place}/open/${key}`,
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

const USED = 'This link works only once, in one browser. Run `rollcall ui` again to get a new one.';

/**
 * Protects against DNS rebinding and cross-site request forgery. Returns an error message if the
 * request is not from the UI itself.
 */
function problemIn({ headers, method }: IncomingMessage, place: string): string | undefined {
  const { host, origin } = headers;
  const site = headers['sec-fetch-site'];
  const isElsewhere = host !== place || (origin !== undefined && origin !== `http://${place}`);
  // A cross-site GET is allowed: a link may open the UI, but the linking site cannot read the
  // response.
  const isStranger = method !== 'GET' && site !== undefined && site !== 'same-origin';
  return isElsewhere || isStranger ? 'Cross-origin requests are not allowed.' : undefined;
}

function cookieIn({ headers: { cookie = '' } }: IncomingMessage, name: string): string {
  const found = cookie.split('; ').find((pair) => pair.startsWith(`${name}=`));
  return found?.slice(name.length + 1) ?? '';
}

function isSame(shown: string, known: string): boolean {
  const [a, b] = [Buffer.from(shown), Buffer.from(known)];
  return a.length === b.length && timingSafeEqual(a, b);
}

/**
 * Sets the session cookie and navigates to the UI with a meta refresh. An HTTP redirect would not
 * work: in a navigation started by another program, the browser omits SameSite=Strict cookies.
 */
function admit(response: ServerResponse, cookie: string, relayKey: string | undefined): void {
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

function refuse(response: ServerResponse, why: string, status = 403): void {
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${why}\n`);
}

interface RelayTerms {
  /** Returns the HTTP addresses (HOST:PORT) of the members. */
  readonly places: () => Promise<readonly string[]>;
  /**
   * Returns the credential and namespace headers for a member. Throws if the token must not be sent
   * to that address.
   */
  readonly headersFor: (place: string) => Readonly<Record<string, string>>;
  /** Returns the TLS context. Undefined if TLS is not used. */
  readonly secureContext: (() => SecureContext) | undefined;
}

/**
 * Timeout of a read. A healthy member responds within milliseconds, or returns an error after a
 * second.
 */
const READ_MS_MAX = 3_000;
/** Timeout of a write, which has to wait for a quorum. */
const CHANGE_MS_MAX = 30_000;
/** Idle timeout of a streamed response. Members send a keep-alive every five seconds. */
const SILENCE_MS_MAX = 8_000;
/**
 * Headers that the proxy does not forward: hop-by-hop headers, browser origin headers, and
 * credentials, which the CLI supplies itself.
 */
const OWN_HEADERS = new Set([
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
  readonly #terms: RelayTerms;
  /** The member that responded last, which is tried first. */
  #preferred = '';

  constructor(terms: RelayTerms) {
    this.#terms = terms;
  }

  async pass(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method } = request;
    const body = await bodyOf(request);
    const places = [...(await this.#terms.places())];
    places.sort((a, b) => Number(b === this.#preferred) - Number(a === this.#preferred));
    const problems: string[] = [];
    for (const place of places) {
      try {
        const answer = await this.#ask(place, request, body);
        this.#preferred = place;
        return send(answer, response);
      } catch (error) {
        const { message, code = '' } = error as NodeJS.ErrnoException;
        problems.push(`${place}: ${message}`);
        if (method !== 'GET' && code !== 'ECONNREFUSED') break;
      }
    }
    const outcome = method === 'GET' ? 'not-applied' : 'unknown';
    const detail = `no member responded (${problems.join('; ') || 'no members are known'})`;
    const problem = { status: 503, title: 'UNAVAILABLE', code: 'UNAVAILABLE', detail, outcome };
    response.writeHead(503, { 'content-type': 'application/problem+json' });
    response.end(JSON.stringify(problem));
  }

  #ask(place: string, request: IncomingMessage, body: Buffer): Promise<IncomingMessage> {
    const { method, url: path = '/' } = request;
    const { headersFor, secureContext } = this.#terms;
    const ask = secureContext === undefined ? requestPlain : requestTls;
    const url = `${secureContext === undefined ? 'http' : 'https'}://${place}`;
    return new Promise((resolve, reject) => {
      const call = ask(url, {
        // Pass the target as `path`. If it were parsed as part of the URL, it could name another
        // host.
        path,
        method,
        agent: false,
        ...(secureContext && { secureContext: secureContext() }),
        headers: { ...headersFor(place), ...passedOn(request), 'content-length': `${body.length}` },
      });
      const ms = method === 'GET' ? READ_MS_MAX : CHANGE_MS_MAX;
      const timer = setTimeout(() => call.destroy(new Error(`timed out after ${ms / 1_000} s`)), ms);
      call.once('response', (answer) => {
        clearTimeout(timer);
        resolve(answer);
      });
      call.on('error', (error) => {
        clearTimeout(timer);
        reject(error);
      });
      call.end(body);
    });
  }
}

async function bodyOf(request: IncomingMessage): Promise<Buffer> {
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

function passedOn({ headers }: IncomingMessage): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) => {
      const isOwn = OWN_HEADERS.has(name) || /^(sec-|x-forwarded-)/.test(name);
      return isOwn || typeof value !== 'string' ? [] : [[name, value]];
    }),
  );
}

/**
 * Streams a member's response to the browser. If the member goes idle, the stream is closed, so
 * that the UI reconnects and reaches another member.
 */
function send(answer: IncomingMessage, response: ServerResponse): void {
  const headers = Object.entries(answer.headers).filter(([name]) => !OWN_HEADERS.has(name));
  response.writeHead(answer.statusCode ?? 502, Object.fromEntries(headers));
  answer.socket.setTimeout(SILENCE_MS_MAX, () => answer.destroy());
  answer.on('error', () => response.destroy()).once('aborted', () => response.destroy());
  response.once('close', () => answer.destroy());
  answer.pipe(response);
}
