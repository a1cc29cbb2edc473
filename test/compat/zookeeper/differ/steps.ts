/**
 * A sequence of steps by several clients, as plain data. The differential test generates such
 * sequences, runs them against two servers, shrinks them and prints them.
 */
import type { ZkRequest } from '../../../support/zookeeper/requests.js';

/**
 * One step of a sequence. Strings that start with "~" are paths below the sequence's own root node.
 */
export type Step =
  /**
   * Sends the requests in one socket write. A disconnected client first reconnects with its
   * previous session.
   */
  | { readonly do: 'ask'; readonly client: number; readonly asks: readonly ZkRequest[] }
  /** Drops the connection without closing the session. */
  | { readonly do: 'drop'; readonly client: number }
  /** A second connection takes over the session while the first is still open. */
  | { readonly do: 'take over'; readonly client: number }
  | { readonly do: 'close'; readonly client: number }
  /** Sends the requests in a new session with a short timeout, then lets the session expire. */
  | { readonly do: 'expire'; readonly client: number; readonly asks: readonly ZkRequest[] }
  /** Sends the requests and waits until the server has deleted the node at `path` on its own. */
  | {
      readonly do: 'outlive';
      readonly client: number;
      readonly asks: readonly ZkRequest[];
      readonly path: string;
    }
  | { readonly do: 'greet'; readonly client: number; readonly as: HandshakeVariant }
  /** Writes raw bytes, given in hex, without any framing. */
  | { readonly do: 'spoil'; readonly client: number; readonly bytes: string };

/** Handshakes that the server rejects, or that differ from those of current clients. */
export type HandshakeVariant =
  | 'wrong password'
  | 'unknown session'
  | 'from the future'
  | 'old client'
  | 'short timeout'
  | 'long timeout';

export function resolvePaths(steps: readonly Step[], root: string): readonly Step[] {
  return JSON.parse(JSON.stringify(steps).replaceAll('"~', `"${root}`)) as Step[];
}

export function countRequests(steps: readonly Step[]): number {
  return steps.reduce((sum, step) => sum + ('asks' in step ? step.asks.length : 1), 0);
}
