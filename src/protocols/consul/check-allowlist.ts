/** Where members may go to look after services: an operator names it, since whoever registers chooses the place. */
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../lib/net/address.js';
import type { Probe } from './metadata.js';

/** Clouds tell machines their secrets there: a range that has them among others does not mean them. */
const OF_CLOUDS = [
  '169.254.169.254',
  '169.254.170.2',
  '100.100.100.200',
  '168.63.129.16',
  '192.0.0.192',
  'fd00:ec2::254',
  'fd20:ce::254',
].map((text) => parseIpRange(text)!);

export class Reach {
  readonly #ranges: readonly IpRange[];

  /** As in 10.0.0.0/8,::1; undefined: nowhere. */
  constructor(text: string | undefined) {
    this.#ranges = (text ?? '').split(',').flatMap((range) => parseIpRange(range.trim()) ?? []);
  }

  get isNowhere(): boolean {
    return this.#ranges.length === 0;
  }

  has(text: string): boolean {
    const address = parseIp(text);
    if (address === undefined) return false;
    const isOfClouds = OF_CLOUDS.some((one) => isInRange(address, one));
    const bits = address.length * 8;
    return this.#ranges.some(
      (range) => isInRange(address, range) && (!isOfClouds || range.bits === bits),
    );
  }
}

type Place = Pick<Probe, 'http' | 'tcp'>;

/** Undefined: it is none. */
export function urlOf({ http, tcp }: Place): URL | undefined {
  const text = http ?? `tcp://${tcp}`;
  return URL.canParse(text) ? new URL(text) : undefined;
}

/** Without the brackets of an IPv6 address. */
export function hostIn({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/** Names are judged by their address whenever somebody goes there. */
export function placeProblem(place: Place, reach: Reach): string | undefined {
  const said = place.http ?? place.tcp;
  const url = urlOf(place);
  if (url === undefined) return `"${said}" is no place to check`;
  if (place.http !== undefined && !/^https?:$/.test(url.protocol))
    return `HTTP must begin with http:// or https://, not "${said}"`;
  if (place.tcp !== undefined && url.port === '') return `TCP must be HOST:PORT, not "${said}"`;
  const host = hostIn(url);
  if (parseIp(host) === undefined || reach.has(host)) return undefined;
  return `members may not go to ${host} for a check: name its network in their option --consul-checks`;
}
