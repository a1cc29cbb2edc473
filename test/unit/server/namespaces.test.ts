/**
 * Tests namespace isolation on a member: each client sees what it would see alone in the cluster,
 * and nothing reveals that other namespaces exist.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import type { CommandBody } from '../../../src/model/command.js';
import type { AttachOptions } from '../../../src/server/service.js';
import { bytes, create, register, set, setQuota } from '../../support/state/driver.js';
import { type Act, act, perform, seenBy } from './namespace-acts.js';
import { Solo, type TestClient } from './support.js';

const BY = { actor: 'ann', reason: '' };
const created = (name: string) => ({ kind: 'createNamespace', name, ...BY }) as const;
const holder = (...roles: string[]): Rule => ({ kind: 'holder', roles });
const setRule = (name: string, rule: Rule) => ({ kind: 'setRule', name, rule, ...BY }) as const;
const ENFORCE = setRule('', { kind: 'mode', mode: 'enforce' });

class Shared {
  readonly solo = Solo.led();
  readonly #admin: TestClient;
  /** The revision at which the last namespace was created. */
  readonly since: number;

  constructor(names: readonly string[] = ['a', 'b']) {
    this.#admin = this.solo.connect({ identities: ['cert:root'] });
    for (const name of names) this.do(created(name));
    this.since = this.solo.core.tree.revision;
  }

  /**
   * Applies a write as the cluster admin, in the default namespace or the given one, and returns
   * its outcome.
   */
  do(body: CommandBody, namespace = ''): string {
    const who = { identities: ['cert:root'], namespace };
    const client = namespace === '' ? this.#admin : this.solo.connect(who);
    client.write(body);
    this.solo.turn();
    return client.take()[0]!.replace(/^\d+ /, '');
  }

  connect(options: Partial<AttachOptions>): TestClient {
    return this.solo.connect(options);
  }

  /** Sends one request from `client` and returns its response in short form. */
  answer(client: TestClient, ask: (client: TestClient) => number): string {
    client.take();
    ask(client);
    this.solo.turn();
    return client.take()[0]!.replace(/^\d+ /, '');
  }
}

/** Connects a client with its own session, whose first write has sequence number 1. */
function begin(solo: Solo, secret: number, namespace: string): TestClient {
  const client = solo.connect({ namespace });
  client.open(secret);
  solo.turn();
  return client;
}

interface Step {
  readonly who: number;
  readonly act: Act;
}

const NAMES = ['a', 'b', ''];
/** Number of property test runs. It is small because each run needs four clusters. */
const RUNS = 10;

/** Runs the steps of all three clients on one member, and returns what each client received. */
function together(steps: readonly Step[]): unknown[] {
  const { solo, since } = new Shared();
  const clients = NAMES.map((name, i) => begin(solo, i, name));
  const seqs = [0, 0, 0];
  for (const { who, act: wanted } of steps) {
    const seq = 'write' in wanted ? ++seqs[who]! : seqs[who]!;
    perform(clients[who]!, wanted, seq);
    solo.turn();
  }
  solo.core.tree.checkTree();
  return clients.map((client) => seenBy(client, since));
}

/**
 * Runs one client's steps in a separate cluster without the other clients, and returns what it
 * received.
 */
function alone(steps: readonly Step[], who: number): unknown {
  const { solo, since } = new Shared(NAMES[who] === '' ? ['a', 'b'] : []);
  const client = begin(solo, who, '');
  let seq = 0;
  for (const step of steps) {
    if (step.who !== who) continue;
    if ('write' in step.act) seq++;
    perform(client, step.act, seq);
    solo.turn();
  }
  return seenBy(client, since);
}

