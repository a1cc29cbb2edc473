/** Runs the periodic health checks of a registration until the registration ends. */
import { CheckMonitor, type CheckMonitorOptions } from '../../common/health/local/check-monitor.js';
import { validatePeriodicChecks } from '../../common/health/local/check-options.js';
import { isWildcard } from '../../common/lib/net/address.js';
import type * as api from '../types.js';
import type { ServiceRegistration } from './registration.js';
import type { ResolvedTarget } from './resolve-target.js';

type StartChecks = (
  registration: ServiceRegistration,
  target: ResolvedTarget,
  options: Pick<api.RegisterOptions, 'advertise'> & { readonly log: api.ClientLogger },
) => void;

/** Validates the checks, and returns a function that starts them. */
export function preparePeriodicChecks(
  checks: readonly api.PeriodicCheck[],
  otherChecks: readonly api.CheckUpdate[],
  deps: Pick<CheckMonitorOptions, 'random' | 'timers'>,
): StartChecks {
  validatePeriodicChecks(checks, otherChecks);
  return (registration, { boundAddress, boundPort }, { advertise, log }) => {
    const monitor = new CheckMonitor({
      ...deps,
      checks,
      getEndpoint: () => {
        const { instance } = registration;
        if (advertise === undefined) return instance;
        // The advertised address may be unreachable from this machine.
        const isBound = boundAddress !== undefined && !isWildcard(boundAddress);
        return { ...instance, address: isBound ? boundAddress : 'localhost', port: boundPort };
      },
      log: (level, text) =>
        log[level]({ service: registration.service, id: registration.id }, text),
    });
    monitor.stopOn(registration.signal);
    monitor.reportTo(registration);
    void monitor.start();
  };
}
