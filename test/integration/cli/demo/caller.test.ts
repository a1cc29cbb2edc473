import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { DemoCaller } from '../../../../src/cli/demo/demo.js';
import { connect } from '../../../support/client/connect.js';
import { until } from '../../../support/fault-injection/drill.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

test('the demo caller completes in-flight requests on stop and does not count them as failed', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const client = connect(harness.address, { learnMembers: false });
  onTestFinished(() => client.close());
  let requestCount = 0;
  const server = createServer((_request, response) => {
    requestCount++;
    setTimeout(() => response.end(), 100);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  await client.register('web', server, { signals: false });
  const discovery = await client.discover('web').ready();
  const caller = new DemoCaller(discovery);
  caller.start();
  await until(() => caller.ok >= 3, 'the caller to complete three calls');
  await caller.stop();
  await until(() => caller.ok + caller.failed >= requestCount, 'all requests to complete');
  expect([caller.ok, caller.failed]).toEqual([requestCount, 0]);
});
