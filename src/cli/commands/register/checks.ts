/** Builds the health checks of `rollcall register` from its flags. */
import { needsVerification } from '../../../common/health/local/certificate-default.js';
import { validatePeriodicChecks } from '../../../common/health/local/check-options.js';
import { PLACEHOLDER_ENDPOINT, parseProbeUrl } from '../../../common/health/probe-target.js';
import type { PeriodicCheck } from '../../../common/model/periodic-check.js';
import { UsageError } from '../../errors.js';

export interface CheckFlags {
  readonly address?: string;
  readonly protocol?: string;
  readonly check?: readonly string[];
  readonly checkMethod?: string;
  readonly checkHeader?: Readonly<Record<string, string>>;
  readonly checkTlsSkipVerify?: true;
  readonly checkInterval: number;
  readonly checkTimeout: number;
  readonly checkRise: number;
  readonly checkFall: number;
}

/** Returns one check for each `--check`. Throws a UsageError if the flags are invalid. */
export function toPeriodicChecks(flags: CheckFlags): PeriodicCheck[] {
  const { check: urls = [], checkMethod: method, checkHeader: headers } = flags;
  const kinds = urls.map((url) => parseProbeUrl(url, PLACEHOLDER_ENDPOINT)?.kind);
  if ((method ?? headers) !== undefined && !kinds.includes('http')) {
    const flag = method === undefined ? '--check-header' : '--check-method';
    throw new UsageError(`${flag} needs an HTTP check`, 'add --check /health');
  }
  // Without --address, a path refers to a server on this machine.
  const { address = PLACEHOLDER_ENDPOINT.address, protocol = PLACEHOLDER_ENDPOINT.protocol } =
    flags;
  const instance = { ...PLACEHOLDER_ENDPOINT, address, protocol };
  const checks = urls.map((probe, i) => ({
    id: toCheckId(urls, i),
    probe,
    intervalMs: flags.checkInterval,
    timeoutMs: flags.checkTimeout,
    successesBeforePassing: flags.checkRise,
    failuresBeforeCritical: flags.checkFall,
    ...(kinds[i] === 'http' && { method, headers }),
    ...(kinds[i] !== 'tcp' && {
      tlsSkipVerify: flags.checkTlsSkipVerify ?? !needsVerification({ probe, headers }, instance),
    }),
  }));
  try {
    validatePeriodicChecks(checks);
  } catch (error) {
    throw new UsageError((error as Error).message, 'see `rollcall register --help`');
  }
  return checks;
}

/**
 * Names a check after its URL. Every reader of the service sees the id, so it omits the user, the
 * password and the query. Checks that would have the same id are numbered.
 */
function toCheckId(urls: readonly string[], index: number): string {
  const ids = urls.map((url) => url.replace(/[?#].*/s, '').replace(/\/\/[^/]*@/, '//'));
  const id = ids[index]!;
  const earlier = ids.slice(0, index).filter((other) => other === id).length;
  return earlier === 0 ? id : `${id}#${earlier + 1}`;
}
