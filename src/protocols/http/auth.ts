/**
 * Who asks over HTTP: where from, and what he has proven. Until access rules are enforced, whoever sits at the member's own machine
 * is trusted with more than others, so a page of a stranger that his browser shows must not speak for him.
 */
import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { HttpBindings } from '@hono/node-server';
import type { SharedCount } from '../../admission/fair-share.js';
import { formatHostPort, isLoopback, plainAddress } from '../../lib/net/address.js';
import { RollcallError } from '../../model/errors.js';
import { UI_SESSION_HEADER } from '../../model/ui-headers.js';
import { Bearers } from '../../security/auth/token-authenticator.js';
import type { DoorContext } from '../../server/protocol.js';
import type { Service } from '../../server/service.js';
import { parseHostName } from '../http-common/host-check.js';
import type { Turns } from '../http-common/request-limits.js';
import { isFromThisMachine } from '../listener.js';
import { type UiSession, UiSessions } from './ui-sessions.js';

export interface Visitor {
  readonly identities: readonly string[];
  readonly address: string;
  /** He sits at this machine himself: no proxy speaks for another. */
  readonly isHere: boolean;
  /** He has shown a certificate or a token. */
  readonly hasProof: boolean;
  /** Of his token, milliseconds since 1970; 0: never. */
  readonly expiresAt: number;
  /** The session of the web UI that authenticated the request, if one did. */
  readonly session?: UiSession;
}

/** A request with who makes it. Without a connection there is no `incoming`. */
export interface Exchange {
  Bindings: Partial<HttpBindings>;
  Variables: {
    visitor: Visitor;
    turns: Turns;
    /** Bytes of bodies that are still coming, over all connections. */
    bodies: SharedCount;
  };
}

export type Asked = Pick<IncomingMessage, 'headers' | 'socket' | 'method' | 'httpVersion'>;

export class Visitors {
  readonly sessions: UiSessions;
  readonly #bearers: Bearers;
  readonly #service: Service;

  constructor(terms: Pick<DoorContext, 'service' | 'metrics' | 'logger' | 'ownerHash' | 'time'>) {
    const { service, metrics, logger, ownerHash, time } = terms;
    const { access } = service;
    this.#service = service;
    this.sessions = new UiSessions(time);
    const member = service.status().self.name;
    this.#bearers = new Bearers({ member, access, ownerHash, metrics, logger, ports: time });
  }

  /** Authenticates by the Authorization header, or else by a session of the web UI. */
  async identify(request: Asked, proven: readonly string[]): Promise<Visitor | RollcallError> {
    const { authorization } = request.headers;
    const session = authorization === undefined ? this.findSession(request) : undefined;
    if (session === undefined) return this.authenticate(request, proven, authorization);
    const found = await this.authenticate(request, proven, session.authorization);
    if (!(found instanceof RollcallError)) return { ...found, session };
    if (found.code === 'UNAUTHENTICATED') session.close();
    return found;
  }

  /** The session that the cookie and the key of a request name, if the UI itself sent it. */
  findSession(request: Asked): UiSession | undefined {
    const { cookie: cookies = '', [UI_SESSION_HEADER]: key } = request.headers;
    if (typeof key !== 'string' || !isOfPage(request)) return undefined;
    const prefix = `${this.cookieName(request)}=`;
    // A browser sends one cookie of this name for each path that matches.
    return cookies
      .split('; ')
      .filter((pair) => pair.startsWith(prefix))
      .map((pair) => this.sessions.find({ cookie: pair.slice(prefix.length), key }))
      .find((session) => session !== undefined);
  }

  /** Cookies are not scoped by port, so the name differs for each member and each HOST:PORT. */
  cookieName({ headers }: Asked): string {
    const { history, self } = this.#service.status();
    const scope = JSON.stringify([history.lineage, self.name, headers.host]);
    return `rollcall_${createHash('sha256').update(scope).digest('hex').slice(0, 16)}`;
  }

  /** `proven` are the identities of a certificate, and `shown` is an Authorization header. */
  async authenticate(
    request: Asked,
    proven: readonly string[],
    shown: string | undefined,
  ): Promise<Visitor | RollcallError> {
    const { socket } = request;
    const address = plainAddress(socket.remoteAddress ?? '');
    const isLocal = isFromThisMachine(socket);
    const isHere = isLocal && !isPassedOn(request) && !isOfStranger(request);
    const known = [`ip:${address}`, ...proven];
    if (shown === undefined) {
      const hasProof = proven.length > 0;
      return { identities: known, address, isHere, hasProof, expiresAt: 0 };
    }
    const found = await this.#bearers.identify(shown, { address, isLocal });
    if (found instanceof RollcallError) return found;
    const { identity, expiresAt } = found;
    return { identities: [...known, identity], address, isHere, hasProof: true, expiresAt };
  }
}

/** `what` this port does there only, until access rules are enforced. */
export function onlyHere(what: string): RollcallError {
  const text = `until access rules are enforced, this port ${what} only on the member's own machine: ask there, or by gRPC, or see \`rollcall access\``;
  return new RollcallError('DENIED', text);
}

const OF_PROXIES = /^(forwarded|via|x-real-ip|x-forwarded-.*)$/;

/** Some proxies add nothing, and speak the old HTTP as nobody else does. */
function isPassedOn({ headers, httpVersion }: Asked): boolean {
  return httpVersion === '1.0' || Object.keys(headers).some((name) => OF_PROXIES.test(name));
}

/** A browser names the page that asks. A name that leads here may be anybody's, and another address is that of a proxy. */
function isOfStranger({ headers, socket }: Asked): boolean {
  const { host = '', origin, referer } = headers;
  if (!isHereByName(host, socket)) return true;
  return (
    (origin !== undefined && !origin.endsWith(`//${host}`)) ||
    (referer !== undefined && referer.split('/', 3)[2] !== host)
  );
}

/** Browsers say with each change where it comes from. What is only read, no other page gets to see. */
export function isOfPage({ headers, method }: Asked): boolean {
  const { origin, host } = headers;
  const site = headers['sec-fetch-site'];
  const isRead = method === 'GET' || method === 'HEAD';
  if (site !== undefined) return site === 'same-origin' || (isRead && site === 'none');
  if (origin === undefined) return isRead;
  return [host, headers['x-forwarded-host']].some((name) => origin.endsWith(`//${name}`));
}

/** HOST:PORT that only somebody on this machine asks for: of the machine alone, or where the connection has come. */
function isHereByName(
  host: string,
  { localAddress = '', localPort = 0 }: Pick<Socket, 'localAddress' | 'localPort'>,
): boolean {
  return (
    isLoopback(parseHostName(host)) ||
    host === formatHostPort(plainAddress(localAddress), localPort)
  );
}

/** For requests that people are to type: as somebody has reached this member. */
export function addressIn(url: string): string {
  const { protocol, host } = new URL(url);
  return `${protocol === 'https:' ? 'https://' : ''}${host}`;
}
