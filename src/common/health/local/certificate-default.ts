/** Decides whether a check of `rollcall register` or of a YAML file verifies its server by default. */
import { networkInterfaces } from 'node:os';
import { isLoopback } from '../../lib/net/address.js';
import type { PeriodicCheck } from '../../model/periodic-check.js';
import { getHostname, type InstanceEndpoint, OWN_HOST, parseProbeUrl } from '../probe-target.js';

/**
 * The names of query parameters that carry credentials. Other queries are common in the checks of
 * servers with private certificates, such as Vault's `standbyok`.
 */
const SECRET_PARAMETER = /token|key|secret|passw|pwd|auth|cred|jwt|sig|^(code|pass)$/i;

/**
 * A server is usually checked at an address that its certificate does not name, so a check verifies
 * it only if it sends something that can be a secret to another host. `Host` is not a secret.
 */
export function needsVerification(
  { probe, headers = {} }: Pick<PeriodicCheck, 'headers'> & { readonly probe: string },
  instance: InstanceEndpoint,
): boolean {
  const target = parseProbeUrl(probe, instance);
  if (target?.kind !== 'http' || !URL.canParse(target.url)) return false;
  const url = new URL(target.url);
  const hasHeaders = Object.keys(headers).some((name) => name.toLowerCase() !== 'host');
  const hasCredentials =
    url.username !== '' ||
    url.password !== '' ||
    url.searchParams.keys().some((name) => SECRET_PARAMETER.test(name));
  return (
    url.protocol === 'https:' && (hasHeaders || hasCredentials) && !isOwnHost(getHostname(url))
  );
}

/** A name other than localhost is not resolved, because its address can change. */
function isOwnHost(host: string): boolean {
  if (host === OWN_HOST || isLoopback(host)) return true;
  try {
    return Object.values(networkInterfaces()).some((all) => all?.some((it) => it.address === host));
  } catch {
    // Some sandboxes forbid the listing.
    return false;
  }
}
