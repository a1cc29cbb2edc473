/** Tests that cancelled calls do not end the other calls of their connection. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

const { Catalog } = services;
/** nghttp2 ends a connection after this many resets by default. */
const NGHTTP2_RESETS_MAX = 1_000;

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

test.each([50, 1_500])(
  'a registration stream outlives the subscriptions that its channel cancels, %i at a time',
  async (batchSize) => {
    const service = `gateway-${batchSize}`;
    const instance = { service, id: 'a', address: '10.1.0.1', port: 80 };
    const registration = harness.openServerStream(Catalog.RegisterStream, instance);
    await registration.next();
    const subscribe = async () => {
      const subscription = harness.openServerStream(Catalog.Subscribe, { service });
      await subscription.next();
      return subscription;
    };
    for (let cancelled = 0; cancelled < 1.5 * NGHTTP2_RESETS_MAX; cancelled += batchSize)
      for (const call of await Promise.all(Array.from({ length: batchSize }, subscribe)))
        call.cancel();
    (await subscribe()).cancel();
    expect(registration.failure).toBeUndefined();
    registration.cancel();
  },
);
