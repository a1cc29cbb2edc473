/** Chooses the address of a stream registration whose client has not set one. */

import type * as wire from '../../common/gen/index.js';
import {
  extractHost,
  isLinkLocal,
  isLoopback,
  isWildcard,
  parseIp,
  unmapIpv4,
} from '../../common/lib/net/address.js';
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import type { MemberApi } from '../../server/member/member-api.js';
import { resolveClientAddress } from './registration.js';

type AddressHints = Pick<wire.RegisterStreamRequest, 'listenAddress' | 'routeAddress'>;
type Cluster = Pick<MemberApi, 'members' | 'status'>;

const HINT = 'or set an address that callers can reach';

/** `sourceAddress` is that of the client's connection. */
export function chooseDefaultAddress(
  hints: AddressHints,
  sourceAddress: string,
  cluster: Cluster,
): string | RollcallError {
  const invalid = [hints.listenAddress, hints.routeAddress].find((it) => it && !parseIp(it));
  if (invalid !== undefined)
    return invalidArgument(`listen_address and route_address must be IP addresses: "${invalid}"`);
  const listenAddress = unmapIpv4(hints.listenAddress);
  const routeAddress = unmapIpv4(hints.routeAddress);
  // A client that reaches a proxy or a tunnel over loopback may still be on another machine.
  const isRouteUsable = routeAddress !== '' && !isLoopback(routeAddress);
  const clientAddress = resolveClientAddress(isRouteUsable ? routeAddress : sourceAddress, cluster);
  if (listenAddress === '' || isWildcard(listenAddress))
    return checkFamily(listenAddress, clientAddress);
  if (isLinkLocal(listenAddress))
    return invalidArgument(
      `the server listens on link-local address ${listenAddress}, which needs a zone ID: listen on ::, ${HINT}`,
    );
  const remote = isLoopback(listenAddress) ? findRemoteMember(clientAddress, cluster) : undefined;
  if (remote === undefined) return listenAddress;
  return invalidArgument(
    `the server listens only on ${listenAddress}, but member ${remote} runs on another machine: listen on 0.0.0.0, ${HINT}`,
  );
}

/** A server that listens on 0.0.0.0 accepts no IPv6 connections. */
function checkFamily(listenAddress: string, address: string): string | RollcallError {
  if (listenAddress !== '0.0.0.0' || !address.includes(':')) return address;
  if (isLoopback(address)) return '127.0.0.1';
  return invalidArgument(
    `the server listens only on IPv4, but reaches the cluster from ${address}: listen on ::, ${HINT}`,
  );
}

/** A client on loopback shares the machine of a cluster that advertises only loopback addresses. */
function findRemoteMember(clientAddress: string, cluster: Cluster): string | undefined {
  return cluster
    .members()
    .map(({ status }) => status.clientAddress)
    .find((member) => {
      const host = extractHost(member);
      return host !== '' && !isLoopback(host) && host !== clientAddress;
    });
}
