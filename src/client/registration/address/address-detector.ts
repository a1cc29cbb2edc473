/**
 * Detects the address to register for a server, based on the routes from this host to the cluster's
 * members. If the connected member runs on this host, its route is only loopback, so the other
 * members are considered too.
 */

import type { Cancel, Time } from '../../../common/lib/environment.js';
import {
  extractHost,
  isLinkLocal,
  isLoopback,
  isWildcard,
} from '../../../common/lib/net/address.js';
import { invalidArgument, isRollcallError } from '../../../common/model/errors.js';
import type { ObservableValue } from '../../core/observable.js';
import type { CallOptions, ClientLogger, ClientState } from '../../types.js';
import type { HostNetwork } from './host-network.js';

export interface ClusterAddresses {
  /** Address of the responding member, as HOST:PORT. */
  readonly endpoint: string;
  /** Advertised client addresses of all members, as HOST:PORT. */
  readonly members: readonly string[];
}

export type FetchClusterAddresses = (options: CallOptions) => Promise<ClusterAddresses>;

export class AddressDetector {
  readonly #fetchCluster: FetchClusterAddresses;
  readonly #machine: HostNetwork;
  #remoteMember: Promise<string | undefined> | undefined;

  constructor(fetchCluster: FetchClusterAddresses, hostNetwork: HostNetwork) {
    this.#fetchCluster = fetchCluster;
    this.#machine = hostNetwork;
  }

  /**
   * Chooses the address for a server that listens on `boundAddress`. Throws INVALID_ARGUMENT if
   * other hosts could not reach it.
   */
  async detect(boundAddress: string | undefined, options: CallOptions): Promise<AddressChoice> {
    const addressChoice = chooseAddress(boundAddress, await this.#inspectNetwork(options));
    if ('error' in addressChoice) throw invalidArgument(addressChoice.error);
    return addressChoice;
  }

  /**
   * Returns the address of a member on another host, or undefined if there is none or the lookup
   * fails. The first result is kept, because the lookup costs more than a registration.
   */
  findRemoteMember(): Promise<string | undefined> {
    this.#remoteMember ??= this.#inspectNetwork({}).then(
      ({ remoteMembers }) => remoteMembers[0],
      () => {
        this.#remoteMember = undefined;
        return undefined;
      },
    );
    return this.#remoteMember;
  }

  /** Returns true if the address still belongs to this host. */
  isLocalAddress(address: string): boolean {
    return isLoopback(address) || this.#machine.addresses().includes(address);
  }

