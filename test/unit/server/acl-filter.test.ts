/**
 * Tests ACL enforcement at watch delivery (contract W11). A client that may not read a node
 * receives neither its data nor notice of its changes, even if the ACL changes while the watch is
 * open (compare ZooKeeper's CVE-2024-23944).
 */
import { describe, expect, it } from 'vitest';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../src/model/limits.js';
import type { WatchScope } from '../../../src/server/service.js';
import { create, remove, set } from '../../support/state/driver.js';
import { ANN, begin, everything, join, onlyAnn, SECRET, setAcl } from './closed-nodes.js';
import { rev, type TestClient } from './support.js';

function watch(
  client: TestClient,
  path: string,
  scope: WatchScope,
  start: 'now' | 'snapshot' | number = 'now',
): void {
  const from = typeof start === 'number' ? rev(start) : start;
  const request = { type: 'watch', id: 900, timeoutMs: 0, watch: 1 } as const;
  client.submit({ ...request, path, scope, start: from });
}

describe('a watch', () => {
  const scopes = ['node', 'children', 'subtree'] as const;

  it.each(scopes)('a watch on a node that the client may not read is rejected with DENIED (%s)', (scope) => {
    const { solo } = begin();
    const stranger = join(solo, []);
    watch(stranger, '/a/closed', scope, 'snapshot');
    solo.turn();
    expect(stranger.take()).toEqual(['900 DENIED']);
  });

  it.each(scopes)('a live watch delivers no events for nodes that the client may not read (%s)', (scope) => {
    const { solo, admin } = begin();
    const [stranger, ann] = [join(solo, []), join(solo, ANN)];
    for (const client of [stranger, ann]) watch(client, '/a', scope, 'snapshot');
    solo.turn();
    admin.write(set('/a/closed', 'more secret'));
    admin.write(set('/a/open', 'x'));
    admin.write(remove('/a/closed'));
    solo.turn();
    expect(everything(stranger)).not.toContain('closed');
    expect(everything(stranger)).not.toContain('secret');
    if (scope === 'node') return;
    expect(everything(ann)).toContain('more secret');
    expect(stranger.take()).toContain('changed /a/open');
    expect(ann.take()).toContain('deleted /a/closed');
  });

  it('a names watch needs only permission to list, and reports creates and deletes without data', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    const live = join(solo, []);
    watch(live, '/a', 'names');
    solo.turn();
    admin.write(create('/a/hidden', { data: SECRET, acl: onlyAnn }));
    admin.write(set('/a/hidden', 'more secret'));
    admin.write(remove('/a/hidden'));
    solo.turn();
    const late = join(solo, []);
    watch(late, '/a', 'names', start);
    const shown = join(solo, []);
    watch(shown, '/a', 'names', 'snapshot');
    solo.pass(30);
    for (const client of [live, late, shown]) expect(everything(client)).not.toContain('secret');
    for (const client of [live, late])
      expect(client.take()).toEqual(['900 done', 'created /a/hidden', 'deleted /a/hidden']);
    expect(shown.take()).toEqual(['900 done', 'complete [/a/open /a/closed]']);
    admin.write(setAcl('/a', onlyAnn));
    admin.write(create('/a/other'));
    solo.turn();
    expect(live.take()).toEqual([]);
  });

  it('a watch that catches up from the event history omits nodes that the client may not read', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    admin.write(set('/a/closed', 'more secret'));
    admin.write(set('/a/open', 'x'));
    admin.write(remove('/a/closed'));
    solo.turn();
    const [stranger, ann] = [join(solo, []), join(solo, ANN)];
    for (const client of [stranger, ann]) watch(client, '/a', 'subtree', start);
    solo.pass(30);
    expect(everything(stranger)).not.toContain('closed');
    expect(stranger.take()).toContain('changed /a/open');
    expect(ann.take()).toContain('deleted /a/closed');
  });

  it('a watch that resumes after backpressure omits nodes that the client may not read', () => {
    const { solo, admin } = begin();
    const stranger = join(solo, []);
    watch(stranger, '/a', 'children');
    solo.turn();
    stranger.unsent = ATTACHMENT_UNSENT_BYTES_MAX + 1;
    for (let i = 0; i < 5; i++) {
      admin.write(set('/a/open', `${i}`));
      admin.write(set('/a/closed', `secret ${i}`));
      solo.turn();
    }
    stranger.unsent = 0;
    stranger.attachment.drained();
    solo.pass(30);
    expect(everything(stranger)).not.toContain('closed');
    expect(stranger.take().filter((text) => text === 'changed /a/open')).toHaveLength(5);
  });

  it('a watch applies ACL changes that are made while it is open', () => {
    const { solo, admin } = begin();
    const stranger = join(solo, []);
    watch(stranger, '/a', 'children');
    solo.turn();
    admin.write(setAcl('/a/open', onlyAnn));
    admin.write(set('/a/open', 'now secret'));
    solo.turn();
    expect(everything(stranger)).not.toContain('secret');
    admin.write(setAcl('/a/open', []));
    admin.write(set('/a/open', 'plain again'));
    solo.turn();
    expect(everything(stranger)).toContain('plain again');
  });

  it('a watch reveals no new child names after the ACL of the parent is restricted', () => {
    const { solo, admin } = begin();
    const [children, subtree] = [join(solo, []), join(solo, [])];
    watch(children, '/a', 'children');
    watch(subtree, '/a', 'subtree');
    solo.turn();
    admin.write(setAcl('/a', onlyAnn));
    admin.write(create('/a/later'));
    solo.turn();
    expect(everything(children) + everything(subtree)).not.toContain('later');
  });

  it('a subtree watch reveals no names below a node that the client may not list', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    const [live, ann] = [join(solo, []), join(solo, ANN)];
    for (const client of [live, ann]) watch(client, '/a', 'subtree', 'snapshot');
    solo.turn();
    admin.write(create('/a/closed/below'));
    admin.write(create('/a/closed/below/deep'));
    admin.write(create('/a/open/below'));
    solo.turn();
    const [late, shown] = [join(solo, []), join(solo, [])];
    watch(late, '/a', 'subtree', start);
    watch(shown, '/a', 'subtree', 'snapshot');
    solo.pass(30);
    for (const client of [live, late, shown]) {
      expect(everything(client)).toContain('/a/open/below');
      expect(everything(client)).not.toContain('closed');
    }
    expect(everything(ann)).toContain('/a/closed/below/deep');
  });

  it.each(['deleteTree', 'one by one'])('a subtree watch reveals no restricted names when the whole subtree is deleted (%s)', (way) => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    const [live, late] = [join(solo, []), join(solo, [])];
    watch(live, '/a', 'subtree');
    solo.turn();
    admin.write(create('/a/closed/below'));
    admin.write(create('/a/open/below'));
    if (way === 'deleteTree') admin.write({ kind: 'deleteTree', path: '/a' });
    else
      for (const path of ['/a/closed/below', '/a/closed', '/a/open/below', '/a/open', '/a'])
        admin.write(remove(path));
    solo.turn();
    watch(late, '/a', 'subtree', start);
    solo.pass(30);
    for (const client of [live, late]) {
      expect(everything(client)).toContain('/a/open/below');
      expect(everything(client)).not.toContain('closed');
    }
  });

  it('a watch reports the deletion of a readable node, even if an earlier node at that path was restricted', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    const [live, late] = [join(solo, []), join(solo, [])];
    watch(live, '/a', 'children');
    solo.turn();
    for (const body of [remove('/a/closed'), create('/a/closed'), remove('/a/closed')])
      admin.write(body);
    solo.turn();
    watch(late, '/a', 'children', start);
    solo.pass(30);
    for (const client of [live, late]) {
      const told = client.take().filter((text) => text.includes('/a/closed'));
      expect(told).toEqual(['created /a/closed', 'deleted /a/closed']);
    }
  });

  it('a resumed watch reports the deletion of a node it saw, but not a restricted node later created at that path', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    admin.write(remove('/a/open'));
    admin.write(create('/a/open', { acl: onlyAnn }));
    admin.write(remove('/a/open'));
    solo.turn();
    const late = join(solo, []);
    watch(late, '/a', 'children', start);
    solo.pass(30);
    expect(late.take().filter((text) => text.includes('/a/open'))).toEqual(['deleted /a/open']);
  });

  it('a watch reports the deletion of nodes it saw when the same transaction recreates them as restricted', () => {
    const { solo, admin } = begin();
    admin.write(create('/a/open/below'));
    solo.turn();
    const start = solo.core.tree.revision;
    const [live, late] = [join(solo, []), join(solo, [])];
    watch(live, '/a', 'subtree');
    solo.turn();
    const gone = ['/a/open/below', '/a/open'].map((path) => remove(path));
    const again = [create('/a/open', { acl: onlyAnn }), create('/a/open/below', { data: SECRET })];
    admin.write({ kind: 'transact', guards: [], operations: [...gone, ...again] });
    solo.turn();
    watch(late, '/a', 'subtree', start);
    solo.pass(30);
    for (const client of [live, late]) {
      expect(everything(client)).not.toContain('secret');
      const told = client.take().filter((text) => text.includes('/a/open'));
      expect(told).toEqual(['deleted /a/open/below, deleted /a/open']);
    }
  });

  it('a resumed watch omits data written before a node was restricted, since the node may still hold it', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    admin.write(set('/a/open', 'not for all'));
    admin.write(setAcl('/a/open', onlyAnn));
    solo.turn();
    const stranger = join(solo, []);
    watch(stranger, '/a', 'children', start);
    solo.pass(30);
    expect(everything(stranger)).not.toContain('not for all');
  });

  it('a resumed watch does not get a batch that another watch received before the ACL was restricted', () => {
    const { solo, admin } = begin();
    const start = solo.core.tree.revision;
    const operations = [set('/a/open', 'not for all'), set('/a/closed', 'x')];
    admin.write({ kind: 'transact', guards: [], operations });
    solo.turn();
    const [early, late] = [join(solo, []), join(solo, [])];
    watch(early, '/a', 'children', start);
    solo.pass(30);
    expect(everything(early)).toContain('not for all');
    admin.write(setAcl('/a/open', onlyAnn));
    solo.turn();
    watch(late, '/a', 'children', start);
    solo.pass(30);
    expect(everything(late)).not.toContain('not for all');
  });

  it('a large watch snapshot omits every node that the client may not read', () => {
    const { solo, admin } = begin();
    for (let i = 0; i < 2_500; i++)
      admin.write(create(`/a/${i}`, i % 2 === 0 ? { acl: onlyAnn } : {}));
    solo.turn();
    const stranger = join(solo, []);
    watch(stranger, '/a', 'children', 'snapshot');
    solo.pass(60);
    const shown = stranger.deliveries.flatMap((one) => (one.type === 'snapshot' ? one.nodes : []));
    expect(shown).toHaveLength(1_251);
    expect(stranger.deliveries.at(-1)).toBeDefined();
    const last = stranger.deliveries.findLast(({ type }) => type === 'snapshot');
    expect(last).toMatchObject({ complete: true });
  });
});

