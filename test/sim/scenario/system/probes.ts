/** Probes without sockets. The ground truth decides their results. */
import type { Check } from '../../../../src/common/health/check-loop.js';
import { createProbe } from '../../../../src/common/health/probes/probe.js';
import { createResult, UNRESTRICTED } from '../../../../src/common/health/probes/probe-policy.js';
import type { ProbeTarget } from '../../../../src/common/model/health-check.js';
import type { Response } from '../truth/servers.js';

export function createRefusal(): Error {
  return Object.assign(new Error('connect ECONNREFUSED'), {
    code: 'ECONNREFUSED',
    syscall: 'connect',
  });
}

export function waitForAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
}

/** `respond` receives the target as ADDRESS:PORT. */
export function createSimProbe(
  target: ProbeTarget,
  respond: (endpoint: string) => Response,
): Check {
  const endpoint =
    target.kind === 'http' ? new URL(target.url).host : `${target.host}:${target.port}`;
  // The production probe classifies the error, which reaches it before it opens a socket.
  const refuse = createProbe(target, {
    ...UNRESTRICTED,
    resolve: () => Promise.reject(createRefusal()),
  });
  return async (signal) => {
    const response = respond(endpoint);
    if (response === 'timeout') return waitForAbort(signal);
    if (response === 'refused') return refuse(signal);
    return response === 'ok' ? createResult('passing', '200 OK') : createResult('critical', '500');
  };
}
