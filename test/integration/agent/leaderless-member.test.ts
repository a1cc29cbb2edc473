/** A member without a leader may have missed registrations, so its empty list proves nothing. */
import { expect, test } from 'vitest';
import { startAgentApis } from '../../support/agent/apis.js';
import { connect } from '../../support/client/connect.js';
import { startMembers } from '../../support/protocols/all-protocols.js';

test('the agent serves the stale list of a member without a leader, unless it is empty', async () => {
  const { time, members, listeners } = await startMembers(2);
  const { grpc } = listeners[0]!;
  const client = connect(grpc);
  for (const [i, service] of ['web', 'api'].entries())
    await client.register(
      service,
      { address: '127.0.0.1', port: i + 1 },
      { id: 'a', static: true },
    );
  await client.close();
  await time.advanceUntil(members[1]!.close());
  await time.advance(12_000);

  await using agent = await startAgentApis([grpc]);
  const lookUp = async (service: string) => {
    const response = await fetch(`http://${agent.at.http}/api/v1/services/${service}`);
    const { status, headers } = response;
    return { status, isStale: headers.has('age'), body: await response.json() };
  };
  await expect
    .poll(() => lookUp('web'))
    .toMatchObject({ status: 200, isStale: true, body: { instances: [{ id: 'a' }] } });
  expect(await lookUp('api')).toMatchObject({ status: 200, isStale: true });
  expect(await lookUp('missed')).toMatchObject({ status: 503 });
});
