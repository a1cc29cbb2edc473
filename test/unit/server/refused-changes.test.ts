/**
 * Tests large writes that access rules deny: how much log space they use, and what their senders
 * receive.
 */
import { expect, it } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import type { CommandBody } from '../../../src/model/command.js';
import { create, set } from '../../support/state/driver.js';
import { Solo } from './support.js';
import { Trio } from './trio.js';

const LARGE = 'x'.repeat(500_000);
const holder = (...roles: string[]): Rule => ({ kind: 'holder', roles });

/** Starts a cluster with enforced rules, in which ann may write only /a. */
function begin() {
  const solo = Solo.led();
  const admin = solo.connect({ identities: ['cert:root'] });
  const rule = (name: string, wanted: Rule) =>
    admin.write({ kind: 'setRule', name, rule: wanted, actor: '', reason: '' });
  for (const path of ['/a', '/b']) admin.write(create(path));
  rule('cert:root', holder('admin'));
  rule('writer', { kind: 'role', grants: ['write /a', 'read /'] });
  rule('cert:ann', holder('writer'));
  rule('', { kind: 'mode', mode: 'enforce' });
  solo.turn();
  const ann = solo.connect({ identities: ['cert:ann'] });
  ann.open(1);
  solo.turn();
  ann.take();
  return { solo, rule, ann };
}

/** Returns a function that reports the total bytes of all log entries written from now on. */
function logged(solo: Solo): () => number {
  let bytes = 0;
  const settle = solo.core.settle.bind(solo.core);
  solo.core.settle = () => {
    const effects = settle();
    for (const { write } of effects.persists)
      for (const run of write.runs) bytes += run.bytes.length;
    return effects;
  };
  return () => bytes;
}

it('a large denied write is logged without its body and keeps its order among other requests', () => {
  const { solo, ann } = begin();
  const bytes = logged(solo);
  const asked = [ann.write(set('/b', LARGE), 1), ann.write(set('/a', 'y'), 2), ann.read('/a')];
  solo.turn();
  expect(ann.take()).toEqual([`${asked[0]} DENIED`, `${asked[1]} set`, `${asked[2]} there`]);
  expect(bytes()).toBeLessThan(1_000);
  const why = 'cert:ann lacks "write /b"';
  expect(solo.lacks).toEqual([{ identities: ['cert:ann'], why, isRefused: true }]);
});

it('a large write is accepted if it was just permitted, even on a member that has not applied that rule yet', () => {
  const trio = new Trio();
  const [behind] = trio.followers;
  const admin = trio.connect(trio.leader, ['cert:root']);
  const write = (body: CommandBody) => {
    admin.write(body);
    trio.turn();
  };
  write(create('/b'));
  for (const [name, rule] of [
    ['cert:root', holder('admin')],
    ['cert:ann', holder('caller')],
    ['', { kind: 'mode', mode: 'enforce' }],
  ] as const)
    write({ kind: 'setRule', name, rule, actor: '', reason: '' });
  trio.pass(500);
  trio.cut.add(trio.idOf(behind!));
  write({ kind: 'setRule', name: 'cert:ann', rule: holder('operator'), actor: '', reason: '' });
  trio.cut.clear();
  const ann = trio.connect(behind!, ['cert:ann']);
  const asked = ann.write(set('/b', LARGE));
  trio.pass(500);
  expect(ann.take()).toContain(`${asked} set`);
});

it('a resent large write that was denied is denied again, even if it has been permitted since', () => {
  const { solo, rule, ann } = begin();
  ann.write(set('/b', LARGE), 1);
  solo.turn();
  rule('writer', { kind: 'role', grants: ['write /b'] });
  solo.turn();
  ann.take();
  const asked = [ann.write(set('/b', LARGE), 1), ann.write(set('/b', LARGE), 2)];
  solo.turn();
  expect(ann.take()).toEqual([`${asked[0]} DENIED`, `${asked[1]} set`]);
});

it('a large denied unary write does not block other unary calls', () => {
  const { solo } = begin();
  const ann = solo.connect({ identities: ['cert:ann'], ordered: false });
  const asked = [ann.write(set('/b', LARGE)), ann.write(set('/a', 'y'))];
  solo.turn();
  expect(ann.take().sort()).toEqual([`${asked[0]} DENIED`, `${asked[1]} set`]);
});

it('a large denied write and the writes behind it time out by their deadline when nothing can be committed', () => {
  const { solo, ann } = begin();
  solo.isPersisting = false;
  const asked = [ann.write(set('/b', LARGE), 1), ann.write(set('/a', 'y'), 2)];
  solo.pass(7_000);
  expect(ann.take().filter((each) => /^\d/.test(each))).toEqual(asked.map((id) => `${id} TIMEOUT`));
});
