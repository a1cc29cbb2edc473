/** Opens the proxy's outgoing connections, and refuses those that would reach the proxy itself. */

import { lookup } from 'node:dns';
import { connect, isIP, type LookupFunction, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { isCloudMetadata } from '../../common/health/allowlist.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import {
  formatHostPort,
  isLoopback,
  parseHostPort,
  parseIp,
} from '../../common/lib/net/address.js';
import { startConnectTimer } from '../../common/lib/time/connect-timer.js';
import { appendResourceLimitHint } from '../../common/model/error-classification.js';
import { getSystemContext } from '../../common/security/tls/client-trust.js';
import { TCP_KEEP_ALIVE_MS } from './limits.js';
import { ProxyError } from './proxy-error.js';
import type { Endpoint } from './request-target.js';
import { limitUnsentBytes } from './socket-buffers.js';

export type ConnectCallback = (result: Socket | ProxyError) => void;

/** The loopback address that a connection to each wildcard address reaches. */
const LOOPBACK_BY_WILDCARD = new Map([
  [normalizeIp('0.0.0.0'), normalizeIp('127.0.0.1')],
  [normalizeIp('::'), normalizeIp('::1')],
]);

export class Dialer {
  readonly #time: Time;
  readonly #listenHost: string | undefined;
  /** For each address of a listener, whether it is a fixed port. */
  readonly #ownAddresses = new Map<string, boolean>();

  /** `listenHost` is the `--listen` address, if the connections are for its clients. */
  constructor(time: Time, listenHost: string | undefined) {
    this.#listenHost = listenHost;
    this.#time = time;
  }

  /** Refuses connections to a listener's HOST:PORT until the returned function is called. */
  addOwnAddress(address: string, isFixedPort: boolean): Cancel {
    const { host, port } = parseHostPort(address)!;
    const keys = (isIP(host) === 0 ? ['127.0.0.1', '::1'] : [host]).map((ip) => toKey(ip, port));
    for (const key of keys) this.#ownAddresses.set(key, isFixedPort);
    return () => {
      for (const key of keys) this.#ownAddresses.delete(key);
    };
  }

  /** Connects and calls back once, never synchronously, unless it is cancelled before. */
  connect(endpoint: Endpoint, timeoutMs: number, callback: ConnectCallback): Cancel {
    const address = formatHostPort(endpoint.host, endpoint.port);
    let socket: Socket | undefined;
    let isSettled = false;
    const settle = (result?: Socket | ProxyError): void => {
      if (isSettled) return;
      isSettled = true;
      if (result !== socket) socket?.destroy();
      if (result !== undefined) callback(result);
    };
    // This listener stays, so that a later error only closes the socket.
    const onError = (error: Error): void => settle(toConnectError(error, address));
    try {
      socket = this.#open(endpoint).on('error', onError);
      startConnectTimer(this.#time, socket, timeoutMs, (limitMs) =>
        settle(new ProxyError('timeout', `cannot connect to ${address} within ${limitMs} ms`)),
      );
      socket.once(endpoint.isSecure ? 'secureConnect' : 'connect', () => {
        limitUnsentBytes(socket!);
        settle(socket!.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS));
      });
    } catch (error) {
      process.nextTick(onError, error);
    }
    return () => settle();
  }

  #open(endpoint: Endpoint): Socket {
    const { host, port, isSecure } = endpoint;
    const loopError = this.#findLoop([host], endpoint);
    if (loopError !== undefined) throw loopError;
    const lookupWithoutLoop: LookupFunction = (name, options, callback) =>
      lookup(name, options, (error, result, family) => {
        const ips = Array.isArray(result) ? result.map(({ address }) => address) : [result];
        callback(error ?? this.#findLoop(ips, endpoint) ?? null, result, family);
      });
    const options = { host, port, lookup: lookupWithoutLoop };
    if (!isSecure) return connect(options);
    const tlsOptions = { ...options, secureContext: getSystemContext() };
    return connectTls(isIP(host) === 0 ? { ...tlsOptions, servername: host } : tlsOptions);
  }

  #findLoop(ips: readonly string[], { port, isExternal }: Endpoint): ProxyError | undefined {
    const listenHost = this.#listenHost;
    if (listenHost !== undefined && ips.some((ip) => isPrivateToHost(ip, listenHost)))
      return new ProxyError(
        'denied',
        `clients of the --listen address cannot reach port ${port} of localhost or of a metadata service: register the instance with another address`,
      );
    const ip = ips.find((candidate) => {
      const isFixedPort = this.#ownAddresses.get(toKey(candidate, port));
      // A fixed port connects only to instances, so a client's request for it cannot loop.
      return isFixedPort !== undefined && !(isFixedPort && isExternal);
    });
    if (ip === undefined) return undefined;
    return new ProxyError(
      'loop',
      `${formatHostPort(ip, port)} is a port of this agent, so the request would loop: use the address of the server`,
    );
  }
}

function normalizeIp(ip: string): string {
  return parseIp(ip)?.join('.') ?? '';
}

/**
 * Returns whether a `--listen` client must not reach an address, although it can register an instance
 * there: servers on loopback and cloud metadata services trust every connection from this host.
 */
export function isPrivateToHost(ip: string, listenHost: string): boolean {
  if (isIP(ip) === 0) return false;
  // Clients of a loopback address can reach the others anyway.
  if (isCloudMetadata(ip) || (isLoopback(ip) && !isLoopback(listenHost))) return true;
  return ['', ...LOOPBACK_BY_WILDCARD].flat().includes(normalizeIp(ip));
}

function toKey(ip: string, port: number): string {
  const normalizedIp = normalizeIp(ip);
  return `${LOOPBACK_BY_WILDCARD.get(normalizedIp) ?? normalizedIp}:${port}`;
}

function toConnectError(error: NodeJS.ErrnoException, address: string): ProxyError {
  if (error instanceof ProxyError) return error;
  appendResourceLimitHint(error);
  // The error of a host with several addresses has a code but no message.
  const message = `cannot connect to ${address}: ${error.message || error.code}`;
  return new ProxyError('connect_failed', message, error);
}
