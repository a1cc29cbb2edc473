/** Resolves the settings of a service that the proxy applies. An invalid one is ignored. Pure. */
import { resolveBalancingConfig } from '../../client/discovery/balancing-config.js';
import type { ServiceSettingsView } from '../../client/types.js';
import {
  OFF,
  ON,
  PROXY_FIELDS,
  parseNumberInRange,
  parseOrigins,
  RESPONSE_TIMEOUT_RANGE,
} from '../../codec/balancing-fields.js';

export interface ServiceConfig {
  /** The maximum number of attempts of one call. */
  readonly maxAttempts: number;
  /** Whether instances get their own address as Host. If undefined, that depends on the instance. */
  readonly rewritesHost: boolean | undefined;
  readonly responseTimeoutMs: number;
  readonly allowedOrigins: readonly string[];
  readonly hasStickyCookie: boolean;
}

export function resolveServiceConfig(settings: ServiceSettingsView): ServiceConfig {
  const get = (name: keyof typeof PROXY_FIELDS): string =>
    settings.fields[PROXY_FIELDS[name]] ?? '';
  const rewriteHost = get('rewriteHost');
  return {
    maxAttempts: resolveBalancingConfig({}, settings, '').retry?.maxAttempts ?? 1,
    rewritesHost: rewriteHost === ON || rewriteHost === OFF ? rewriteHost === ON : undefined,
    responseTimeoutMs:
      parseNumberInRange(get('responseTimeoutMs'), RESPONSE_TIMEOUT_RANGE) ??
      RESPONSE_TIMEOUT_RANGE[0],
    allowedOrigins: parseOrigins(get('allowedOrigins')) ?? [],
    hasStickyCookie: get('stickyCookie') === ON,
  };
}
