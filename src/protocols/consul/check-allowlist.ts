/**
 * Allowlist of the addresses that members may probe for health checks. The operator configures it
 * to prevent SSRF, because the registering client chooses the check target.
 */
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../lib/net/address.js';
import type { Probe } from './metadata.js';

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
    const isCloudMetadata = CLOUD_METADATA_ADDRESSES.some((metadataRange) =>
      isInRange(address, metadataRange),
    );
    const bits = address.length * 8;
    return this.#ranges.some(
      (range) => isInRange(address, range) && (!isCloudMetadata || range.bits === bits),
    );
  }
}

type CheckTarget = Pick<Probe, 'http' | 'tcp'>;

/** Returns the check target as a URL, or undefined if it cannot be parsed. */
export function parseTargetUrl({ http, tcp }: CheckTarget): URL | undefined {
  const text = http ?? `tcp://${tcp}`;
  return URL.canParse(text) ? new URL(text) : undefined;
}

/** Returns the URL's host name, without the brackets around an IPv6 address. */
export function getHostname({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/**
 * Returns an error message if the check target is malformed or not allowed. Host names pass here;
 * their resolved address is checked against the allowlist on every probe.
 */
export function validateCheckTarget(
  target: CheckTarget,
  allowlist: CheckAllowlist,
): string | undefined {
  const targetText = target.http ?? target.tcp;
  const url = parseTargetUrl(target);
  if (url === undefined) return `"${targetText}" is not a valid check target`;
  if (target.http !== undefined && !/^https?:$/.test(url.protocol))
    return `HTTP must begin with http:// or https://, not "${targetText}"`;
  if (target.tcp !== undefined && url.port === '')
    return `TCP must be HOST:PORT, not "${targetText}"`;
  const host = getHostname(url);
  if (parseIp(host) === undefined || allowlist.has(host)) return undefined;
  return `health checks to ${host} are not allowed: add its network to the members' --consul-checks option`;
}
