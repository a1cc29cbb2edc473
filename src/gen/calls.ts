/** Generated from proto/rollcall/v1/calls.proto by scripts/proto.mjs: do not edit. */

/** Any two can be added without loss. A call that its caller cancelled is in none. */
export interface CallTimes {
  readonly failures: number;
  /** Of all calls together, and of the longest, in microseconds. */
  readonly sumUs: number;
  readonly maxUs: number;
  /**
   * Pairs: a step, and how many calls are in it; steps rise, and those without calls are left out. In step 0 are those up to 0.1 ms, in step N
   * those up to 0.1 ms · 2^(N/4) and above the one before, in step 78 all that took longer than a minute.
   */
  readonly steps: readonly number[];
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
}

export interface InstanceCalls {
  /** Empty: of several that are not told apart. */
  readonly id: string;
  readonly times: CallTimes | undefined;
  /** It has the new version of a split service. */
  readonly isNew: boolean;
}

export interface ServiceCalls {
  readonly service: string;
  readonly instances: readonly InstanceCalls[];
  /** The seed and the weight of the split that was in force, as "x7f3/5". Empty: there was none. */
  readonly split: string;
}

/** What a caller has counted since its last report. It is never sent twice, and not answered. */
export interface CallReport {
  readonly services: readonly ServiceCalls[];
}

export interface CallsRequest {
  /** Empty: all services, each in one row. */
  readonly service: string;
  /** So many count, the present one among them: up to 60, of instances up to 15. 0 means 15. */
  readonly minutes: number;
  /** Only what callers have told the member that answers. Otherwise it asks the others too. */
  readonly localOnly: boolean;
}

export interface CallsRow {
  /** Of a service or an instance. Empty: several instances that are not told apart. */
  readonly name: string;
  /** Of a minute: when it began, milliseconds since 1970. */
  readonly time: number;
  readonly requests: number;
  readonly failures: number;
  /** Up to a fifth too long, since calls are told apart in steps; the longest is exact. */
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** So many callers reported in the minute in which most did. Of an instance 0: nobody counts them. */
  readonly callers: number;
  readonly times: CallTimes | undefined;
}

/** What one identity has reported of the two versions of a split service, since their shares were last changed. */
export interface SplitCalls {
  /** Says only whether two of them are the same. */
  readonly identityHash: number;
  readonly oldVersion: CallTimes | undefined;
  readonly newVersion: CallTimes | undefined;
}

export interface CallsResponse {
  /** Those with most calls first, up to 1000. */
  readonly services: readonly CallsRow[];
  /** Of the service that was asked for, in the same order. */
  readonly instances: readonly CallsRow[];
  /** Of that service, oldest first; those without calls are left out. */
  readonly minutes: readonly CallsRow[];
  /** Names of members that did not answer: what their callers said is missing. */
  readonly unreachableMembers: readonly string[];
  /** Of the service that was asked for, where it is split: the seed and the weight, as "x7f3/5", and what was reported under them. */
  readonly split: string;
  readonly reports: readonly SplitCalls[];
  /** Reports under that split that were ignored because their senders lack the `report` permission. */
  readonly deniedReports: number;
}
