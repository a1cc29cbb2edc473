/** Resolves the settings of a service that the proxy applies. An invalid one is ignored. Pure. */
import { resolveBalancingConfig } from '../../client/discovery/balancing-config.js';
import type { ServiceSettingsView } from '../../client/types.js';
import {
  ON,
  PROXY_FIELDS,
  parseNumberInRange,
  parseOrigins,
  RESPONSE_TIMEOUT_RANGE,
} from '../../common/codec/balancing-fields.js';

export interface ServiceConfig {
  /** The maximum number of attempts of one call. */
  readonly maxAttempts: number;
  /** The setting as given, for `needsOwnHost`. */
  readonly rewriteHost: string;
  readonly responseTimeoutMs: number;
  readonly allowedOrigins: readonly string[];
  readonly hasStickyCookie: boolean;
}

export function resolveServiceConfig(settings: ServiceSettingsView): ServiceConfig {
  const get = (name: keyof typeof PROXY_FIELDS): string =>
    settings.fields[PROXY_FIELDS[name]] ?? '';
  return {
    maxAttempts: resolveBalancingConfig({}, settings, '').retry?.maxAttempts ?? 1,
    rewriteHost: get('rewriteHost'),
    responseTimeoutMs:
      parseNumberInRange(get('responseTimeoutMs'), RESPONSE_TIMEOUT_RANGE) ??
      RESPONSE_TIMEOUT_RANGE[0],
    allowedOrigins: parseOrigins(get('allowedOrigins')) ?? [],
    hasStickyCookie: get('stickyCookie') === ON,
  };
}
