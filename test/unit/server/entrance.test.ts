/**
 * Goal: writes are fair-queued, so a client that floods the member delays only itself. Writes on
 * each connection keep their order.
 */
import { expect, it } from 'vitest';
import { create, set } from '../../support/state/driver.js';
import { Solo, type TestClient } from './support.js';

const LARGE = 'x'.repeat(900_000);

function begin(): Solo {
  const solo = Solo.led();
  const client = solo.connect({ identities: [], ordered: false });
  for (const path of ['/a', '/b']) client.write(create(path));
  solo.turn();
  return solo;
}

/** Returns the revisions at which the client's writes were applied. */
function revisionsOf({ deliveries }: TestClient): readonly number[] {
  return deliveries.flatMap((each) => (each.type === 'outcome' ? [each.revision] : []));
}

it('a write overtakes the queued writes of a client that has many pending', () => {
  const solo = begin();
  const greedy = solo.connect({ identities: ['token:greedy'], ordered: false });
  const ann = solo.connect({ identities: ['token:ann'], ordered: false });
  for (let i = 0; i < 40; i++) greedy.write(set('/a', LARGE));
  ann.write(set('/b', 'y'));
  solo.pass(1_000);
  expect(revisionsOf(greedy)).toHaveLength(40);
  const earlier = revisionsOf(greedy).filter((revision) => revision < revisionsOf(ann)[0]!);
  expect(earlier.length).toBeLessThan(6);
});

it("a write waits for only one large write of another client, not for that client's whole backlog", () => {
  const solo = begin();
  const greedy = solo.connect({ identities: ['token:greedy'], ordered: false });
  const ann = solo.connect({ identities: ['token:ann'], ordered: false });
  for (let i = 0; i < 40; i++) greedy.write(set('/a', LARGE));
  ann.write(set('/b', 'y'));
  solo.pass(1_000);
  expect(revisionsOf(greedy)).toHaveLength(40);
  const earlier = revisionsOf(greedy).filter((revision) => revision < revisionsOf(ann)[0]!);
  expect(earlier).toHaveLength(1);
});

it('a client that fills the pending-write buffer gets OVERLOADED, while other clients are still served', () => {
  const solo = begin();
  const greedy = solo.connect({ identities: ['token:greedy'], ordered: false });
  const ann = solo.connect({ identities: ['token:ann'], ordered: false });
  for (let i = 0; i < 100; i++) greedy.write(set('/a', LARGE));
  const asked = ann.write(set('/b', 'y'));
  solo.pass(1_000);
  expect(greedy.take().some((each) => each.endsWith('OVERLOADED'))).toBe(true);
  expect(ann.take()).toEqual([`${asked} set`]);
});

it('writes on one connection keep their order even if the client authenticates in between', () => {
  const solo = begin();
  const greedy = solo.connect({ identities: ['token:greedy'], ordered: false });
  const client = solo.connect({ identities: ['ip:10.0.0.1'] });
  client.open(1);
  solo.turn();
  client.take();
  for (let i = 0; i < 10; i++) greedy.write(set('/a', LARGE));
  const asked = [];
  for (let seq = 1; seq <= 20; seq++) {
    if (seq === 10) client.attachment.identify(['ip:10.0.0.1', 'digest:ann:x']);
    asked.push(`${client.write(set('/b', 'z'.repeat(100_000)), seq)} set`);
  }
  solo.pass(1_000);
  expect(client.take().filter((each) => /^\d/.test(each))).toEqual(asked);
});
