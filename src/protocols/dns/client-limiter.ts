/**
 * Source address allowlist and per-client rate limiter for DNS queries, with fixed one-second
 * windows.
 */

import { type IpRange, isInRange, parseIp, parseIpRange } from '../../common/lib/net/address.js';
import type { Instance } from '../../common/model/instance.js';
import type { Principal } from '../api/member-fanout.js';
import type { CachedService } from './backend.js';
import { DNS_QUERIES_PER_SECOND_MAX, DNS_REFUSALS_PER_SECOND_MAX } from './limits.js';
import type { Reply } from './wire/record-encoder.js';

/**
 * Loopback, link-local and private ranges, which are not routable from the internet. They include
 * the shared address space of RFC 6598, which pod networks use.
 */
export const PRIVATE_RANGES = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '169.254.0.0/16',
  '::1',
  'fc00::/7',
  'fe80::/10',
].join(',');

/** Parses comma-separated IP addresses and ranges. Returns undefined if any of them is invalid. */
export function parseIpRanges(text: string): readonly IpRange[] | undefined {
  const ranges = text.split(',').map((part) => parseIpRange(part.trim()));
  return ranges.every((range) => range !== undefined) ? ranges : undefined;
}

/**
 * The result of rate limiting a DNS query: the admitted client, `refused` (respond with REFUSED),
 * or `silent` (drop the query, because even a REFUSED response costs as much as an answer).
 */
export type Admission = DnsClient | 'refused' | 'silent';

export interface DnsClient {
  readonly isAllowed: boolean;
  readonly principal: Principal;
  queryCount: number;
  /** The replies sent to this client in the current window, keyed by question. */
  readonly cachedReplies: Map<string, CachedReply>;
}

export interface CachedReply {
  readonly service: CachedService;
  readonly instances: readonly Instance[];
  readonly reply: Reply;
}

const SECOND_MS = 1_000;

export class DnsClientLimiter {
  readonly #ranges: readonly IpRange[];
  /**
   * The DNS clients seen in the current one-second rate limit window, by address. The map is
   * cleared for each window, which bounds its size.
   */
  readonly #clients = new Map<string, DnsClient>();
  #windowEndsAtMs = 0;
  #refusedCount = 0;

  constructor(ranges: readonly IpRange[]) {
    this.#ranges = ranges;
  }

  isAllowed(address: string): boolean {
    // Strip the zone ID of a link-local address, which only names a local interface.
    const parsedIp = parseIp(address.split('%', 1)[0]!);
    return parsedIp !== undefined && this.#ranges.some((range) => isInRange(parsedIp, range));
  }

  admit(address: string, nowMs: number): Admission {
    if (nowMs >= this.#windowEndsAtMs) this.#startWindow(nowMs);
    let client = this.#clients.get(address);
    if (client === undefined) {
      const principal = { identities: [`ip:${address}`] };
      client = {
        isAllowed: this.isAllowed(address),
        principal,
        queryCount: 0,
        cachedReplies: new Map(),
      };
      this.#clients.set(address, client);
    }
    client.queryCount += 1;
    if (client.isAllowed) return client.queryCount > DNS_QUERIES_PER_SECOND_MAX ? 'silent' : client;
    this.#refusedCount += 1;
    return this.#refusedCount > DNS_REFUSALS_PER_SECOND_MAX ? 'silent' : 'refused';
  }

  #startWindow(nowMs: number): void {
    this.#windowEndsAtMs = nowMs + SECOND_MS;
    this.#clients.clear();
    this.#refusedCount = 0;
  }
}