  async #inspectNetwork(options: CallOptions): Promise<NetworkTopology> {
    const { endpoint, members } = await this.#fetchCluster(options);
    const localAddresses = this.#machine.addresses();
    const respondingMemberRoutes = await this.#findRoutesTo(endpoint);
    // If the responding member is remote, its route is enough. Skip the others, whose DNS lookups
    // may be slow or fail.
    const candidateMembers = respondingMemberRoutes.isRemote ? [] : members;
    const otherMembers = candidateMembers.filter((member) => member !== '' && member !== endpoint);
    const memberRoutes = [
      respondingMemberRoutes,
      ...(await Promise.all(otherMembers.map((member) => this.#findRoutesTo(member)))),
    ];
    const routes = memberRoutes.flatMap(({ member, localRoutes }) =>
      localRoutes.map(({ from }) => ({ member, from })),
    );
    const remoteMembers = memberRoutes
      .filter(({ isRemote }) => isRemote)
      .map(({ member }) => member);
    return { routes, remoteMembers, localAddresses };
  }

  async #findRoutesTo(member: string) {
    const localRoutes = await this.#machine.findRoutesTo(member);
    const isRemote =
      !isLoopback(extractHost(member)) && !localRoutes.some(({ isLocal }) => isLocal);
    return { member, localRoutes, isRemote };
  }
}

/** A network route from this host to a member. */
interface Route {
  /** Address of the member, as HOST:PORT. */
  readonly member: string;
  /** The local source address of the route. */
  readonly from: string;
}

export interface NetworkTopology {
  /** Routes to the members, starting with those to the responding member. */
  readonly routes: readonly Route[];
  /** Addresses (HOST:PORT) of the members that are not known to run on this host. */
  readonly remoteMembers: readonly string[];
  /** Addresses of this host's network interfaces, excluding loopback. */
  readonly localAddresses: readonly string[];
}

export interface AddressChoice {
  readonly address: string;
  /** Human-readable reason why the address was chosen, such as "the server listens on it". */
  readonly reason: string;
  /** True if no route to a member confirms this address. */
  readonly isGuess?: boolean;
}

/** The result if other hosts could not reach the server. */
type Unreachable = { readonly error: string };

const ADDRESS_HINT = 'or set the address option to an address that clients can reach';

/**
 * Chooses which of this host's addresses to advertise, assuming that clients reach the server over
 * the same network as the cluster. `boundAddress` is the server's listen address, or undefined if
 * unknown.
 */
export function chooseAddress(
  boundAddress: string | undefined,
  topology: NetworkTopology,
): AddressChoice | Unreachable {
  if (boundAddress === undefined || isWildcard(boundAddress))
    return chooseForWildcard(boundAddress, topology);
  if (isLoopback(boundAddress)) return checkLoopbackBinding(boundAddress, topology);
  if (!isLinkLocal(boundAddress))
    return { address: boundAddress, reason: 'the server listens on it' };
  return {
    error: `the server listens on link-local address ${boundAddress}, which needs a zone ID; listen on ::, ${ADDRESS_HINT}`,
  };
}

function chooseForWildcard(
  boundAddress: string | undefined,
  topology: NetworkTopology,
): AddressChoice | Unreachable {
  const { routes, remoteMembers, localAddresses } = topology;
  const isSuitable = (address: string): boolean =>
    !isLoopback(address) && !isLinkLocal(address) && isFamilyAccepted(address, boundAddress);
  const route = routes.find(({ from }) => isSuitable(from));
  if (route !== undefined)
    return {
      address: route.from,
      reason: `it is the source address of the route to member ${route.member}`,
    };
  const members = remoteMembers.join(', ');
  if (remoteMembers.length === 0) return chooseLoopback(routes, boundAddress);
  const address = localAddresses.find(isSuitable);
  if (address === undefined) {
    const family = boundAddress === '0.0.0.0' ? 'IPv4 ' : '';
    const text = `this machine has no ${family}address with a route to ${members}`;
    return { error: `${text}; wait until it has one, ${ADDRESS_HINT}` };
  }
  const reason = `it is an address of this machine; no route was found to ${members}`;
  return { address, reason, isGuess: true };
}

function chooseLoopback(routes: readonly Route[], boundAddress: string | undefined): AddressChoice {
  const isIpv6 = routes[0]?.from.includes(':') === true && boundAddress !== '0.0.0.0';
  return {
    address: isIpv6 ? '::1' : '127.0.0.1',
    reason: 'the whole cluster runs on this machine',
  };
}

function checkLoopbackBinding(
  boundAddress: string,
  { remoteMembers: [remoteMember] }: NetworkTopology,
): AddressChoice | Unreachable {
  if (remoteMember === undefined) {
    const reason = 'the server listens only on it, and the whole cluster runs on this machine';
    return { address: boundAddress, reason };
  }
  const text = `the server listens only on ${boundAddress}, which other machines cannot reach, but member ${remoteMember}`;
  return { error: `${text} runs on another machine; listen on 0.0.0.0, ${ADDRESS_HINT}` };
}

/**
 * Returns true if the server accepts connections on this address family. One bound to 0.0.0.0 does
 * not accept IPv6; one bound to :: usually accepts both.
 */
function isFamilyAccepted(address: string, boundAddress: string | undefined): boolean {
  return boundAddress !== '0.0.0.0' || !address.includes(':');
}

interface DetectedAddressDeps {
  readonly addressDetector: AddressDetector;
  readonly time: Time;
  readonly log: ClientLogger;
  /** The connection state of the client. */
  readonly clientState: ObservableValue<ClientState>;
  /** The server's listen address, if known. */
  readonly boundAddress: string | undefined;
}

/** Interval for checking the local interfaces, which takes only microseconds. */
const INTERFACE_CHECK_INTERVAL_MS = 5_000;
/**
 * Minimum interval between periodic re-detections of an uncertain address. It is longer because
 * each one sends an RPC to the cluster.
 */
const REDETECT_INTERVAL_MS = 60_000;
const DETECT_TIMEOUT_MS = 2_000;

/**
 * Detects a registration's address and keeps it up to date. The address is detected again if the
 * host loses it (DHCP, VPN, restored image). A guessed or loopback address is also rechecked,
 * because the cluster may have gained members on other hosts. Checks run on every reconnect and
 * every few seconds.
 */
export class DetectedAddress {
  readonly #deps: DetectedAddressDeps;
  #choice: AddressChoice | undefined;
  #detectedAtMs = 0;
  /** The most recently logged error message, to avoid logging it repeatedly. */
  #lastWarning = '';

