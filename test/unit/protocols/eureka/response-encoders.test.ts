/**
 * Checks that encoding a Eureka list of thousands of instances does not block the event loop, and
 * is correct wherever the chunks are split.
 */

import { expect, test } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { encodeApplications } from '../../../../src/protocols/eureka/response-encoders.js';
import { instance } from '../../../support/builders/instance.js';
import { createLease } from '../../../support/protocols/response-lease.js';

const COUNTS = { a: 250, b: 100, c: 0, B: 1, d: 749 };

test('a large Eureka application list is encoded in chunks that yield to the event loop', async () => {
  const services = new Map(
    Object.entries(COUNTS).map(([service, count]) => {
      const serviceInstances = Array.from({ length: count }, (_, i) =>
        instance({ service, id: `${service}${i}` }),
      );
      return [service, serviceInstances] as const;
    }),
  );
  let loopIterations = 0;
  let isDone = false;
  const countIteration = () => {
    loopIterations++;
    if (!isDone) setImmediate(countIteration);
  };
  setImmediate(countIteration);
  const text = (
    await encodeApplications(
      { services, versionPolicies: new Map(), lastChangeRevision: 7 },
      'json',
      systemTime,
      createLease(),
    )
  ).toString();
  isDone = true;
  expect(loopIterations).toBeGreaterThanOrEqual(10);
  const { application, ...versionFields } = JSON.parse(text).applications;
  expect(versionFields).toEqual({ versions__delta: '7', apps__hashcode: 'UP_1100_' });
  const lengths = application.map((app: { name: string; instance: object[] }) => [
    app.name,
    app.instance.length,
  ]);
  expect(lengths).toEqual([
    ['A', 250],
    ['B', 101],
    ['D', 749],
  ]);
});
