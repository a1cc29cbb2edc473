/** Runs a sliced computation without a scheduler. */
import type { Steps } from '../../../src/common/lib/time/time-slicing.js';

/** Returns the result, and calls `onYield` between the steps. */
export function runSteps<Result>(steps: Steps<Result>, onYield = () => {}): Result {
  let step = steps.next();
  for (; !step.done; step = steps.next()) onYield();
  return step.value;
}
