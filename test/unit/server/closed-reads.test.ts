/**
 * Tests ACL enforcement on reads: a direct read of an unreadable node is denied, and listings omit
 * unreadable data.
 */
import { describe, expect, it } from 'vitest';
import type { Query } from '../../../src/server/query.js';
import { create, register } from '../../support/state/driver.js';
import { ANN, ask, begin, everything, join, onlyAnn, setAcl } from './closed-nodes.js';

describe('ACLs on reads', () => {
  const page = { after: '', limit: 0, withData: true } as const;
  const place = { service: 'web', after: undefined, limit: 0 } as const;
  const refused: readonly Query[] = [
    { type: 'get', path: '/a/closed' },
    { type: 'acl', path: '/a/closed' },
    { type: 'names', path: '/a/closed' },
    { type: 'count', path: '/a/closed' },
    { type: 'list', path: '/a/closed', ...page },
    { type: 'subtree', path: '/a/closed', ...page },
    { type: 'instances', ...place },
    { type: 'service', service: 'web' },
    { type: 'departures', service: 'web', id: '' },
    { type: 'departures', service: 'web', id: 'x' },
    { type: 'suspects', service: 'web', after: '', limit: 0 },
    { type: 'overrides', service: 'web', after: '', limit: 0 },
  ];

  it.each(refused)('a $type query is denied when the client lacks READ permission', (query) => {
    const { solo, admin } = begin();
    admin.write(register('web', 'x', { isStatic: true }));
    admin.write(setAcl('/services/web', onlyAnn));
    admin.write(setAcl('/services/web/x', onlyAnn));
    solo.turn();
    const stranger = join(solo, []);
    expect(ask(solo, stranger, query)).toMatchObject({ answer: { type: 'denied' } });
    expect(everything(stranger)).not.toContain('secret');
    expect(ask(solo, join(solo, ANN), query)).not.toMatchObject({ answer: { type: 'denied' } });
  });

  it.each(['list', 'subtree'] as const)('a %s query omits the data of nodes that the client may not read', (type) => {
    const { solo } = begin();
    const stranger = join(solo, []);
    ask(solo, stranger, { type, path: '/a', ...page });
    expect(everything(stranger)).toContain('plain');
    expect(everything(stranger)).not.toContain('secret');
    const ann = join(solo, ANN);
    ask(solo, ann, { type, path: '/a', ...page });
    expect(everything(ann)).toContain('secret');
  });

  it("a stat query needs READ on the node or on its parent, because the parent's listing also exposes the stat", () => {
    const { solo, admin } = begin();
    admin.write(create('/a/closed/open'));
    admin.write(create('/a/closed/shut', { acl: onlyAnn }));
    solo.turn();
    const stranger = join(solo, []);
    const look = (path: string) => {
      const delivery = ask(solo, stranger, { type: 'stat', path });
      return delivery?.type === 'answer' ? delivery.answer.type : undefined;
    };
    expect(['/a/closed', '/a/closed/open', '/a/closed/none'].map(look)).toEqual(
      Array(3).fill('stat'),
    );
    expect(look('/a/closed/shut')).toBe('denied');
    expect(everything(stranger)).not.toContain('secret');
  });

  it('a multi-read denies only the paths that the client may not read', () => {
    const { solo } = begin();
    const queries = ['/a/closed', '/a/open'].map((path) => ({ type: 'get', path }) as const);
    const found = ask(solo, join(solo, []), { type: 'several', queries });
    const answers = [
      { type: 'denied', what: '/a/closed' },
      { type: 'node', node: { path: '/a/open' } },
    ];
    expect(found).toMatchObject({ answer: { answers } });
  });

  it('details of a departed instance are hidden from a client that may not read its service', () => {
    const { solo, admin } = begin();
    admin.write(register('web', 'x', { isStatic: true }));
    admin.write(register('web', 'gone', { isStatic: true }));
    const override = { kind: 'setOverride', service: 'web', id: 'gone', until: 0 } as const;
    admin.write({ ...override, action: 'deregister', actor: 'ann', reason: 'a secret' });
    admin.write(setAcl('/services/web', onlyAnn));
    solo.turn();
    const stranger = join(solo, []);
    ask(solo, stranger, { type: 'departures', service: 'web', id: 'gone' });
    ask(solo, stranger, { type: 'departures', service: 'web', id: 'x' });
    ask(solo, stranger, { type: 'overrides', service: '', after: '', limit: 0 });
    ask(solo, stranger, { type: 'left', find: 'gone' });
    expect(everything(stranger)).not.toContain('secret');
    const ann = join(solo, ANN);
    for (const query of [
      { type: 'departures', service: 'web', id: 'gone' },
      { type: 'overrides', service: '', after: '', limit: 0 },
      { type: 'left', find: 'gone' },
    ] as const) {
      ask(solo, ann, query);
      expect(everything(ann)).toContain('secret');
    }
  });

  it('a session query omits ephemeral nodes whose parent the client may not list', () => {
    const { solo, admin } = begin();
    const owner = solo.connectSession(1);
    admin.write(create('/a/shut'));
    solo.turn();
    owner.write(create('/a/shut/hidden', { nodeKind: 'ephemeral' }), 1);
    solo.turn();
    admin.write(setAcl('/a/shut', onlyAnn));
    solo.turn();
    const { session } = owner;
    const query = { type: 'session', session, after: '', limit: 0 } as const;
    expect(ask(solo, join(solo, []), query)).toMatchObject({ answer: { paths: [] } });
    const all = { answer: { paths: ['/a/shut/hidden'] } };
    expect(ask(solo, join(solo, ANN), query)).toMatchObject(all);
  });

  it('a session query returns only the ephemeral nodes that the client may read', () => {
    const { solo } = begin();
    const owner = solo.connectSession(1);
    owner.write(create('/a/mine', { nodeKind: 'ephemeral' }), 1);
    owner.write(create('/a/hidden', { nodeKind: 'ephemeral', acl: onlyAnn }), 2);
    solo.turn();
    const { session } = owner;
    const query = { type: 'session', session, after: '', limit: 0 } as const;
    expect(ask(solo, join(solo, []), query)).toMatchObject({ answer: { paths: ['/a/mine'] } });
    const all = { answer: { paths: ['/a/hidden', '/a/mine'] } };
    expect(ask(solo, join(solo, ANN), query)).toMatchObject(all);
  });
});
