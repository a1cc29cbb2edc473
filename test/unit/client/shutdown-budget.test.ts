/** Tests that the default shutdown sequence fits into the time that process managers allow. */
import { expect, test } from 'vitest';
import { DRAIN_IDLE_MS_MAX } from '../../../src/client/lifecycle/limits.js';
import { DEREGISTER_TIMEOUT_MS } from '../../../src/client/registration/id-claim.js';
import {
  SHUTDOWN_TIMEOUT_MS_DEFAULT,
  SHUTDOWN_TOTAL_MS_MIN,
} from '../../../src/client/registration/limits.js';
import { DRAIN_WAIT_MS_MIN } from '../../../src/common/model/limits.js';

test("hooks have a second before Docker's SIGKILL, even if the cluster and a request hang", () => {
  const hooksAtMs = DEREGISTER_TIMEOUT_MS + 2 * DRAIN_WAIT_MS_MIN + SHUTDOWN_TIMEOUT_MS_DEFAULT;
  expect(10_000 - Math.max(hooksAtMs, SHUTDOWN_TOTAL_MS_MIN)).toBeGreaterThanOrEqual(1_000);
  expect(SHUTDOWN_TIMEOUT_MS_DEFAULT).toBeGreaterThan(DRAIN_IDLE_MS_MAX);
});
