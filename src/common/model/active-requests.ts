/**
 * Active requests: those that callers still have in flight on an instance that gets no new ones.
 * A drain waits for them, because many servers exit at SIGTERM without finishing their requests.
 */

export interface ActiveRequestCounts {
  readonly requests: number;
  /** The number of those requests whose response has begun, such as streams. */
  readonly responding: number;
}

/** One row of a caller's report. */
export interface InstanceRequests extends ActiveRequestCounts {
  readonly service: string;
  readonly id: string;
}

export interface ActiveRequests extends ActiveRequestCounts {
  /** True if reports may be missing, because a member is unreachable or has just started. */
  readonly isPartial: boolean;
}

export function sumActiveRequests(parts: readonly ActiveRequestCounts[]): ActiveRequestCounts {
  return {
    requests: parts.reduce((sum, { requests }) => sum + requests, 0),
    responding: parts.reduce((sum, { responding }) => sum + responding, 0),
  };
}
