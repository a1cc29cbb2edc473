/**
 * The check of the Host header, against DNS rebinding. A web site can point its own name at a
 * member, and its scripts then call the member from the address of the browser.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostOf, isLoopback, originOf } from '../../lib/net/address.js';
import { RollcallError } from '../../model/errors.js';
import { RefusalLog } from '../../security/log-throttle.js';
import type { DoorContext } from '../../server/protocol.js';

/** The longest DNS name. A header can be far longer, and the name is logged. */
const NAME_LENGTH_MAX = 253;

type HostCheckDeps = Pick<DoorContext, 'service' | 'logger' | 'time' | 'allowedHosts'>;

export class HostCheck {
  readonly #deps: HostCheckDeps;
  readonly #refusals = new RefusalLog();

  constructor(deps: HostCheckDeps) {
    this.#deps = deps;
  }

  /** Returns DENIED if the address is the only credential and the host is not the cluster's. */
  validate(
    { headers, socket }: Pick<IncomingMessage, 'headers' | 'socket'>,
    identities: readonly string[],
  ): RollcallError | undefined {
    // Over TLS a browser has compared the name with the member's certificate.
    if ('encrypted' in socket) return undefined;
    if (identities.some((identity) => !identity.startsWith('ip:'))) return undefined;
    const name = parseHostName(headers.host ?? '');
    if (this.#isAllowed(name)) return undefined;
    const problem = `the host name "${name.slice(0, NAME_LENGTH_MAX)}" is not allowed without a token: add it to --allowed-hosts on the members, use an IP address, or send a token`;
    // Prometheus and Eureka's clients show only the status code.
    const { logger, time } = this.#deps;
    const refusal = { peer: originOf(socket), reason: problem };
    if (this.#refusals.isNews(refusal, time.nowMs()))
      logger.warn({ event: 'client.refused', ...refusal }, `refused a client: ${problem}`);
    return new RollcallError('DENIED', problem, { reason: 'HOST_NOT_ALLOWED' });
  }

  #isAllowed(name: string): boolean {
    if (isLoopback(name) || isIP(name) !== 0) return true;
    const { service, allowedHosts = [] } = this.#deps;
    const isSame = (host: string) => parseHostName(host) === name;
    if (allowedHosts.some(isSame)) return true;
    return service.members().some(({ status, configuredAddress }) => {
      const { clientAddress, httpAddress, peerAddress } = status;
      return [clientAddress, httpAddress, peerAddress, configuredAddress].some(isSame);
    });
  }
}

/** The name in HOST or HOST:PORT, in lower case. */
export function parseHostName(host: string): string {
  return hostOf(/:\d+$/.test(host) ? host : `${host}:80`).toLowerCase();
}
