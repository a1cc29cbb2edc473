/** Tests that a service without instances stays in the catalog, and down, while its calls fail. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

test('an empty service is removed only after its callers have stopped', async () => {
  const time = new FastForwardClock();
  const harness = await Harness.start({ time });
  onTestFinished(() => harness.stop());
  const withClient = async (use) => {
    const client = connect(harness.member.protocolServers[0]!.address);
    return use(client).finally(() => client.close());
  };
  const listServices = () =>
    withClient(async (it) =>
      (await it.services()).map(({ service, reason }) => `${service} ${reason}`),
    );
  for (const name of ['called', 'uncalled'])
    await withClient((client) => client.register(name, { address: '127.0.0.1', port: 1 }));

  for (let i = 0; i < 3; i++) {
    await withClient(async (client) => {
      const view = await client.discover('called').ready({ min: 0 });
      for (let call = 0; call < 100; call++) expect(() => view.acquire()).toThrow();
    });
    await time.advance(30_000);
  }
  expect(await listServices()).toEqual(['called none_up']);
  await time.advance(125_000);
  expect(await listServices()).toEqual([]);
});
