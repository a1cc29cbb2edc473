/** Adds the polling clients that agents report to those that poll this member. */
import { SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import {
  POLL_REPORT_MS,
  POLL_REPORT_ROWS_MAX,
  POLLER_IDLE_TIMEOUT_MS,
} from '../../../common/model/limits.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { validateName } from '../../../common/model/path.js';
import { REMOTE_POLL_SUFFIX } from '../../../common/model/regions.js';
import type { State } from '../../state/state-machine.js';
import { POLL_REPORT_BURST } from '../limits.js';
import type { PollerTracker, PollsReport } from '../member-api.js';
import type { ReadAuthorizer } from './read-authorizer.js';

interface PollReportsDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly authorizer: Pick<ReadAuthorizer, 'allows' | 'isVisibleByAcl'>;
  readonly readers: Pick<PollerTracker, 'recordPoll'>;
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
    const { clock, readers } = this.#deps;
    const limiter =
      this.#limiters.get(connection) ?? new RateLimiter(POLL_REPORT_MS, POLL_REPORT_BURST);
    this.#limiters.set(connection, limiter);
    if (polls.length > POLL_REPORT_ROWS_MAX || !limiter.tryAcquire(clock.nowMs())) return;
    for (const { service, intervalMs } of polls)
      if (
        intervalMs <= POLLER_IDLE_TIMEOUT_MS &&
        this.#mayReport(connection, toServiceName(service))
      )
        readers.recordPoll(connection.binding.root, service, intervalMs);
  }

  /** The service must exist, so that the size of the catalog bounds the number of records. */
  #mayReport({ binding: { identities, root } }: ReportingConnection, service: string): boolean {
    const { state, authorizer } = this.#deps;
    if (service !== '' && validateName(service) !== undefined) return false;
    const path = qualifyPath(root, service === '' ? SERVICES_ROOT : servicePath(service));
    return (
      state.tree.stat(path) !== undefined &&
      authorizer.allows(identities, 'read', path) &&
      authorizer.isVisibleByAcl(identities, path)
    );
  }
}

function toServiceName(name: string): string {
  return name.endsWith(REMOTE_POLL_SUFFIX) ? name.slice(0, -REMOTE_POLL_SUFFIX.length) : name;
}
