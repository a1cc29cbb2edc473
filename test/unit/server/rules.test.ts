/**
 * Tests access rules on a member: which requests are denied, and what happens to connected clients
 * when a rule changes.
 */
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import type { CommandBody } from '../../../src/model/command.js';
import { mentioning } from '../../support/errors.js';
import { create, set } from '../../support/state/driver.js';
import { Solo, type TestClient } from './support.js';

const holder = (...roles: string[]): Rule => ({ kind: 'holder', roles });
const mode = (name: 'open' | 'report' | 'enforce'): Rule => ({ kind: 'mode', mode: name });
const ADMIN = { identities: ['cert:root'] };

/** Starts a cluster with a node /a, an admin, and a user (ann) who may read /a. */
function begin() {
  const solo = Solo.led();
  const admin = solo.connect(ADMIN);
  const rule = (name: string, wanted: Rule) => {
    apply(solo, admin, { kind: 'setRule', name, rule: wanted, actor: 'ann', reason: '' });
  };
  apply(solo, admin, create('/a'));
  rule('cert:root', holder('admin'));
  rule('reader', { kind: 'role', grants: ['read /a'] });
  rule('cert:ann', holder('reader'));
  return { solo, admin, rule };
}

function apply(solo: Solo, client: TestClient, body: CommandBody): void {
  const id = client.write(body);
  solo.turn();
  const [answer] = client.take();
  if (answer?.startsWith(`${id} `) !== true || /[A-Z]{3}/.test(answer)) throw new Error(answer);
}

describe('access rules in enforce mode', () => {
  it('in enforce mode a client can do what its roles allow and nothing else', () => {
    const { solo, rule } = begin();
    rule('', mode('enforce'));
    const ann = solo.connect({ identities: ['cert:ann'] });
    const asked = [ann.read('/a'), ann.read('/b'), ann.write(set('/a', 'x'))];
    solo.turn();
    expect(ann.deliveries).toMatchObject([
      { id: asked[0], answer: { type: 'node' } },
      { id: asked[1], answer: { type: 'denied', what: mentioning('cert:ann', 'read /b') } },
      { id: asked[2], outcome: { code: 'DENIED', detail: mentioning('cert:ann', 'write /a') } },
    ]);
  });

  it('a client without any role is denied before anything is proposed to the log', () => {
    const { solo, rule } = begin();
    rule('', mode('enforce'));
    const stranger = solo.connect({ identities: ['ip:10.0.0.1'] });
    const { revision } = solo.core.tree;
    const asked = [stranger.write(create('/x')), stranger.open(1), stranger.watch('/a')];
    solo.turn();
    expect(stranger.take()).toEqual(asked.map((id) => `${id} DENIED`));
    expect(solo.core.tree.revision).toBe(revision);
  });

  it('a rule change disconnects only the clients that lose permission for their watches', () => {
    const { solo, rule } = begin();
    const [ann, stranger] = [['cert:ann'], ['ip:10.0.0.1']].map((identities) => {
      const client = solo.connect({ identities });
      client.watch('/a');
      return client;
    });
    solo.pass(200);
    const heard = () => [ann!, stranger!].map((client) => client.take().includes('dismissed'));
    heard();
    rule('', mode('enforce'));
    solo.pass(200);
    expect(heard()).toEqual([false, true]);
    stranger!.attachment.close('local');
    rule('cert:ann', holder('service'));
    solo.pass(200);
    expect(heard()).toEqual([true, false]);
  });
});

it('in report mode requests without permission succeed and the missing permission is reported', () => {
  const { solo, rule } = begin();
  rule('', mode('report'));
  const ann = solo.connect({ identities: ['cert:ann'] });
  const asked = [ann.read('/b'), ann.write(set('/a', 'x'))];
  solo.turn();
  expect(ann.take()).toEqual([`${asked[0]} absent`, `${asked[1]} set`]);
  expect(solo.lacks).toEqual([
    { identities: ['cert:ann'], why: 'cert:ann lacks "read /b"', isRefused: false },
    { identities: ['cert:ann'], why: 'cert:ann lacks "write /a"', isRefused: false },
  ]);
});

it('switching to report mode reports an existing watch that lacks permission, without disconnecting it', () => {
  const { solo, rule } = begin();
  const stranger = solo.connect({ identities: ['ip:10.0.0.1'] });
  stranger.watch('/a');
  solo.pass(200);
  stranger.take();
  rule('', mode('report'));
  solo.pass(200);
  expect(stranger.take()).not.toContain('dismissed');
  expect(solo.lacks).toEqual([
    { identities: ['ip:10.0.0.1'], why: 'ip:10.0.0.1 lacks "read /a"', isRefused: false },
  ]);
});