describe('sharing of filtered event batches', () => {
  const batchOf = (client: TestClient) => {
    const events = client.deliveries.find((one) => one.type === 'events');
    return events?.type === 'events' ? events.batch : undefined;
  };

  it('an event batch without ACLs is shared by all watchers, whatever their identities', () => {
    const { solo, admin } = begin();
    const clients = [join(solo, []), join(solo, ANN), join(solo, ['user:bob'])];
    for (const client of clients) watch(client, '/a', 'children');
    solo.turn();
    admin.write(set('/a/open', 'x'));
    solo.turn();
    expect(new Set(clients.map(batchOf)).size).toBe(1);
  });

  it('an event batch is not shared between identity lists that are equal only when joined into a string', () => {
    const { solo, admin } = begin();
    const both = ['user:bob', ...ANN];
    const clients = [join(solo, both), join(solo, [both.join('\n')])];
    for (const client of clients) watch(client, '/a', 'children');
    solo.turn();
    admin.write(set('/a/closed', 'x'));
    solo.turn();
    expect(clients.map((client) => client.take().slice(1))).toEqual([['changed /a/closed'], []]);
  });

  it('an event batch with ACLs is shared by all watchers that have the same identities', () => {
    const { solo, admin } = begin();
    const anns = [join(solo, ANN), join(solo, ANN)];
    const strangers = [join(solo, []), join(solo, [])];
    for (const client of [...anns, ...strangers]) watch(client, '/a', 'children');
    solo.turn();
    const operations = [set('/a/open', 'x'), set('/a/closed', 'y')];
    admin.write({ kind: 'transact', guards: [], operations });
    solo.turn();
    expect(batchOf(anns[0]!)?.events).toHaveLength(2);
    expect(batchOf(anns[1]!)).toBe(batchOf(anns[0]!));
    expect(batchOf(strangers[0]!)?.events).toHaveLength(1);
    expect(batchOf(strangers[1]!)).toBe(batchOf(strangers[0]!));
  });
});