describe('a client in a namespace', () => {
  it('a client sees exactly what it would see alone, whatever clients in other namespaces do', () => {
    const step = fc.record({ who: fc.nat(2), act });
    fc.assert(
      fc.property(fc.array(step, { minLength: 50, maxLength: 150 }), (steps) => {
        expect(together(steps)).toEqual(NAMES.map((_, who) => alone(steps, who)));
      }),
      { numRuns: RUNS },
    );
  });

  it('a client cannot escape its namespace with a malformed path', () => {
    const shared = new Shared(['a', 'ab']);
    shared.do(create('/secret', { data: bytes('x') }), 'ab');
    for (const [namespace, path] of [
      ['a', 'b/secret'],
      ['a', '\x7fab/secret'],
      ['', '\x7fab/secret'],
      ['', '\x7fab'],
    ] as const) {
      const client = shared.connect({ namespace });
      expect(shared.answer(client, (one) => one.read(path))).toBe('absent');
      expect(shared.answer(client, (one) => one.watch(path))).toBe('INVALID_ARGUMENT');
      expect(shared.answer(client, (one) => one.write(set(path, 'y')))).toBe('INVALID_ARGUMENT');
    }
  });

  it('a nonexistent namespace and a forbidden one produce the same error', () => {
    const shared = new Shared();
    shared.do(setRule('cert:root', holder('admin')));
    shared.do(setRule('cert:ann', holder('service')), 'a');
    shared.do(ENFORCE);
    const said = (namespace: string) => {
      const client = shared.connect({ identities: ['cert:ann'], namespace });
      client.read('/x');
      client.watch('/x');
      client.open(7);
      client.write(create('/x'));
      shared.solo.turn();
      return JSON.stringify(client.deliveries);
    };
    expect(said('b')).toBe(said('c').replaceAll(/\bc\b/g, 'b'));
    const denial = /[^"]*(?:\\")?\bb\b(?:\\.|[^"])*/.exec(said('b'))![0];
    expect(denial).toMatchInlineSnapshot(`"there is no namespace \\"b\\" for cert:ann"`);
    expect(said('a')).not.toContain(denial.replace(/\bb\b/, 'a'));
  });

  it("a namespace's token is confined to that namespace, even when access rules are not enforced", () => {
    const shared = new Shared();
    shared.do(create('/x'), 'a');
    const identities = ['token:a/ci'];
    expect(shared.answer(shared.connect({ identities }), (one) => one.read('/x'))).toBe('there');
    const elsewhere = shared.connect({ identities, namespace: 'b' });
    expect(shared.answer(elsewhere, (one) => one.read('/x'))).toBe('DENIED');
    expect(shared.answer(elsewhere, (one) => one.write(create('/y')))).toBe('DENIED');
    const outside = shared.connect({ identities, namespace: 'default' });
    const refused = () => {
      expect(shared.answer(outside, (one) => one.write(create('/y')))).toBe('DENIED');
      expect(shared.answer(outside, (one) => one.read('/x'))).toBe('DENIED');
      expect(shared.answer(outside, (one) => one.watch('/x'))).toBe('DENIED');
    };
    refused();
    shared.do(setRule('cert:root', holder('admin')));
    // This wildcard applies only to tokens of the default namespace.
    shared.do(setRule('token:*', holder('admin')));
    shared.do(ENFORCE);
    refused();
    const elsewhereToo = shared.connect({ identities: ['token:a/ci'], namespace: 'b' });
    expect(shared.answer(elsewhereToo, (one) => one.write(create('/y')))).toBe('DENIED');
    const home = shared.connect({ identities });
    expect(shared.answer(home, (one) => one.write(create('/y')))).toBe('DENIED');
  });

  it("a token wildcard in a namespace's role binding matches only that namespace's tokens", () => {
    const shared = new Shared();
    shared.do(setRule('cert:root', holder('admin')));
    shared.do(setRule('token:*', holder('operator')), 'a');
    shared.do(ENFORCE);
    const may = (identity: string) => {
      const client = shared.connect({ identities: [identity], namespace: 'a' });
      return shared.answer(client, (one) => one.write(create('/n', { sequential: true })));
    };
    expect(['token:a/ci', 'token:ci', 'token:b/ci'].map(may)).toEqual([
      'created',
      'DENIED',
      'DENIED',
    ]);
    shared.do(setRule('token:ci', holder('operator')), 'a');
    expect(may('token:ci')).toBe('created');
  });
});

describe('access rules of a namespace', () => {
  it("a namespace's rules grant nothing in other namespaces, while a cluster admin has access to all", () => {
    const shared = new Shared();
    shared.do(setRule('cert:root', holder('admin')));
    shared.do(setRule('cert:ann', holder('operator')), 'a');
    shared.do(ENFORCE);
    const may = (identity: string, namespace: string) => {
      const client = shared.connect({ identities: [identity], namespace });
      return shared.answer(client, (one) => one.write(create('/n', { sequential: true })));
    };
    const who = ['cert:ann', 'cert:root'];
    expect(who.map((one) => NAMES.map((name) => may(one, name)))).toEqual([
      ['created', 'DENIED', 'DENIED'],
      ['created', 'created', 'created'],
    ]);
  });

  it("explaining access to a namespace admin reveals only that namespace's rules", () => {
    const shared = new Shared();
    shared.do(setRule('cert:root', holder('admin')));
    shared.do(setRule('cert:ann', holder('admin')), 'a');
    shared.do(setRule('cert:both', holder('admin')));
    shared.do(setRule('cert:both', holder('caller')), 'a');
    shared.do(ENFORCE);
    const asked = (who: string, about: string, verb: 'read' | 'admin') => {
      const client = shared.connect({ identities: [who], namespace: 'a' });
      client.ask({ type: 'explain', identities: [about], verb, path: '/services' });
      shared.solo.turn();
      return client.deliveries;
    };
    const said = (isAllowed: boolean) => [{ answer: { verdict: { isAllowed } } }];
    expect(asked('cert:ann', 'cert:root', 'admin')).toMatchObject(said(false));
    expect(asked('cert:ann', 'cert:both', 'admin')).toMatchObject(said(false));
    expect(asked('cert:ann', 'cert:both', 'read')).toMatchObject(said(true));
    expect(asked('cert:root', 'cert:both', 'admin')).toMatchObject(said(true));
    expect(JSON.stringify(asked('cert:ann', 'cert:root', 'read'))).toBe(
      JSON.stringify(asked('cert:ann', 'cert:nobody', 'read')).replaceAll('nobody', 'root'),
    );
  });

  it("a namespace admin can change that namespace's rules but not cluster-wide settings", () => {
    const shared = new Shared();
    shared.do(setRule('cert:root', holder('admin')));
    shared.do(setRule('cert:ann', holder('admin')), 'a');
    shared.do(ENFORCE);
    const ann = (namespace: string, body: CommandBody) => {
      const client = shared.connect({ identities: ['cert:ann'], namespace });
      return shared.answer(client, (one) => one.write(body));
    };
    expect(ann('a', setRule('cert:bob', holder('caller')))).toBe('done');
    expect(ann('', setRule('cert:bob', holder('caller')))).toBe('DENIED');
    expect(ann('a', setRule('', { kind: 'mode', mode: 'open' }))).toBe('INVALID_ARGUMENT');
    expect(ann('a', setQuota('/', { nodes: 5 }))).toBe('DENIED');
    expect(ann('a', setQuota('/x', { nodes: 5 }))).toBe('done');
    expect(ann('a', created('c'))).toBe('DENIED');
  });
});

describe('namespace lifecycle', () => {
  it('each namespace has its own quota', () => {
    const shared = new Shared();
    shared.do(setQuota('/', { nodes: 2 }), 'a');
    expect(shared.do(create('/x'), 'a')).toBe('created');
    expect(shared.do(create('/y'), 'a')).toBe('QUOTA_EXCEEDED');
    expect(shared.do(create('/y'), 'b')).toBe('created');
  });

  it('a namespace can be removed only without sessions, and a new one with the same name starts empty', () => {
    const shared = new Shared();
    const removed = (recursive = false) =>
      shared.do({ kind: 'removeNamespace', name: 'a', recursive, ...BY });
    shared.do(setRule('cert:ann', holder('admin')), 'a');
    shared.do(register('web', '1', { isStatic: true }), 'a');
    const client = begin(shared.solo, 1, 'a');
    expect(removed(true)).toBe('NOT_EMPTY');
    client.write({ kind: 'closeSession' }, 1);
    shared.solo.turn();
    expect(removed()).toBe('NOT_EMPTY');
    expect(removed(true)).toBe('done');
    expect(shared.answer(client, (one) => one.read('/'))).toBe('DENIED');
    shared.solo.core.tree.checkTree();
    shared.do(created('a'));
    const next = shared.connect({ namespace: 'a' });
    next.ask({ type: 'departures', service: 'web', id: '' });
    next.ask({ type: 'left', find: '' });
    next.ask({ type: 'audit', before: 0 as never, limit: 0, withValues: true });
    next.ask({ type: 'rules' });
    next.watch('/', 1);
    shared.solo.turn();
    expect(next.deliveries).toMatchObject([
      { answer: { departures: [] } },
      { answer: { departures: [] } },
      { answer: { entries: [] } },
      { answer: { rules: [] } },
      { outcome: { type: 'done' } },
      { type: 'snapshot', nodes: [], resync: true },
    ]);
  });

  it('the leader expires TTL nodes and overrides in every namespace', () => {
    const shared = new Shared();
    const { solo } = shared;
    for (const name of NAMES) shared.do(create('/t', { nodeKind: 'ttl', ttlMs: 3_000 }), name);
    shared.do(register('web', '1', { isStatic: true }), 'a');
    const until = 1_790_000_000_000 + solo.nowMs + 3_000;
    const drain = {
      kind: 'setOverride',
      action: 'drain',
      actor: 'ann',
      reason: '',
      until,
    } as const;
    shared.do({ ...drain, service: 'web', id: '1' }, 'a');
    const isThere = (name: string) =>
      shared.answer(shared.connect({ namespace: name }), (one) => one.read('/t'));
    expect(NAMES.map(isThere)).toEqual(['there', 'there', 'there']);
    solo.pass(6_000);
    expect(NAMES.map(isThere)).toEqual(['absent', 'absent', 'absent']);
    const client = shared.connect({ namespace: 'a' });
    client.ask({ type: 'audit', before: 0 as never, limit: 0, withValues: true });
    solo.turn();
    const acts = [
      { action: 'overrideExpired', subject: 'web/1', actor: 'ann' },
      { action: 'drain' },
    ];
    expect(client.deliveries).toMatchObject([{ answer: { entries: acts } }]);
    solo.core.tree.checkTree();
  });

  it('namespaces are created and listed from the default namespace only', () => {
    const shared = new Shared();
    expect(shared.do(created('c'), 'a')).toBe('DENIED');
    expect(shared.do(created('a'))).toBe('NODE_EXISTS');
    const client = shared.connect({});
    client.ask({ type: 'namespaces' });
    shared.solo.turn();
    expect(client.deliveries).toMatchObject([
      { answer: { namespaces: [{ name: '' }, { name: 'a', nodes: 0 }, { name: 'b' }] } },
    ]);
  });
});
