/** Connects `runWithRetries` to a load balancer without a view. */
import type { AcquireOptions, Instance } from '../../../src/client/index.js';

/** Returns the options that exclude the instances that a call has tried, as its view would. */
export function excludeTried(options: AcquireOptions, tried: readonly Instance[] = []) {
  return { ...options, exclude: [...(options.exclude ?? []), ...tried.map(({ id }) => id)] };
}
