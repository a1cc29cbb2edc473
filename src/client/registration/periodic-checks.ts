/** Runs the periodic health checks of a registration until the registration ends. */
import { CheckMonitor, type CheckMonitorOptions } from '../../common/health/local/check-monitor.js';
import { validatePeriodicChecks } from '../../common/health/local/check-options.js';
import { isWildcard } from '../../common/lib/net/address.js';
import type * as api from '../types.js';
import type { ServiceRegistration } from './registration.js';
import type { ResolvedTarget } from './resolve-target.js';

export interface PeriodicChecks {
  readonly monitor: CheckMonitor;
  /** Starts the checks unless they are running, and reports to the registration. */
  reportTo(registration: ServiceRegistration): void;
}

/** Validates the checks, and returns a function that creates their monitor. */
export function preparePeriodicChecks(
  checks: readonly api.PeriodicCheck[],
  otherChecks: readonly api.CheckUpdate[],
  {
    log,
    ...deps
  }: Pick<CheckMonitorOptions, 'random' | 'timers'> & { readonly log: api.ClientLogger },
): (service: string, target: ResolvedTarget, options: api.RegisterOptions) => PeriodicChecks {
  validatePeriodicChecks(checks, otherChecks);
  return (
    service,
    { fields, adapter, boundAddress, boundPort },
    { advertise, static: isStatic },
  ) => {
    let registered: ServiceRegistration | undefined;
    const monitor = new CheckMonitor({
      ...deps,
      checks,
      isStatic,
      getEndpoint: () => {
        const instance = registered?.revision ? registered.instance : fields;
        if (instance !== fields && advertise === undefined) return instance;
        // The advertised address may be unreachable from this machine, or not detected yet.
        const isBound = boundAddress !== undefined && !isWildcard(boundAddress);
        return { ...instance, address: isBound ? boundAddress : 'localhost', port: boundPort };
      },
      log: (level, text) => log[level]({ service, id: registered?.id }, text),
      onStateChange: (state) => adapter?.setServing(state === 'UP'),
      onFunctionError: (error) => log.debug({ service, error }, 'a health check failed'),
    });
    const reportTo = (registration: ServiceRegistration): void => {
      registered = registration;
      monitor.reportTo(registration);
      void monitor.start();
    };
    return { monitor, reportTo };
  };
}
