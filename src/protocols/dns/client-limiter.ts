/**
 * Source address allowlist and per-client rate limiter for DNS queries, with fixed one-second
 * windows.
 */
import type { Party } from '../../api/member-fanout.js';
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../lib/net/address.js';
import type { Instance } from '../../model/instance.js';
import { DNS_QUESTIONS_PER_SECOND_MAX, DNS_REFUSALS_PER_SECOND_MAX } from '../../model/limits.js';
import type { KeptService } from './service-cache.js';
import type { Reply } from './wire/reply.js';

/** Loopback, link-local and private ranges, which are not routable from the internet. */
export const NEAR = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '169.254.0.0/16',
  '::1',
  'fc00::/7',
  'fe80::/10',
].join(',');

/** Parses comma-separated IP addresses and ranges. Returns undefined if any of them is invalid. */
export function rangesIn(text: string): readonly IpRange[] | undefined {
  const ranges = text.split(',').map((part) => parseIpRange(part.trim()));
  return ranges.every((range) => range !== undefined) ? ranges : undefined;
}

/**
 * The client to respond to, or the reason for rejecting its query. `silent` drops the query,
 * because sending REFUSED would cost as much as a response.
 */
export type Reception = Asker | 'refused' | 'silent';

export interface Asker {
  readonly isWelcome: boolean;
  readonly party: Party;
  questions: number;
  /** The replies sent to this client in the current window, keyed by question. */
  readonly told: Map<string, Told>;
}

export interface Told {
  readonly service: KeptService;
  readonly instances: readonly Instance[];
  readonly reply: Reply;
}

const SECOND_MS = 1_000;

export class Askers {
  readonly #ranges: readonly IpRange[];
  /**
   * The clients seen in the current window. Its size is bounded by the number of packets received.
   */
  readonly #askers = new Map<string, Asker>();
  #endsAtMs = 0;
  #refusals = 0;

  constructor(ranges: readonly IpRange[]) {
    this.#ranges = ranges;
  }

  isWelcome(address: string): boolean {
    // Strip the zone ID of a link-local address, which only names a local interface.
    const parsed = parseIp(address.split('%', 1)[0]!);
    return parsed !== undefined && this.#ranges.some((range) => isInRange(parsed, range));
  }

  receive(address: string, nowMs: number): Reception {
    if (nowMs >= this.#endsAtMs) this.#begin(nowMs);
    let asker = this.#askers.get(address);
    if (asker === undefined) {
      const party = { identities: [`ip:${address}`] };
      asker = { isWelcome: this.isWelcome(address), party, questions: 0, told: new Map() };
      this.#askers.set(address, asker);
    }
    asker.questions += 1;
    if (asker.isWelcome) return asker.questions > DNS_QUESTIONS_PER_SECOND_MAX ? 'silent' : asker;
    this.#refusals += 1;
    return this.#refusals > DNS_REFUSALS_PER_SECOND_MAX ? 'silent' : 'refused';
  }

  #begin(nowMs: number): void {
    this.#endsAtMs = nowMs + SECOND_MS;
    this.#askers.clear();
    this.#refusals = 0;
  }
}
