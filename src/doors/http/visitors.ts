/**
 * Who asks over HTTP: where from, and what he has proven. Until access rules are enforced, whoever sits at the member's own machine
 * is trusted with more than others, so a page of a stranger that his browser shows must not speak for him.
 */
import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import type { HttpBindings } from '@hono/node-server';
import type { DoorContext } from '../../server/door.js';
import type { Service } from '../../server/service.js';
import { Bearers } from '../../trust/bearers.js';
import { formatHostPort, hostOf, isLoopback, plainAddress } from '../../types/address.js';
import { RollcallError } from '../../types/errors.js';
import type { SharedCount } from '../../types/shares.js';
import { isFromThisMachine } from '../listening.js';
import type { Turns } from '../web/bounds.js';

export interface Visitor {
  readonly identities: readonly string[];
  readonly address: string;
  /** He sits at this machine himself: no proxy speaks for another. */
  readonly isHere: boolean;
  /** He has shown a certificate or a token. */
  readonly hasProof: boolean;
  /** Of his token, milliseconds since 1970; 0: never. */
  readonly endsAt: number;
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
  readonly #bearers: Bearers;
  readonly #service: Service;

  constructor(terms: Pick<DoorContext, 'service' | 'metrics' | 'logger' | 'ownerHash' | 'time'>) {
    const { service, metrics, logger, ownerHash, time } = terms;
    const { access } = service;
    this.#service = service;
    const member = service.status().self.name;
    this.#bearers = new Bearers({ member, access, ownerHash, metrics, logger, ports: time });
  }

  /** `proven`: by a certificate. `shown`: his token, as a header has it. UNAUTHENTICATED: that is worth nothing. */
  async identify(
    request: Asked,
    proven: readonly string[],
    shown = shownBy(request, this.#service),
  ): Promise<Visitor | RollcallError> {
    const { socket } = request;
    const address = plainAddress(socket.remoteAddress ?? '');
    const isLocal = isFromThisMachine(socket);
    const isHere = isLocal && !isPassedOn(request) && !isOfStranger(request);
    const known = [`ip:${address}`, ...proven];
    if (shown === undefined) {
      const hasProof = proven.length > 0;
      return { identities: known, address, isHere, hasProof, endsAt: 0 };
    }
    const found = await this.#bearers.identify(shown, { address, isLocal });
    if (found instanceof RollcallError) return found;
    const { identity, endsAt } = found;
    return { identities: [...known, identity], address, isHere, hasProof: true, endsAt };
  }
}

/** A program sends its token in a header, the page in a cookie. */
function shownBy(request: Asked, service: Service): string | undefined {
  return request.headers.authorization ?? cookieOf(request, service);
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

/** Cookies know no ports: members of one cluster on one host share it, and another cluster has its own. */
export function cookieName(service: Pick<Service, 'status'>): string {
  return `rollcall_${service.status().history.lineage.slice(0, 16)}`;
}

/**
 * The token of somebody who has signed in on the page, as an authorization header has it; undefined: there is none that counts. It
 * counts only for what the page itself asks: another page that his browser shows must not speak for him.
 */
export function cookieOf(request: Asked, service: Pick<Service, 'status'>): string | undefined {
  const { cookie = '' } = request.headers;
  if (!cookie.includes('rollcall_') || !isOfPage(request)) return undefined;
  const begin = `${cookieName(service)}=`;
  const found = cookie.split('; ').find((pair) => pair.startsWith(begin));
  return found === undefined || found === begin ? undefined : `Bearer ${found.slice(begin.length)}`;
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
  return isLoopback(nameIn(host)) || host === formatHostPort(plainAddress(localAddress), localPort);
}

/** For requests that people are to type: as somebody has reached this member. */
export function addressIn(url: string): string {
  const { protocol, host } = new URL(url);
  return `${protocol === 'https:' ? 'https://' : ''}${host}`;
}

/**
 * A web site can let its own name lead to any address, and then its pages ask there as if they had come from there. An address
 * is no web site's name; or the operator has called a member so.
 */
export function isKnownHost(service: Pick<Service, 'members'>, host: string): boolean {
  if (isLoopback(nameIn(host)) || isIP(nameIn(host)) !== 0) return true;
  const known = service.members().flatMap(({ status, configuredAddress }) => {
    return [status.clientAddress, status.httpAddress, status.peerAddress, configuredAddress];
  });
  return known.some((address) => hostOf(address).toLowerCase() === nameIn(host));
}

/** Without a port where it is the usual one. */
function nameIn(host: string): string {
  return hostOf(/:\d+$/.test(host) ? host : `${host}:80`).toLowerCase();
}
