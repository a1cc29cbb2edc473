/**
 * Authenticates HTTP clients by source address, certificate, token or web UI session. Until access
 * rules are enforced, clients on the member's own machine get extra trust, so requests that a
 * foreign web page makes through a local browser must not count as local.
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
  /**
   * Whether the request comes directly from this machine, not through a proxy or from a foreign web
   * page.
   */
  readonly isHere: boolean;
  /** Whether the client presented a certificate or a token. */
  readonly hasProof: boolean;
  /** When the client's token expires, in Unix milliseconds. 0 means never. */
  readonly expiresAt: number;
  /** The session of the web UI that authenticated the request, if one did. */
  readonly session?: UiSession;
}

/**
 * The Hono environment of a request, including its authenticated client. `incoming` is absent if
 * the request has no real connection.
 */
export interface Exchange {
  Bindings: Partial<HttpBindings>;
  Variables: {
    visitor: Visitor;
    turns: Turns;
    /** The budget for incomplete request bodies, shared by all connections. */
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

  /**
   * Returns the web UI session identified by the request's cookie and session key, but only for
   * same-origin requests.
   */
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

  /**
   * Authenticates a request from the identities of its client certificate and its Authorization
   * header, if any.
   */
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

/**
 * Returns the DENIED error for an `action` that only local clients may use until access rules are
 * enforced.
 */
export function onlyHere(what: string): RollcallError {
  const text = `until access rules are enforced, this port ${what} only for clients on the member's own machine: send the request from there, use gRPC, or see \`rollcall access\``;
  return new RollcallError('DENIED', text);
}

const OF_PROXIES = /^(forwarded|via|x-real-ip|x-forwarded-.*)$/;

/**
 * Returns whether the request came through a proxy. Some proxies add no headers, but are the only
 * clients that still use HTTP/1.0.
 */
function isPassedOn({ headers, httpVersion }: Asked): boolean {
  return httpVersion === '1.0' || Object.keys(headers).some((name) => OF_PROXIES.test(name));
}

/**
 * Returns whether the request may come from a foreign web page, judging by Host, Origin and
 * Referer. A non-local Host is suspect: any domain can be pointed at this member, and another
 * address belongs to a proxy.
 */
function isOfStranger({ headers, socket }: Asked): boolean {
  const { host = '', origin, referer } = headers;
  if (!isHereByName(host, socket)) return true;
  return (
    (origin !== undefined && !origin.endsWith(`//${host}`)) ||
    (referer !== undefined && referer.split('/', 3)[2] !== host)
  );
}

/**
 * Returns whether the request comes from the web UI's own origin. Browsers send the origin with
 * every write. Reads without one are allowed, because other pages cannot see the response.
 */
export function isOfPage({ headers, method }: Asked): boolean {
  const { origin, host } = headers;
  const site = headers['sec-fetch-site'];
  const isRead = method === 'GET' || method === 'HEAD';
  if (site !== undefined) return site === 'same-origin' || (isRead && site === 'none');
  if (origin === undefined) return isRead;
  return [host, headers['x-forwarded-host']].some((name) => origin.endsWith(`//${name}`));
}

/**
 * Returns whether the Host header is one that only a local client would use: a loopback name, or
 * the address on which the connection arrived.
 */
function isHereByName(
  host: string,
  { localAddress = '', localPort = 0 }: Pick<Socket, 'localAddress' | 'localPort'>,
): boolean {
  return (
    isLoopback(parseHostName(host)) ||
    host === formatHostPort(plainAddress(localAddress), localPort)
  );
}

/**
 * Returns the address at which the client reached this member, for example commands shown to the
 * user.
 */
export function addressIn(url: string): string {
  const { protocol, host } = new URL(url);
  return `${protocol === 'https:' ? 'https://' : ''}${host}`;
}
