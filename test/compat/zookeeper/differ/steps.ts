/**
 * A sequence of steps of several clients, as plain data: what the differential test draws, plays at two servers,
 * shortens and prints.
 */
import type { ZkRequest } from '../../../support/zookeeper/asks.js';

/** Texts that begin with "~" are paths below a node of the sequence's own. */
export type Step =
  /** In one write; whoever has no connection makes one first, with the session it had. */
  | { readonly do: 'ask'; readonly client: number; readonly asks: readonly ZkRequest[] }
  /** The connection ends without a word, the session goes on. */
  | { readonly do: 'drop'; readonly client: number }
  /** A second connection takes the session over while the first is open. */
  | { readonly do: 'take over'; readonly client: number }
  | { readonly do: 'close'; readonly client: number }
  /** In a new short session, which then expires. */
  | { readonly do: 'expire'; readonly client: number; readonly asks: readonly ZkRequest[] }
  /** Asks, and waits until the server has taken the node away by itself. */
  | {
      readonly do: 'outlive';
      readonly client: number;
      readonly asks: readonly ZkRequest[];
      readonly path: string;
    }
  | { readonly do: 'greet'; readonly client: number; readonly as: Greeting }
  /** Hexadecimal, past all framing. */
  | { readonly do: 'spoil'; readonly client: number; readonly bytes: string };

/** Handshakes that are refused, or are not what today's clients send. */
export type Greeting =
  | 'wrong password'
  | 'unknown session'
  | 'from the future'
  | 'old client'
  | 'short timeout'
  | 'long timeout';

export function rooted(steps: readonly Step[], root: string): readonly Step[] {
  return JSON.parse(JSON.stringify(steps).replaceAll('"~', `"${root}`)) as Step[];
}

export function requestsOf(steps: readonly Step[]): number {
  return steps.reduce((sum, step) => sum + ('asks' in step ? step.asks.length : 1), 0);
}
