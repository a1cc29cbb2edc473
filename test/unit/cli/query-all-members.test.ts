/**
 * Tests querying every member. A member that does not respond must never be shown as having no
 * data.
 */
import { expect, test } from 'vitest';
import { callEachMember } from '../../../src/cli/cluster-status.js';
import type { Client } from '../../../src/client/index.js';
import { RollcallError } from '../../../src/common/model/errors.js';

const members = ['r1', 'r2', 'r3'].map((name) => ({ name, address: `${name}:8655` }));
const client = { members: () => Promise.resolve(members) } as unknown as Client;

test("a CLI query to all members fails with the members' error, reported once, when every member rejects it", async () => {
  const rejection = new RollcallError(
    'DENIED',
    'not permitted: token:web does not have the permission "operate"',
  );
  await expect(callEachMember(client, () => Promise.reject(rejection))).rejects.toBe(rejection);
});

test('unreachable members are listed alongside the responses of the other members', async () => {
  const result = await callEachMember(client, ({ member, endpoint }) =>
    member === 'r2' || endpoint === 'r2:8655'
      ? Promise.reject(new Error('too slow'))
      : Promise.resolve({ member }),
  );
  expect(result.responses).toHaveLength(2);
  expect(result.unreachableMembers).toEqual(['r2 (too slow)']);
});

test('queries a member at its own address when the connected member cannot forward the request', async () => {
  const unreachable = new RollcallError('UNAVAILABLE', 'no route to the member');
  const result = await callEachMember(client, ({ endpoint }) =>
    endpoint === undefined ? Promise.reject(unreachable) : Promise.resolve({ endpoint }),
  );
  expect(result).toEqual({
    responses: members.map(({ address }) => ({ endpoint: address })),
    unreachableMembers: [],
  });
});
