/**
 * The parts of an instance's URL besides its address: TLS and the base path. Some clients take only
 * addresses from a list, and assume the same parts for all of them. Pure.
 */
import { type Instance, TLS_PROTOCOLS } from '../model/instance.js';
import type { VersionPolicy } from '../model/split.js';
import { route } from './routing.js';

export interface UrlParts {
  readonly isSecure: boolean;
  /** Empty, or with a leading slash and no trailing one. */
  readonly basePath: string;
}

/** The parts that a client assumes. One that is absent is read from each instance. */
export type UrlAssumption = Partial<UrlParts>;

type UrlFields = Pick<Instance, 'protocol' | 'basePath'>;

/** The parts of a URL with neither TLS nor a base path. */
export const PLAIN_URL: UrlParts = { isSecure: false, basePath: '' };

export function getUrlParts({ protocol, basePath }: UrlFields): UrlParts {
  const path = basePath.replace(/^\/+|\/+$/g, '');
  return { isSecure: TLS_PROTOCOLS.has(protocol), basePath: path === '' ? '' : `/${path}` };
}

export function matchesAssumption(instance: UrlFields, assumption: UrlAssumption): boolean {
  return describeMismatch(instance, assumption) === '';
}

/** Describes how an instance differs from an assumption, as in "uses TLS". Empty if it does not. */
export function describeMismatch(instance: UrlFields, assumption: UrlAssumption): string {
  const { isSecure, basePath } = getUrlParts(instance);
  const differences: string[] = [];
  if (assumption.isSecure === !isSecure)
    differences.push(isSecure ? 'uses TLS' : 'does not use TLS');
  if ((assumption.basePath ?? basePath) !== basePath)
    differences.push(basePath === '' ? 'has no base path' : `has the base path ${basePath}`);
  return differences.join(' and ');
}

/**
 * Returns the assumption of a client that has not declared one. It is `plain` if an endpoint matches
 * that. Otherwise the client can work only if it was configured for the endpoints, so the oldest
 * decides. The new version of a split has no say, or a canary could take all traffic.
 */
export function inferAssumption(
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
  plain: UrlAssumption = PLAIN_URL,
): UrlAssumption {
  const { endpoints, sides } = route(instances, versions);
  const established = sides?.old ?? endpoints;
  if (established.length === 0 || established.some((it) => matchesAssumption(it, plain)))
    return plain;
  const { isSecure, basePath } = getUrlParts(established[0]!);
  return { ...('isSecure' in plain && { isSecure }), ...('basePath' in plain && { basePath }) };
}

/** Formats the URL at which a proxy calls a service, such as "https://web/shop". */
export function formatServiceUrl(service: string, { isSecure, basePath }: UrlParts): string {
  return `${isSecure ? 'https' : 'http'}://${service}${basePath}`;
}
