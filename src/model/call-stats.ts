/** What callers say of their calls, and what a member answers who asks for it. */
import { CallTimes, type CallTimesRow } from '../lib/latency-histogram.js';

export interface ServiceReport {
  readonly service: string;
  readonly instances: readonly {
    /** Empty: several that are not told apart. */
    readonly id: string;
    readonly times?: CallTimesRow | undefined;
    /** It has the new version of a split service. */
    readonly isNew?: boolean;
  }[];
  /** The share under which these calls were made (`stageOf` in `catalog/split.ts`); nothing: the service was not split. */
  readonly split?: string;
}

/** A number of completed requests, and the failures among them. */
export interface CallCounts {
  readonly requests: number;
  readonly failures: number;
}

/** The results of the requests to one version of a service. */
export interface Fared extends CallCounts {
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
  /** The latency histogram of all these requests. */
  readonly times: CallTimesRow;
}

/** The sum of these histograms, with the counts that follow from it. */
export function faredOf(...rows: readonly CallTimesRow[]): Fared {
  const sum = new CallTimes();
  for (const row of rows) sum.merge(row);
  const { count, failures, clientErrors } = sum;
  return { requests: count, failures, clientErrors, times: sum.row };
}

/** How the two versions of a split service fare, by one identity's word. */
export interface SideCalls {
  readonly old: Fared;
  readonly new: Fared;
}

export interface SplitReport extends SideCalls {
  /** Says only whether two of them are the same. */
  readonly identityHash: number;
}

export interface CallsQuestion {
  /** Empty: all. */
  readonly service: string;
  /** The present one among them. */
  readonly minutes: number;
}

export interface CallsFigures {
  /** Of a service or an instance; empty: several instances that are not told apart, or a minute. */
  readonly name: string;
  /** When a minute began, milliseconds since 1970; 0: it is none. */
  readonly time: number;
  /** That reported in the minute in which most did. */
  readonly callers: number;
  readonly times: CallTimesRow;
}

export interface CallsPage {
  readonly services: readonly CallsFigures[];
  readonly instances: readonly CallsFigures[];
  /** Oldest first. */
  readonly minutes: readonly CallsFigures[];
  /** The present share of the service that was asked for, and what was reported under it; empty: it is not split. */
  readonly split: string;
  readonly reports: readonly SplitReport[];
  /** Reports under that split that were ignored because their senders lack `report`. */
  readonly deniedReports: number;
}
