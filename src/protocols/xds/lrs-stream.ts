/**
 * One LRS stream, on which a client reports its calls to each locality. A locality is one instance,
 * and its sub-zone is the instance ID. The counts become untimed calls in the call statistics.
 */
import { quotaKey } from '../../common/admission/fair-share.js';
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import { type InstanceLoad, toServiceReports } from '../../common/catalog/load-reports.js';
import type { ClusterStats, LoadStatsRequest } from '../../common/gen/xds.js';
import type { Time } from '../../common/lib/environment.js';
import { RateLimiter } from '../../common/lib/rate-limiter.js';
import type { ServiceReport } from '../../common/model/call-stats.js';
import { invalidArgument, overloadedError, RollcallError } from '../../common/model/errors.js';
import { validateName } from '../../common/model/path.js';
import { rejectCall } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { RequestScheduler } from '../request-scheduler.js';
import type { CallReporter, XdsClient } from './backend.js';
import { type StreamContext, type StreamHandler, toDisplayText } from './client-stream.js';
import {
  LOAD_REPORT_BURST,
  LOAD_REPORT_CALLS_MAX,
  LOAD_REPORT_MS,
  NODE_FIELD_LENGTH_MAX,
  RESOURCE_NAMES_MAX,
} from './limits.js';
import { parseResourceName } from './resources.js';
import { toDuration, xdsCodec } from './schema.js';

interface LrsContext extends StreamContext {
  readonly time: Time;
  readonly scheduler: RequestScheduler;
}

type LoadsByService = ReadonlyMap<string, readonly InstanceLoad[]>;

export class LrsStream implements StreamHandler<LoadStatsRequest> {
  readonly #context: LrsContext;
  readonly #call: ServerCall;
  readonly #client: XdsClient;
  readonly #reporter: CallReporter;
  /** Allows twice the rate that the client was asked for. */
  readonly #limiter = new RateLimiter(LOAD_REPORT_MS / 2, LOAD_REPORT_BURST);
  /** Reports are processed one at a time, so that a stream has at most one watch. */
  #lastReport: Promise<void> = Promise.resolve();
  #pendingCount = 0;

  constructor(context: LrsContext, call: ServerCall, client: XdsClient) {
    this.#context = context;
    this.#call = call;
    this.#client = client;
    this.#reporter = context.backend.openCallReporter(client);
    const response = { sendAllClusters: true, loadReportingInterval: toDuration(LOAD_REPORT_MS) };
    call.write(xdsCodec('LoadStatsResponse').encode(response));
  }

  onRequest(request: LoadStatsRequest): void {
    const { time, onFault } = this.#context;
    if (this.#pendingCount >= LOAD_REPORT_BURST || !this.#limiter.tryAcquire(time.nowMs()))
      throw overloadedError(`too many load reports: send one every ${LOAD_REPORT_MS} ms`);
    const loads = parseLoads(
      this.#client.node.kind === 'envoy'
        ? request.clusterStats.filter(hasInstanceIds)
        : request.clusterStats,
    );
    this.#pendingCount++;
    this.#lastReport = this.#lastReport
      .then(() => this.#report(loads))
      .catch((error) =>
        rejectCall(error instanceof RollcallError ? error : onFault(error), this.#call),
      )
      .finally(() => this.#pendingCount--);
  }

  close(): void {
    this.#reporter.close();
  }

  /** Rejects at the first service that the client may not read, and then reports nothing. */
  async #report(loads: LoadsByService): Promise<void> {
    const { scheduler } = this.#context;
    const key = quotaKey(this.#client.principal.identities);
    const reports: ServiceReport[] = [];
    for (const [service, instanceLoads] of loads) {
      await new Promise<void>((resolve) => scheduler.add(key, resolve));
      if (this.#call.isOver) return;
      reports.push(...toServiceReports(service, instanceLoads, await this.#read(service)));
    }
    if (reports.length > 0 && !this.#call.isOver) this.#reporter.report(reports);
  }

  /** Reads a service as the client. Its ADS stream usually keeps the same view open. */
  async #read(service: string): Promise<ServiceState> {
    const watch = this.#context.backend.watchService(service, this.#client, () => {});
    try {
      await watch.ready();
      return watch.getState();
    } finally {
      watch.stop();
    }
  }
}

/** Envoy also reports the clusters that are not Rollcall's, such as that of the xDS server. */
function hasInstanceIds({ upstreamLocalityStats }: ClusterStats): boolean {
  return upstreamLocalityStats.some(({ locality }) => locality?.subZone);
}

/** Returns the rows that have calls. Some clients also send rows of zeros. */
function parseLoads(clusterStats: readonly ClusterStats[]): LoadsByService {
  if (clusterStats.length > RESOURCE_NAMES_MAX)
    throw new RollcallError(
      'QUOTA_EXCEEDED',
      `the load report has ${clusterStats.length} clusters: report at most ${RESOURCE_NAMES_MAX}`,
    );
  const loadsByService = new Map<string, InstanceLoad[]>();
  let totalCalls = 0;
  for (const { clusterName, clusterServiceName, upstreamLocalityStats } of clusterStats) {
    const name = clusterServiceName || clusterName;
    const service = parseResourceName(name)?.service;
    if (service === undefined) throw invalidNameError(name, 'the name of a cluster');
    const loads = loadsByService.get(service) ?? [];
    for (const stats of upstreamLocalityStats) {
      const { locality, totalSuccessfulRequests, totalErrorRequests: failures } = stats;
      const calls = totalSuccessfulRequests + failures;
      if (calls === 0) continue;
      const id = locality?.subZone ?? '';
      if (id !== '' && validateName(id) !== undefined) throw invalidNameError(id, 'an instance ID');
      loads.push({ id, calls, failures });
      totalCalls += calls;
    }
    if (loads.length > 0) loadsByService.set(service, loads);
  }
  if (totalCalls > LOAD_REPORT_CALLS_MAX)
    throw invalidArgument(
      `the load report has ${totalCalls} calls, and at most ${LOAD_REPORT_CALLS_MAX} are plausible: report only the calls since the previous report`,
    );
  return loadsByService;
}

function invalidNameError(name: string, expected: string): RollcallError {
  return invalidArgument(
    `"${toDisplayText(name, NODE_FIELD_LENGTH_MAX)}" in the load report is not ${expected}: report the clusters and localities that this server sent`,
  );
}
