/** Generated from proto/rollcall/v1/traffic.proto by scripts/proto.mjs: do not edit. */

/**
 * Latency histogram and failure counts for a set of calls. Histograms can be merged without loss.
 * Calls cancelled by the caller are not counted.
 */
export interface CallTimes {
  readonly failures: number;
  /** Total duration of the calls, in microseconds. */
  readonly sumUs: number;
  /** Duration of the slowest call, in microseconds. */
  readonly maxUs: number;
  /**
   * Histogram buckets as flattened (bucket index, count) pairs in ascending index order. Empty
   * buckets are omitted. Bucket 0 counts calls up to 0.1 ms. Bucket N counts calls above the
   * previous bound and up to 0.1 ms * 2^(N/4). Bucket 78 counts all calls longer than one minute.
   */
  readonly steps: readonly number[];
  /** Number of responses with a 4xx status or its gRPC equivalent. These do not count as failures. */
  readonly clientErrors: number;
  /** Number of calls from xDS load reports, which have no latency. No field above includes them. */
  readonly untimedCalls: number;
  /** Number of untimed calls that ended with any status other than OK, client errors included. */
  readonly untimedFailures: number;
  /**
   * Number of attempts to open a connection whose requests the caller cannot see, as for a TCP
   * port of an agent. They are not calls, and no field above includes them.
   */
  readonly connects: number;
  /** Number of the connects that failed. */
  readonly failedConnects: number;
}

export interface InstanceCalls {
  /** Instance ID. Empty if the entry aggregates several instances. */
  readonly id: string;
  readonly times: CallTimes | undefined;
  /** True if the instance runs the new version in a traffic split. */
  readonly isNew: boolean;
}

export interface ServiceCalls {
  readonly service: string;
  readonly instances: readonly InstanceCalls[];
  /**
   * Seed and weight of the traffic split in effect during these calls, as in "x7f3/5". Empty if
   * there was no split.
   */
  readonly split: string;
}

/**
 * Call statistics that a client has collected since its last report. Reports are neither retried
 * nor acknowledged.
 */
export interface CallReport {
  readonly services: readonly ServiceCalls[];
}

/** The requests that a client has in flight on one instance. */
export interface InstanceRequests {
  readonly service: string;
  readonly id: string;
  readonly requests: number;
  /** Number of those requests whose response has begun, such as streams. */
  readonly responding: number;
}

/**
 * All requests that a client has in flight on instances that it no longer picks. A report replaces
 * the previous one of its stream, and expires after 10 seconds.
 */
export interface ActiveRequestReport {
  /** At most 1000. */
  readonly instances: readonly InstanceRequests[];
}

export interface InstanceName {
  readonly service: string;
  readonly id: string;
}

export interface ActiveRequestsRequest {
  /** At most 1000. */
  readonly instances: readonly InstanceName[];
  /** If true, counts only the requests reported to the responding member. */
  readonly localOnly: boolean;
}

export interface ActiveRequestsResponse {
  readonly requests: number;
  /** Number of those requests whose response has begun, such as streams. */
  readonly responding: number;
  /** True if reports may be missing, because a member did not respond or has just started. */
  readonly isPartial: boolean;
}

export interface TrafficRequest {
  /** Service to report on. If empty, the response has one row for each service. */
  readonly service: string;
  /**
   * Length of the time window in minutes, including the current minute. At most 60, or 15 for
   * per-instance rows. Default (0): 15.
   */
  readonly minutes: number;
  /**
   * If true, returns only statistics reported to the responding member. Otherwise the member also
   * queries the other members.
   */
  readonly localOnly: boolean;
  /**
   * If set, the response has `trends` instead of rows. They cover the `minutes` complete minutes
   * before this time, in Unix milliseconds. `service` must be empty.
   */
  readonly trendsUntil: number;
}

export interface TrafficRow {
  /** Service name or instance ID. Empty if the row aggregates several instances. */
  readonly name: string;
  /** Per-minute rows only. Start of the minute, in Unix milliseconds. */
  readonly time: number;
  /**
   * `requests` and `failures` include untimed calls (see CallTimes). The latencies do not, and are
   * unset if all calls are untimed.
   */
  readonly requests: number;
  readonly failures: number;
  /**
   * Median latency in milliseconds. Estimated from histogram buckets, so it may be up to 20% too
   * high.
   */
  readonly medianMs: number | undefined;
  /**
   * p99 latency in milliseconds. Estimated from histogram buckets, so it may be up to 20% too
   * high.
   */
  readonly p99Ms: number | undefined;
  /** Exact maximum latency, in milliseconds. */
  readonly maxMs: number | undefined;
  /** Peak number of clients that reported within one minute. Not tracked (0) for per-instance rows. */
  readonly callers: number;
  readonly times: CallTimes | undefined;
  /**
   * Per-service rows only. When the first and the last report of the window arrived, in Unix
   * milliseconds. A report covers the 10 seconds before it.
   */
  readonly firstReportTime: number;
  readonly lastReportTime: number;
  /** Name of the oneof field that is set. */
  readonly medianMsKnown?: 'medianMs';
  /** Name of the oneof field that is set. */
  readonly p99MsKnown?: 'p99Ms';
  /** Name of the oneof field that is set. */
  readonly maxMsKnown?: 'maxMs';
}

/**
 * Call statistics that one client identity has reported for both versions of a traffic split since
 * its weight last changed.
 */
export interface SplitTraffic {
  /**
   * Opaque ID of the reporting identity. Only useful to check whether two reports come from the
   * same identity.
   */
  readonly identityHash: number;
  readonly oldVersion: CallTimes | undefined;
  readonly newVersion: CallTimes | undefined;
}

/** The calls to one service in each minute, oldest first. They include untimed calls. */
export interface TrafficTrend {
  readonly name: string;
  readonly requests: readonly number[];
  readonly failures: readonly number[];
}

/**
 * A member whose statistics do not cover the requested window, because it started within it or has
 * reached its memory limit.
 */
export interface IncompleteTraffic {
  readonly member: string;
  /** Time since which its statistics are complete, in Unix milliseconds. */
  readonly since: number;
}

export interface TrafficResponse {
  /** Per-service rows, sorted by descending call count. At most 1000. */
  readonly services: readonly TrafficRow[];
  /** Per-instance rows of the requested service, sorted by descending call count. */
  readonly instances: readonly TrafficRow[];
  /** Per-minute rows of the requested service, oldest first. Minutes without calls are omitted. */
  readonly minutes: readonly TrafficRow[];
  /**
   * Names of members that did not respond. Statistics reported to them are missing from this
   * response.
   */
  readonly unreachableMembers: readonly string[];
  /**
   * Seed and weight of the requested service's traffic split, if any, as in "x7f3/5". `reports`
   * holds the statistics reported under this split.
   */
  readonly split: string;
  readonly reports: readonly SplitTraffic[];
  /**
   * Number of reports for this split that were ignored because the sender lacks the `report`
   * permission.
   */
  readonly deniedReports: number;
  /** Set if `trends_until` is. Sorted by descending call count. At most 1000. */
  readonly trends: readonly TrafficTrend[];
  readonly incompleteMembers: readonly IncompleteTraffic[];
}
