/**
 * Detects the address to register for a server, based on how this host reaches the cluster. It
 * considers all members, because a member on the same host says nothing about where clients are.
 */

import type { Cancel, Time } from '../../../lib/environment.js';
import { hostOf, isLinkLocal, isLoopback, isWildcard } from '../../../lib/net/address.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import type { StateCell } from '../../core/observable.js';
import type { CallOptions, ClientLogger, ClientState } from '../../types.js';
import type { Machine } from './interfaces.js';

export interface Cluster {
  /** Address of the responding member, as HOST:PORT. */
  readonly endpoint: string;
  /** Advertised client addresses of all members, as HOST:PORT. */
  readonly members: readonly string[];
}

export type AskCluster = (options: CallOptions) => Promise<Cluster>;

export class Whereabouts {
  readonly #ask: AskCluster;
  readonly #machine: Machine;

  constructor(ask: AskCluster, machine: Machine) {
    this.#ask = ask;
    this.#machine = machine;
  }

  /**
   * Chooses the address for a server that listens on `boundAddress`. Throws INVALID_ARGUMENT if
   * other hosts could not reach it.
   */
  async find(bound: string | undefined, options: CallOptions): Promise<Chosen> {
    const choice = choose(bound, await this.#look(options));
    if ('problem' in choice) throw new RollcallError('INVALID_ARGUMENT', choice.problem);
    return choice;
  }

  /** Returns the address of a member on another host, if there is one. */
  async memberElsewhere(options: CallOptions): Promise<string | undefined> {
    return (await this.#look(options)).elsewhere[0];
  }

  /** Returns true if the address still belongs to this host. */
  isOurs(address: string): boolean {
    return isLoopback(address) || this.#machine.addresses().includes(address);
  }

  async #look(options: CallOptions): Promise<Surroundings> {
    const { endpoint, members } = await this.#ask(options);
    const own = this.#machine.addresses();
    const first = await this.#wayTo(endpoint);
    // If the responding member is remote, its route is enough. Skip the others, whose DNS lookups
    // may be slow or fail.
    const asked = first.isElsewhere ? [] : members;
    const others = asked.filter((member) => member !== '' && member !== endpoint);
    const found = [first, ...(await Promise.all(others.map((member) => this.#wayTo(member))))];
    const routes = found.flatMap(({ member, ways }) => ways.map(({ from }) => ({ member, from })));
    const elsewhere = found.filter(({ isElsewhere }) => isElsewhere).map(({ member }) => member);
    return { routes, elsewhere, own };
  }

  async #wayTo(member: string) {
    const ways = await this.#machine.waysTo(member);
    const isElsewhere = !isLoopback(hostOf(member)) && !ways.some(({ isHere }) => isHere);
    return { member, ways, isElsewhere };
  }
}

/** A network route from this host to a member. */
interface Route {
  /** Address of the member, as HOST:PORT. */
  readonly member: string;
  /** The local source address of the route. */
  readonly from: string;
}

export interface Surroundings {
  /** Routes to the members, starting with those to the responding member. */
  readonly routes: readonly Route[];
  /** Addresses (HOST:PORT) of the members that are not known to run on this host. */
  readonly elsewhere: readonly string[];
  /** Addresses of this host's network interfaces, excluding loopback. */
  readonly own: readonly string[];
}

export interface Chosen {
  readonly address: string;
  /** Why the address was chosen, phrased to follow "because". */
  readonly why: string;
  /** True if no route to a member confirms this address. */
  readonly isGuess?: boolean;
}

/** The result if other hosts could not reach the server. */
type Unreachable = { readonly problem: string };

const REMEDY = 'or set the address option to an address that clients can reach';

/**
 * Chooses which of this host's addresses to advertise, assuming that clients reach the server over
 * the same network as the cluster. `boundAddress` is the server's listen address, or undefined if
 * unknown.
 */
export function choose(bound: string | undefined, around: Surroundings): Chosen | Unreachable {
  if (bound === undefined || isWildcard(bound)) return chooseAny(bound, around);
  if (isLoopback(bound)) return onLoopback(bound, around);
  if (!isLinkLocal(bound)) return { address: bound, why: 'the server listens on it' };
  return { problem: `the server listens on link-local address ${bound}, which needs a zone ID; listen on ::, ${REMEDY}` };
}

function chooseAny(bound: string | undefined, around: Surroundings): Chosen | Unreachable {
  const { routes, elsewhere, own } = around;
  const isFit = (address: string): boolean =>
    !isLoopback(address) && !isLinkLocal(address) && isServed(address, bound);
  const route = routes.find(({ from }) => isFit(from));
  if (route !== undefined)
    return { address: route.from, why: `it is the source address of the route to member ${route.member}` };
  const members = elsewhere.join(', ');
  if (elsewhere.length === 0) return ofThisMachine(routes, bound);
  const address = own.find(isFit);
  if (address === undefined) {
    const family = bound === '0.0.0.0' ? 'IPv4 ' : '';
    const text = `this machine has no ${family}address with a route to ${members}`;
    return { problem: `${text}; wait until it has one, ${REMEDY}` };
  }
  const why = `it is an address of this machine; no route was found to ${members}`;
  return { address, why, isGuess: true };
}

function ofThisMachine(routes: readonly Route[], bound: string | undefined): Chosen {
  const isIpv6 = routes[0]?.from.includes(':') === true && bound !== '0.0.0.0';
  return { address: isIpv6 ? '::1' : '127.0.0.1', why: 'the whole cluster runs on this machine' };
}

function onLoopback(bound: string, { elsewhere: [away] }: Surroundings): Chosen | Unreachable {
  if (away === undefined) {
    const why = 'the server listens only on it, and the whole cluster runs on this machine';
    return { address: bound, why };
  }
  const text = `the server listens only on ${bound}, which other machines cannot reach, but member ${away}`;
  return { problem: `${text} runs on another machine; listen on 0.0.0.0, ${REMEDY}` };
}

/**
 * Returns true if the server accepts connections on this address family. One bound to 0.0.0.0 does
 * not accept IPv6; one bound to :: usually accepts both.
 */
function isServed(address: string, bound: string | undefined): boolean {
  return bound !== '0.0.0.0' || !address.includes(':');
}

interface AddressTerms {
  readonly whereabouts: Whereabouts;
  readonly time: Time;
  readonly log: ClientLogger;
  /** The connection state of the client. */
  readonly links: StateCell<ClientState>;
  /** The server's listen address, if known. */
  readonly bound: string | undefined;
}

/** Interval for checking the local interfaces, which takes only microseconds. */
const LOOK_MS = 5_000;
/**
 * Minimum interval between periodic re-detections of an uncertain address. It is longer because
 * each one sends an RPC to the cluster.
 */
const ASK_MS = 60_000;
const ANSWER_MS_MAX = 2_000;

/**
 * The auto-detected address of one registration. It is kept while the host has it. It is detected
 * again if the host loses it (DHCP, VPN, restored image), or if it is a guess or a loopback address
 * and the cluster may have grown beyond this host. This is checked on every reconnect and every few
 * seconds.
 */
export class ChosenAddress {
  readonly #terms: AddressTerms;
  #chosen: Chosen;
  #askedAtMs: number;
  /** The most recently logged error message, to avoid logging it repeatedly. */
  #trouble = '';

  constructor(terms: AddressTerms, chosen: Chosen) {
    this.#terms = terms;
    this.#chosen = chosen;
    this.#askedAtMs = terms.time.nowMs();
  }

  get why(): string {
    return this.#chosen.why;
  }

  /**
   * Returns the address, detecting it again if necessary. Keeps the previous address if detection
   * fails or can only guess.
   */
  async look(): Promise<string> {
    const { whereabouts, bound, time } = this.#terms;
    if (!this.#isLost && !this.#isUncertain) return this.#chosen.address;
    this.#askedAtMs = time.nowMs();
    try {
      const found = await whereabouts.find(bound, { timeoutMs: ANSWER_MS_MAX });
      if (found.isGuess !== true) this.#chosen = found;
    } catch (error) {
      this.#say(error);
    }
    return this.#chosen.address;
  }

  /** Calls `onCheckDue` whenever the address should be checked again. */
  follow(due: () => void): Disposable {
    const { time, links } = this.#terms;
    let cancel: Cancel;
    const tick = (): void => {
      cancel = time.after(LOOK_MS, tick);
      if (this.#isLost || (this.#isUncertain && time.nowMs() - this.#askedAtMs >= ASK_MS)) due();
    };
    cancel = time.after(LOOK_MS, tick);
    const listener = links.listen(() => {
      if (links.value === 'READY') due();
    });
    return {
      [Symbol.dispose]: () => {
        cancel();
        listener[Symbol.dispose]();
      },
    };
  }

  get #isLost(): boolean {
    return !this.#terms.whereabouts.isOurs(this.#chosen.address);
  }

  get #isUncertain(): boolean {
    return this.#chosen.isGuess === true || isLoopback(this.#chosen.address);
  }

  /**
   * Logs a warning, once per message, if other hosts can no longer reach the server. Detection is
   * retried later.
   */
  #say(error: unknown): void {
    if (!isRollcallError(error, 'INVALID_ARGUMENT') || error.message === this.#trouble) return;
    this.#trouble = error.message;
    const { address } = this.#chosen;
    this.#terms.log.warn({ address, error }, 'clients on other machines cannot reach this server');
  }
}
