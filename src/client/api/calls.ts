/** How calls to services went, by the word of all callers. Types only. */
import type { SplitReport } from '../../model/call-stats.js';
import type { CallOptions } from './tree.js';

/** Of `calls`. */
export interface CallsOptions extends CallOptions {
  /** So many count, the present one among them: up to 60, of instances up to 15. Default 15. */
  readonly minutes?: number | undefined;
}

/** Of some calls that have ended. Those that their caller cancelled are left out. */
export interface CallStats {
  /** Retries count as requests of their own. */
  readonly requests: number;
  readonly failures: number;
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
  /** Half of them took no longer, in milliseconds: up to a fifth more than it was. */
  readonly medianMs: number;
  /** The same of 99 in 100. */
  readonly p99Ms: number;
  /** The longest, exactly. */
  readonly maxMs: number;
}

/** Of the calls to a service. */
export interface ServiceCalls extends CallStats {
  readonly service: string;
  /** That reported in the minute in which most did. */
  readonly callers: number;
}

/** Of the calls to an instance. */
export interface InstanceCalls extends CallStats {
  /** Empty: of several that their callers, or the members, do not tell apart. */
  readonly id: string;
}

/** Of the calls to a service that ended in one minute. */
export interface MinuteCalls extends CallStats {
  /** When it began, milliseconds since 1970. */
  readonly time: number;
  readonly callers: number;
}

/** Answers that callers got, and those among them that were failures. */
export type VersionStats = SplitReport['old'];

/** How the two versions of a split service fare, by the word of one identity. */
export type SplitCalls = SplitReport;

/** How calls went of late. */
export interface Calls {
  /** Those with most requests first, at most 1000. */
  readonly services: readonly ServiceCalls[];
  /** Of the service that was asked for, in the same order. */
  readonly instances: readonly InstanceCalls[];
  /** Of that service, oldest first; those without calls are left out. */
  readonly minutes: readonly MinuteCalls[];
  /** Names of members that did not answer: what their callers said is missing. */
  readonly unreachableMembers: readonly string[];
  /** Of the service that was asked for, if it is split: the seed and the weight of its split, as `x7f3/5`. Empty: it is not. */
  readonly split: string;
  /** What was reported since they were last changed, of both versions. */
  readonly reports: readonly SplitCalls[];
  /** Reports under that split that were ignored because their senders lack `report`. */
  readonly deniedReports: number;
}
