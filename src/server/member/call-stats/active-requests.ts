/**
 * The active requests that clients have reported to this member, by instance. A connection's report
 * replaces its previous one. A report expires, but outlives its connection: the requests go on while
 * their caller moves to another member. Invariant: nothing is stored for an instance that is not
 * registered, or that the reporter may not read.
 */

import { UsageLedger, withinFairShare } from '../../../common/admission/fair-share.js';
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import {
  type ActiveRequestCounts,
  type ActiveRequests,
  type InstanceRequests,
  sumActiveRequests,
} from '../../../common/model/active-requests.js';
import {
  ACTIVE_REPORT_GAP_MS,
  ACTIVE_REPORT_ROWS_MAX,
  ACTIVE_REPORT_TTL_MS,
} from '../../../common/model/limits.js';
import { qualifyName, resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { validateName } from '../../../common/model/path.js';
import type { State } from '../../state/state-machine.js';
import { ACTIVE_REPORT_BURST, ACTIVE_REQUEST_ROWS_MAX } from '../limits.js';
import type { AttachOptions } from '../member-api.js';
import type { ReadAuthorizer } from '../read-authorizer.js';

interface ActiveRequestStoreDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly authorizer: Pick<ReadAuthorizer, 'allows' | 'isVisibleByAcl'>;
}

interface Reader {
  readonly identities: readonly string[];
  readonly root: string;
}

interface ReportingConnection {
  readonly binding: Reader & { readonly quotaKey: string };
}

interface Row extends ActiveRequestCounts {
  readonly path: string;
}

interface Report {
  readonly rows: readonly Row[];
  readonly quotaKey: string;
  readonly expiresAtMs: number;
}

type InstanceName = Pick<InstanceRequests, 'service' | 'id'>;

export class ActiveRequestStore {
  readonly #deps: ActiveRequestStoreDeps;
  readonly #startedAtMs: number;
  readonly #senders = new WeakMap<ReportingConnection, { limiter: RateLimiter; last?: Report }>();
  /** The reports in the order in which they expire. */
  readonly #reports = new Set<Report>();
  readonly #rowsByPath = new Map<string, Set<Row>>();
  readonly #usage: UsageLedger;

  constructor(deps: ActiveRequestStoreDeps, rowsMax = ACTIVE_REQUEST_ROWS_MAX) {
    this.#deps = deps;
    this.#startedAtMs = deps.clock.nowMs();
    this.#usage = new UsageLedger(rowsMax);
  }

  record(connection: ReportingConnection, instances: readonly InstanceRequests[]): void {
    const nowMs = this.#deps.clock.nowMs();
    const sender = this.#senders.get(connection) ?? {
      limiter: new RateLimiter(ACTIVE_REPORT_GAP_MS, ACTIVE_REPORT_BURST),
    };
    this.#senders.set(connection, sender);
    if (instances.length > ACTIVE_REPORT_ROWS_MAX || !sender.limiter.tryAcquire(nowMs)) return;
    this.#expire(nowMs);
    if (sender.last !== undefined) this.#remove(sender.last);
    const { quotaKey } = connection.binding;
    const rows: Row[] = [];
    for (const { requests, responding, ...name } of instances) {
      if (!withinFairShare(this.#usage.getUsage(quotaKey), () => false)) break;
      const path = this.#findReadablePath(connection.binding, name);
      if (path === undefined || responding > requests) continue;
      const row = { path, requests, responding };
      rows.push(row);
      this.#rowsByPath.getOrInsertComputed(path, () => new Set()).add(row);
      this.#usage.add(quotaKey, 1);
    }
    sender.last = { rows, quotaKey, expiresAtMs: nowMs + ACTIVE_REPORT_TTL_MS };
    if (rows.length > 0) this.#reports.add(sender.last);
  }

  /** Sums the requests on those of the instances that the principal may read. */
  count(
    names: readonly InstanceName[],
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): ActiveRequests {
    const nowMs = this.#deps.clock.nowMs();
    this.#expire(nowMs);
    const reader = { identities: principal.identities, root: resolveNamespaceRoot(principal) };
    const paths = new Set(names.flatMap((name) => this.#findReadablePath(reader, name) ?? []));
    const rows = [...paths].flatMap((path) => [...(this.#rowsByPath.get(path) ?? [])]);
    const isPartial = nowMs < this.#startedAtMs + ACTIVE_REPORT_TTL_MS;
    return { ...sumActiveRequests(rows), isPartial };
  }

  #findReadablePath({ identities, root }: Reader, { service, id }: InstanceName) {
    const { state, authorizer } = this.#deps;
    if ((validateName(service) ?? validateName(id)) !== undefined) return undefined;
    const qualifiedName = qualifyName(root, service);
    const path = instancePath(qualifiedName, id);
    const isReadable =
      state.tree.stat(path) !== undefined &&
      authorizer.allows(identities, 'read', servicePath(qualifiedName)) &&
      authorizer.isVisibleByAcl(identities, path);
    return isReadable ? path : undefined;
  }

  #expire(nowMs: number): void {
    for (const report of this.#reports) {
      if (report.expiresAtMs > nowMs) return;
      this.#remove(report);
    }
  }

  #remove(report: Report): void {
    if (!this.#reports.delete(report)) return;
    this.#usage.add(report.quotaKey, -report.rows.length);
    for (const row of report.rows) {
      const rows = this.#rowsByPath.get(row.path)!;
      rows.delete(row);
      if (rows.size === 0) this.#rowsByPath.delete(row.path);
    }
  }
}
