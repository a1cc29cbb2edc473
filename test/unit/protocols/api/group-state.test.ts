/** Tests that a member's copy of a group plans only when it must, and within its limit. */
import { expect, test } from 'vitest';
import { formatKeyList } from '../../../../src/common/model/group-nodes.js';
import type { NodeStat } from '../../../../src/common/model/node.js';
import { GroupState } from '../../../../src/protocols/api/groups/rules/group-state.js';
import { GROUP_LISTED_KEYS_MAX } from '../../../../src/protocols/api/groups/rules/limits.js';

function setUp() {
  const group = new GroupState('/g');
  let revision = 0;
  const apply = (name: string, text: string, isDeleted = false): void => {
    const stat = {
      kind: 'ephemeral',
      owner: 1,
      createRevision: ++revision,
      ordinal: 0,
    } as NodeStat;
    group.apply({ path: `/g/${name}`, stat, data: Buffer.from(text) }, isDeleted);
  };
  const join = (id: string, hash: string, list: string): void => {
    apply(id, '');
    if (!group.lists.has(hash)) apply(`shares/${hash}`, list);
    apply(`shares/${hash}/${id}`, '');
  };
  return { group, apply, join, replan: () => void [...group.replan()] };
}

test('a planned move needs no new plan, and concerns only its two participants', () => {
  const { group, apply, join, replan } = setUp();
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  join('p1', 'h', formatKeyList(keys));
  for (const key of keys) apply(`keys/${key}`, 'p1');
  for (const id of ['p2', 'p3']) join(id, 'h', '');
  replan();
  for (const [key, receiver] of [...group.moves]) {
    group.takeChangedKeys();
    apply(`keys/${key}`, 'p1', true);
    apply(`keys/${key}`, receiver);
    const changed = group.takeChangedKeys();
    expect([...changed.keys()].map((id) => [id, ...changed.get(id)])).toEqual([
      ['p1', key],
      [receiver, key],
    ]);
  }
  expect([group.isPlanStale, group.moves.size]).toEqual([false, 0]);
  apply('keys/a', '', true);
  expect(group.isPlanStale).toBe(true);
});

test('a list beyond the limit of the group, or one that is no list, gives its participant no key', () => {
  const { group, join, replan } = setUp();
  const tooMany = Array.from({ length: GROUP_LISTED_KEYS_MAX }, (_, i) => `${i}`);
  join('first', 'short', '["a","b"]');
  join('garbled', 'garbled', '{');
  join('long', 'long', JSON.stringify(tooMany));
  join('last', 'short', '');
  replan();
  expect([...group.plannedHashes.keys()]).toEqual(['first', 'garbled', 'last']);
  expect([...group.moves.values()]).toEqual(['first', 'last']);
});
