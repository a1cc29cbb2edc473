/** Tests that a list whose encoding was interrupted by a full send buffer is still complete. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { RetryQueue } from '../../../src/protocols/http-common/retry-queue.js';
import { connect } from '../../support/client/connect.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';

const LISTENERS = { rest: startHttpServer, consul: startConsulServer, eureka: startEurekaServer };
/** Random, so that the lists stay large when they are compressed. */
const NAMES = Array.from({ length: 1_000 }, () => `n${randomBytes(30).toString('hex')}`);

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start({ extraListeners: Object.values(LISTENERS) });
  const client = connect(harness.address);
  await Promise.all(
    NAMES.map((name) =>
      client.register(
        'web',
        { address: name, port: 80, tags: { name } },
        { id: name, static: true },
      ),
    ),
  );
  await client.close();
});
afterAll(() => harness.stop());

test.each([
  ['rest', '/api/v1/services/web'],
  ['rest', '/api/v1/prometheus'],
  ['consul', '/v1/health/service/web'],
  ['consul', '/v1/health/checks/web'],
  ['consul', '/v1/health/state/any'],
  ['consul', '/v1/catalog/nodes'],
  ['consul', '/v1/catalog/services'],
  ['eureka', '/eureka/apps'],
  ['eureka', '/eureka/apps/delta'],
  ['eureka', '/eureka/apps/web'],
])('%s %s lists every instance after it has waited', async (listener, path) => {
  const { protocolServers, service } = harness.member;
  const { address } = protocolServers[1 + Object.keys(LISTENERS).indexOf(listener)]!;
  const budget = service.connections.sendBufferBudget;
  const add = vi.spyOn(RetryQueue.prototype, 'add');
  onTestFinished(() => add.mockRestore());
  budget.add(undefined, budget.limit);
  const response = fetch(`http://${address}${path}`);
  await eventually(() => add.mock.calls.length > 0).finally(() => {
    budget.add(undefined, -budget.limit);
  });
  const names = (await (await response).text()).match(/n[0-9a-f]{60}/g);
  expect(new Set(names)).toEqual(new Set(NAMES));
});
