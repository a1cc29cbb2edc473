/**
 * The IPC message that a demo web server sends to its parent process, and the clock that both use.
 */

/** A lifecycle step of a demo server, sent at the moment when the server takes it. */
export interface ServerStep {
  readonly step: 'joined' | 'draining' | 'leaving';
  readonly at: number;
}

/** Returns fractional milliseconds since the Unix epoch. Monotonic within a process. */
export const clockMs = (): number => performance.timeOrigin + performance.now();