  constructor(deps: DetectedAddressDeps) {
    this.#deps = deps;
  }

  /** The address and the reason for it, or undefined until `detect` has succeeded. */
  get choice(): AddressChoice | undefined {
    return this.#choice;
  }

  /** Detects the address for the first time. Rejects if no member responds or no address fits. */
  async detect(options: CallOptions): Promise<void> {
    const { addressDetector, boundAddress, time } = this.#deps;
    this.#choice = await addressDetector.detect(boundAddress, options);
    this.#detectedAtMs = time.nowMs();
  }

  /**
   * Detects the address again if necessary. Keeps the previous address if detection fails or can
   * only guess.
   */
  async refresh(): Promise<void> {
    const { addressDetector, boundAddress, time } = this.#deps;
    if (!this.#isLost && !this.#isUncertain) return;
    this.#detectedAtMs = time.nowMs();
    try {
      const newChoice = await addressDetector.detect(boundAddress, {
        timeoutMs: DETECT_TIMEOUT_MS,
      });
      if (newChoice.isGuess !== true) this.#choice = newChoice;
    } catch (error) {
      this.#warnUnreachable(error);
    }
  }

  /** Calls `onCheckDue` whenever the address should be checked again. */
  monitor(onCheckDue: () => void): Disposable {
    const { time, clientState } = this.#deps;
    let cancel: Cancel;
    const tick = (): void => {
      cancel = time.after(INTERFACE_CHECK_INTERVAL_MS, tick);
      if (
        this.#isLost ||
        (this.#isUncertain && time.nowMs() - this.#detectedAtMs >= REDETECT_INTERVAL_MS)
      )
        onCheckDue();
    };
    cancel = time.after(INTERFACE_CHECK_INTERVAL_MS, tick);
    const listener = clientState.listen(() => {
      if (clientState.value === 'READY') onCheckDue();
    });
    return {
      [Symbol.dispose]: () => {
        cancel();
        listener[Symbol.dispose]();
      },
    };
  }

  get #isLost(): boolean {
    const choice = this.#choice;
    return choice !== undefined && !this.#deps.addressDetector.isLocalAddress(choice.address);
  }

  get #isUncertain(): boolean {
    const choice = this.#choice;
    return choice !== undefined && (choice.isGuess === true || isLoopback(choice.address));
  }

  /**
   * Logs a warning, once per message, if other hosts can no longer reach the server. Detection is
   * retried later.
   */
  #warnUnreachable(error: unknown): void {
    if (!isRollcallError(error, 'INVALID_ARGUMENT') || error.message === this.#lastWarning) return;
    this.#lastWarning = error.message;
    const address = this.#choice?.address;
    this.#deps.log.warn({ address, error }, 'clients on other machines cannot reach this server');
  }
}
