/** Admits the lags that agents, region links and `rollcall render` report. */
import type { DrainWaits } from '../../../common/catalog/drain-wait.js';
import { SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import { fromPollInterval } from '../../../common/codec/poll-interval.js';
import type { Clock } from '../../../common/lib/environment.js';
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import {
  POLL_REPORT_MS,
  POLL_REPORT_ROWS_MAX,
  POLLER_IDLE_TIMEOUT_MS,
} from '../../../common/model/limits.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { validateName } from '../../../common/model/path.js';
import type { State } from '../../state/state-machine.js';
import { POLL_REPORT_BURST } from '../limits.js';
import type { PollsReport } from '../member-api.js';
import type { ReadAuthorizer } from '../read-authorizer.js';

interface PollReportsDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly authorizer: Pick<ReadAuthorizer, 'allows' | 'isVisibleByAcl'>;
  readonly drainWaits: Pick<DrainWaits, 'merge'>;
}

interface ReportingConnection {
  readonly binding: { readonly identities: readonly string[]; readonly root: string };
}

export class PollReports {
  readonly #deps: PollReportsDeps;
  readonly #limiters = new WeakMap<ReportingConnection, RateLimiter>();

  constructor(deps: PollReportsDeps) {
    this.#deps = deps;
  }

  record(connection: ReportingConnection, { polls }: Pick<PollsReport, 'polls'>): void {
    const { clock, drainWaits } = this.#deps;
    const limiter =
      this.#limiters.get(connection) ?? new RateLimiter(POLL_REPORT_MS, POLL_REPORT_BURST);
    this.#limiters.set(connection, limiter);
    if (polls.length > POLL_REPORT_ROWS_MAX || !limiter.tryAcquire(clock.nowMs())) return;
    for (const poll of polls) {
      const lag = fromPollInterval(poll, connection.binding.root);
      if (lag.lagMs <= POLLER_IDLE_TIMEOUT_MS && this.#mayReport(connection, lag.service))
        drainWaits.merge(lag);
    }
  }

  /** The service must exist, so that the size of the catalog bounds the number of records. */
  #mayReport({ binding: { identities, root } }: ReportingConnection, service?: string): boolean {
    const { state, authorizer } = this.#deps;
    if (service !== undefined && validateName(service) !== undefined) return false;
    const path = qualifyPath(root, service === undefined ? SERVICES_ROOT : servicePath(service));
    return (
      state.tree.stat(path) !== undefined &&
      authorizer.allows(identities, 'read', path) &&
      authorizer.isVisibleByAcl(identities, path)
    );
  }
}
