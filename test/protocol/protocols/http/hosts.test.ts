import { expect, onTestFinished, test } from 'vitest';
import { toJson } from '../../../../src/common/rpc/proto-json.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { CACHED_PAGE_NODES_MIN } from '../../../../src/protocols/api/limits.js';
import { connect } from '../../../support/client/connect.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

test('repeated lists of hosts through REST equal those of gRPC, also after changes', async () => {
  const http = await HttpHarness.start();
  onTestFinished(() => http.stop());
  const client = connect(http.harness.member.protocolServers[0]!.address);
  onTestFinished(() => client.close());
  const registrations = await Promise.all(
    Array.from({ length: CACHED_PAGE_NODES_MIN }, (_, i) => {
      const target = { address: `10.1.0.${i + 1}`, port: 80, tags: { text: '"é\n' } };
      return client.register('web', target, { id: `${i}`, host: `Host-${i % 3}`, signals: false });
    }),
  );
  const list = async () => {
    const expected = toJson('HostsResponse', await http.harness.call(services.Catalog.Hosts, {}));
    // The text of an instance is cached from its second use on.
    for (let i = 0; i < 3; i++) expect((await http.request('/hosts')).body).toEqual(expected);
    return expected.hosts;
  };
  expect(await list()).toMatchObject([0, 1, 2].map((i) => ({ name: `Host-${i}`, drain: null })));

  await registrations[0]!.reportCheck({ id: 'disk', status: 'critical' });
  await client.admin.drainHost('Host-1', { reason: 'repair', force: true });
  const including = (instance: object) =>
    expect.arrayContaining([expect.objectContaining(instance)]);
  expect(await list()).toMatchObject([
    { instances: including({ id: '0', state: 'DOWN' }) },
    { drain: { reason: 'repair' }, instances: including({ id: '1', state: 'DRAINING' }) },
    { drain: null },
  ]);
});
