/**
 * Allowlist of the addresses that members may probe for health checks. The operator configures it
 * to prevent SSRF, because the registering client chooses the check target.
 */
import { type IpRange, isInRange, parseIp, parseIpRange } from '../lib/net/address.js';

/**
 * Cloud metadata endpoints, which serve credentials. They are allowed only when listed
 * individually, not as part of a wider range.
 */
const CLOUD_METADATA_ADDRESSES = [
  '169.254.169.254',
  '169.254.170.2',
  '100.100.100.200',
  '168.63.129.16',
  '192.0.0.192',
  'fd00:ec2::254',
  'fd20:ce::254',
].map((text) => parseIpRange(text)!);

export function isCloudMetadata(text: string): boolean {
  const address = parseIp(text);
  return CLOUD_METADATA_ADDRESSES.some((range) => address && isInRange(address, range));
}

export class CheckAllowlist {
  readonly #ranges: readonly IpRange[];

  /** @param text Comma-separated IP ranges, such as 10.0.0.0/8,::1. Undefined allows no address. */
  constructor(text: string | undefined) {
    this.#ranges = (text ?? '').split(',').flatMap((range) => parseIpRange(range.trim()) ?? []);
  }

  get isEmpty(): boolean {
    return this.#ranges.length === 0;
  }

  has(text: string): boolean {
    const address = parseIp(text);
    if (address === undefined) return false;
    const isMetadata = isCloudMetadata(text);
    const bits = address.length * 8;
    return this.#ranges.some(
      (range) => isInRange(address, range) && (!isMetadata || range.bits === bits),
    );
  }
}

/** Returns the error message for an address that is not in the allowlist. */
export function describeForbiddenAddress(address: string): string {
  return `health checks to ${address} are not allowed: add its network to the members' --consul-checks option`;
}
