/**
 * Tests access rules on a member: which requests are denied, and what happens to connected clients
 * when a rule changes.
 */
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../../src/common/model/access.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { Tuning } from '../../../../src/server/member/tuning-parameters.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { create, set } from '../../../support/state/driver.js';
import { SingleMemberCluster, type TestClient } from './support.js';

const roleBinding = (...roles: string[]): Rule => ({ kind: 'holder', roles });
const mode = (name: 'open' | 'report' | 'enforce'): Rule => ({ kind: 'mode', mode: name });
const ADMIN = { identities: ['cert:root'] };

/** Starts a cluster with a node /a, an admin, and a user (ann) who may read /a. */
function setUp(tuning: Partial<Tuning> = {}) {
  const solo = SingleMemberCluster.elected(tuning);
  const admin = solo.connect(ADMIN);
  const setRule = (name: string, definition: Rule) => {
    apply(solo, admin, { kind: 'setRule', name, rule: definition, actor: 'ann', reason: '' });
  };
  apply(solo, admin, create('/a'));
  setRule('cert:root', roleBinding('admin'));
  setRule('reader', { kind: 'role', grants: ['read /a'] });
  setRule('cert:ann', roleBinding('reader'));
  return { solo, admin, rule: setRule };
}

function apply(solo: SingleMemberCluster, client: TestClient, body: CommandBody): void {
  const id = client.write(body);
  solo.turn();
  const [response] = client.takeDeliveries();
  if (response?.startsWith(`${id} `) !== true || /[A-Z]{3}/.test(response))
    throw new Error(response);
}

describe('access rules in enforce mode', () => {
  it('in enforce mode a client can do what its roles allow and nothing else', () => {
    const { solo, rule } = setUp();
    rule('', mode('enforce'));
    const ann = solo.connect({ identities: ['cert:ann'] });
    const requestIds = [ann.read('/a'), ann.read('/b'), ann.write(set('/a', 'x'))];
    solo.turn();
    expect(ann.deliveries).toMatchObject([
      { id: requestIds[0], result: { type: 'node' } },
      { id: requestIds[1], result: { type: 'denied', subject: mentioning('cert:ann', 'read /b') } },
      {
        id: requestIds[2],
        outcome: { code: 'DENIED', detail: mentioning('cert:ann', 'write /a') },
      },
    ]);
  });

  it('a client without any role is denied before anything is proposed to the log', () => {
    const { solo, rule } = setUp();
    rule('', mode('enforce'));
    const unauthorized = solo.connect({ identities: ['ip:10.0.0.1'] });
    const { revision } = solo.core.tree;
    const requestIds = [
      unauthorized.write(create('/x')),
      unauthorized.open(1),
      unauthorized.watch('/a'),
    ];
    solo.turn();
    expect(unauthorized.takeDeliveries()).toEqual(requestIds.map((id) => `${id} DENIED`));
    expect(solo.core.tree.revision).toBe(revision);
  });

  it('a rule change does not disconnect a client that has yet to authenticate', () => {
    const { solo, admin, rule } = setUp();
    rule('', mode('enforce'));
    const name = 'ip:10.0.0.1';
    const client = solo.connect({ identities: [name] });
    client.attachment.identify([name]);
    const isEvicted = (): boolean => {
      solo.advance(200);
      return client.takeDeliveries().includes('evicted');
    };
    rule('cert:bob', roleBinding('reader'));
    expect(isEvicted()).toBe(false);
    rule(name, roleBinding('reader'));
    expect(isEvicted()).toBe(false);
    admin.takeDeliveries();
    apply(solo, admin, { kind: 'removeRule', ruleKind: 'holder', name, actor: 'ann', reason: '' });
    expect(isEvicted()).toBe(true);
  });

  it('a rule change disconnects only the clients that lose permission for their watches', () => {
    const { solo, rule } = setUp();
    const [ann, unauthorized] = [['cert:ann'], ['ip:10.0.0.1']].map((identities) => {
      const client = solo.connect({ identities });
      client.watch('/a');
      return client;
    });
    solo.advance(200);
    const takeDisconnects = () =>
      [ann!, unauthorized!].map((client) => client.takeDeliveries().includes('evicted'));
    takeDisconnects();
    rule('', mode('enforce'));
    solo.advance(200);
    expect(takeDisconnects()).toEqual([false, true]);
    unauthorized!.attachment.close('local');
    rule('cert:ann', roleBinding('service'));
    solo.advance(200);
    expect(takeDisconnects()).toEqual([true, false]);
  });
});

describe.each([
  { kind: 'live', isBlocked: false, tuning: {} },
  { kind: 'lagging', isBlocked: true, tuning: {} },
  { kind: 'resyncing', isBlocked: true, tuning: { historyEventsMax: 1 } },
])(
  'a $kind watch whose permission is revoked and granted between two session ticks',
  ({ isBlocked, tuning }) => {
    it('is evicted, and neither skips events nor gets an empty snapshot', () => {
      const { solo, admin, rule } = setUp(tuning);
      rule('', mode('enforce'));
      const ann = solo.connect({ identities: ['cert:ann'] });
      ann.watch('/a');
      solo.advance(200);
      if (isBlocked) {
        ann.bufferedBytes = Number.POSITIVE_INFINITY;
        apply(solo, admin, create('/a/first'));
      }
      ann.takeDeliveries();
      admin.takeDeliveries();
      rule('cert:ann', roleBinding('service'));
      for (const name of ['x', 'y', 'z']) apply(solo, admin, create(`/a/${name}`));
      ann.bufferedBytes = 0;
      ann.attachment.drained();
      solo.turn();
      rule('cert:ann', roleBinding('reader'));
      solo.advance(200);
      const expected = isBlocked ? ['created /a/first', 'evicted'] : ['evicted'];
      expect(ann.takeDeliveries().slice(0, expected.length)).toEqual(expected);
    });
  },
);

it('in report mode requests without permission succeed and the missing permission is reported', () => {
  const { solo, rule } = setUp();
  rule('', mode('report'));
  const ann = solo.connect({ identities: ['cert:ann'] });
  const requestIds = [ann.read('/b'), ann.write(set('/a', 'x'))];
  solo.turn();
  expect(ann.takeDeliveries()).toEqual([`${requestIds[0]} absent`, `${requestIds[1]} set`]);
  expect(solo.denials).toEqual([
    {
      identities: ['cert:ann'],
      reason: 'cert:ann does not have the permission "read /b"',
      isRefused: false,
    },
    {
      identities: ['cert:ann'],
      reason: 'cert:ann does not have the permission "write /a"',
      isRefused: false,
    },
  ]);
});

it('switching to report mode reports an existing watch that lacks permission, without disconnecting it', () => {
  const { solo, rule } = setUp();
  const unauthorized = solo.connect({ identities: ['ip:10.0.0.1'] });
  unauthorized.watch('/a');
  solo.advance(200);
  unauthorized.takeDeliveries();
  rule('', mode('report'));
  solo.advance(200);
  expect(unauthorized.takeDeliveries()).not.toContain('evicted');
  expect(solo.denials).toEqual([
    {
      identities: ['ip:10.0.0.1'],
      reason: 'ip:10.0.0.1 does not have the permission "read /a"',
      isRefused: false,
    },
  ]);
});
