/**
 * Where this process is, as seen by its cluster: the one place that finds the address of a registration, for
 * whoever registers. Asks the cluster who its members are, because one on this machine says nothing of where
 * callers are.
 */

import type { Cancel, Time } from '../../../lib/environment.js';
import { hostOf, isLinkLocal, isLoopback, isWildcard } from '../../../lib/net/address.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import type { StateCell } from '../../core/observable.js';
import type { CallOptions, ClientLogger, ClientState } from '../../types.js';
import type { Machine } from './interfaces.js';

export interface Cluster {
  /** HOST:PORT of who answered. */
  readonly endpoint: string;
  /** HOST:PORT of all members, as they tell clients. */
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

  /** For a server that listens on `bound`. INVALID_ARGUMENT when others could not reach it. */
  async find(bound: string | undefined, options: CallOptions): Promise<Chosen> {
    const choice = choose(bound, await this.#look(options));
    if ('problem' in choice) throw new RollcallError('INVALID_ARGUMENT', choice.problem);
    return choice;
  }

  /** A member on another machine, if there is one. */
  async memberElsewhere(options: CallOptions): Promise<string | undefined> {
    return (await this.#look(options)).elsewhere[0];
  }

  /** Whether an address that was chosen is still one of this machine. */
  isOurs(address: string): boolean {
    return isLoopback(address) || this.#machine.addresses().includes(address);
  }

  async #look(options: CallOptions): Promise<Surroundings> {
    const { endpoint, members } = await this.#ask(options);
    const own = this.#machine.addresses();
    const first = await this.#wayTo(endpoint);
    // Who answers from elsewhere says enough: names of others may take long to be looked up in vain.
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

/** The way from this machine to a member. */
interface Route {
  /** HOST:PORT. */
  readonly member: string;
  /** The address of this machine at its beginning. */
  readonly from: string;
}

export interface Surroundings {
  /** The member that answers first. */
  readonly routes: readonly Route[];
  /** HOST:PORT of the members that are not known to run on this machine. */
  readonly elsewhere: readonly string[];
  /** Of this machine's interfaces, loopback excluded. */
  readonly own: readonly string[];
}

export interface Chosen {
  readonly address: string;
  /** Goes on "because …". */
  readonly why: string;
  /** No member was found that says so. */
  readonly isGuess?: boolean;
}

/** Nobody elsewhere would reach the server. */
type Unreachable = { readonly problem: string };

const REMEDY = 'or set option address to the one by which others reach it';

/**
 * Which address of this machine others are told: pure. Who shares a cluster with a server is taken to reach it as the cluster does.
 * `bound`: what the server listens on; undefined: nobody knows.
 */
export function choose(bound: string | undefined, around: Surroundings): Chosen | Unreachable {
  if (bound === undefined || isWildcard(bound)) return chooseAny(bound, around);
  if (isLoopback(bound)) return onLoopback(bound, around);
  if (!isLinkLocal(bound)) return { address: bound, why: 'the server listens on it' };
  return { problem: `the server listens on ${bound}, which needs a zone: listen on ::, ${REMEDY}` };
}

function chooseAny(bound: string | undefined, around: Surroundings): Chosen | Unreachable {
  const { routes, elsewhere, own } = around;
  const isFit = (address: string): boolean =>
    !isLoopback(address) && !isLinkLocal(address) && isServed(address, bound);
  const route = routes.find(({ from }) => isFit(from));
  if (route !== undefined)
    return { address: route.from, why: `this machine reaches member ${route.member} from it` };
  const members = elsewhere.join(', ');
  if (elsewhere.length === 0) return ofThisMachine(routes, bound);
  const address = own.find(isFit);
  if (address === undefined) {
    const family = bound === '0.0.0.0' ? 'IPv4 ' : '';
    const text = `this machine has no ${family}address from which it reaches ${members}`;
    return { problem: `${text}: wait for one, ${REMEDY}` };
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
  const text = `the server listens only on ${bound}, which other machines cannot reach, and member ${away}`;
  return { problem: `${text} runs on another machine: listen on 0.0.0.0, ${REMEDY}` };
}

/** A server on 0.0.0.0 takes no IPv6; one on :: usually takes both. */
function isServed(address: string, bound: string | undefined): boolean {
  return bound !== '0.0.0.0' || !address.includes(':');
}

interface AddressTerms {
  readonly whereabouts: Whereabouts;
  readonly time: Time;
  readonly log: ClientLogger;
  /** Of the client's connections. */
  readonly links: StateCell<ClientState>;
  /** What the server listens on, if that is known. */
  readonly bound: string | undefined;
}

/** Looking at this machine's interfaces takes microseconds. */
const LOOK_MS = 5_000;
/** Asking the cluster is for its members to answer. */
const ASK_MS = 60_000;
const ANSWER_MS_MAX = 2_000;

/**
 * The address of one registration that the SDK chose itself. It stays while this machine has it. When the machine
 * has it no longer (DHCP, a VPN, a restored image), or when it is of this machine alone and the cluster may have
 * grown beyond, it is looked for again: whenever the client has connected anew, and by itself every few seconds.
 */
export class ChosenAddress {
  readonly #terms: AddressTerms;
  #chosen: Chosen;
  #askedAtMs: number;
  /** Said in the log, once. */
  #trouble = '';

  constructor(terms: AddressTerms, chosen: Chosen) {
    this.#terms = terms;
    this.#chosen = chosen;
    this.#askedAtMs = terms.time.nowMs();
  }

  get why(): string {
    return this.#chosen.why;
  }

  /** The address that holds now; the former one when nobody can tell. */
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

  /** `due` is called whenever it is time to look. */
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

  /** The server cannot be reached by others any more; whether it can again is asked again. */
  #say(error: unknown): void {
    if (!isRollcallError(error, 'INVALID_ARGUMENT') || error.message === this.#trouble) return;
    this.#trouble = error.message;
    const { address } = this.#chosen;
    this.#terms.log.warn({ address, error }, 'callers on other machines cannot reach this server');
  }
}
