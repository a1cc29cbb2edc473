/** Overloads real members on demand, independently of the speed of the machine. */
import type { LaunchOptions, ProcessCluster } from '../clusters/processes.js';

const PRELOAD = new URL('../programs/saturate-event-loop.mjs', import.meta.url);

/** Launch options for the members that are passed to `overloadMember`. */
export const OVERLOADABLE: LaunchOptions = { env: { NODE_OPTIONS: `--import=${PRELOAD}` } };

/** Saturates the event loop of a member, and returns a function that ends the overload. */
export function overloadMember(cluster: ProcessCluster, name: string): () => void {
  const toggle = () => cluster.signal(name, 'SIGWINCH');
  toggle();
  return toggle;
}
