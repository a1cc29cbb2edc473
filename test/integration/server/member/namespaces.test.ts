/**
 * Tests namespace isolation on a member: each client sees what it would see alone in the cluster,
 * and nothing reveals that other namespaces exist.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../../src/common/model/access.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { AttachOptions } from '../../../../src/server/member/member-api.js';
import { bytes, create, register, set, setQuota } from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';
import {
  type ClientAction,
  clientActionArbitrary,
  normalizeDeliveries,
  performAction,
} from '../../../unit/server/member/namespace-actions.js';
import { SingleMemberCluster, type TestClient } from '../../../unit/server/member/support.js';

const AUDIT_INFO = { actor: 'ann', reason: '' };
const createNamespace = (name: string) =>
  ({ kind: 'createNamespace', name, ...AUDIT_INFO }) as const;
const roleBinding = (...roles: string[]): Rule => ({ kind: 'holder', roles });
const setRule = (name: string, rule: Rule) =>
  ({ kind: 'setRule', name, rule, ...AUDIT_INFO }) as const;
const ENFORCE = setRule('', { kind: 'mode', mode: 'enforce' });

class NamespacedCluster {
  readonly solo = SingleMemberCluster.elected();
  readonly #admin: TestClient;
  /** The revision at which the last namespace was created. */
  readonly setupRevision: number;

  constructor(names: readonly string[] = ['a', 'b']) {
    this.#admin = this.solo.connect({ identities: ['cert:root'] });
    for (const name of names) this.writeAsAdmin(createNamespace(name));
    this.setupRevision = this.solo.core.tree.revision;
  }

  /**
   * Applies a write as the cluster admin, in the default namespace or the given one, and returns
   * its outcome.
   */
  writeAsAdmin(body: CommandBody, namespace = ''): string {
    const principal = { identities: ['cert:root'], namespace };
    const client = namespace === '' ? this.#admin : this.solo.connect(principal);
    client.write(body);
    this.solo.turn();
    return client.takeDeliveries()[0]!.replace(/^\d+ /, '');
  }

  connect(options: Partial<AttachOptions>): TestClient {
    return this.solo.connect(options);
  }

  /** Sends one request from `client` and returns its response in short form. */
  respondTo(client: TestClient, send: (client: TestClient) => number): string {
    client.takeDeliveries();
    send(client);
    this.solo.turn();
    return client.takeDeliveries()[0]!.replace(/^\d+ /, '');
  }
}

/** Connects a client with its own session, whose first write has sequence number 1. */
function connectWithSession(
  solo: SingleMemberCluster,
  secret: number,
  namespace: string,
): TestClient {
  const client = solo.connect({ namespace });
  client.open(secret);
  solo.turn();
  return client;
}

interface Step {
  readonly who: number;
  readonly act: ClientAction;
}

const NAMESPACES = ['a', 'b', ''];
/** Number of property test runs. It is small because each run starts four clusters. */
const RUNS = 10;

/** Runs the steps of all three clients on one member, and returns what each client received. */
function runTogether(steps: readonly Step[]): unknown[] {
  const { solo, setupRevision } = new NamespacedCluster();
  const clients = NAMESPACES.map((name, i) => connectWithSession(solo, i, name));
  const seqs = [0, 0, 0];
  for (const { who, act: action } of steps) {
    const seq = 'write' in action ? ++seqs[who]! : seqs[who]!;
    performAction(clients[who]!, action, seq);
    solo.turn();
  }
  checkTree(solo.core.tree);
  return clients.map((client) => normalizeDeliveries(client, setupRevision));
}

/**
 * Runs one client's steps in a separate cluster without the other clients, and returns what it
 * received.
 */
function runAlone(steps: readonly Step[], clientIndex: number): unknown {
  const { solo, setupRevision } = new NamespacedCluster(
    NAMESPACES[clientIndex] === '' ? ['a', 'b'] : [],
  );
  const client = connectWithSession(solo, clientIndex, '');
  let seq = 0;
  for (const step of steps) {
    if (step.who !== clientIndex) continue;
    if ('write' in step.act) seq++;
    performAction(client, step.act, seq);
    solo.turn();
  }
  return normalizeDeliveries(client, setupRevision);
}

describe('a client in a namespace', () => {
  it('a client sees exactly what it would see alone, whatever clients in other namespaces do', async () => {
    const step = fc.record({ who: fc.nat(2), act: clientActionArbitrary });
    await fc.assert(
      fc.property(fc.array(step, { minLength: 50, maxLength: 150 }), (steps) => {
        expect(runTogether(steps)).toEqual(
          NAMESPACES.map((_, clientIndex) => runAlone(steps, clientIndex)),
        );
      }),
      { numRuns: RUNS },
    );
  });

  it('a client cannot escape its namespace with a malformed path', () => {
    const cluster = new NamespacedCluster(['a', 'ab']);
    cluster.writeAsAdmin(create('/secret', { data: bytes('x') }), 'ab');
    for (const [namespace, path] of [
      ['a', 'b/secret'],
      ['a', '\x7fab/secret'],
      ['', '\x7fab/secret'],
      ['', '\x7fab'],
    ] as const) {
      const client = cluster.connect({ namespace });
      expect(cluster.respondTo(client, (sender) => sender.read(path))).toBe('absent');
      expect(cluster.respondTo(client, (sender) => sender.watch(path))).toBe('INVALID_ARGUMENT');
      expect(cluster.respondTo(client, (sender) => sender.write(set(path, 'y')))).toBe(
        'INVALID_ARGUMENT',
      );
    }
  });

  it('a nonexistent namespace and a forbidden one produce the same error', () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('cert:ann', roleBinding('service')), 'a');
    cluster.writeAsAdmin(ENFORCE);
    const responsesIn = (namespace: string) => {
      const client = cluster.connect({ identities: ['cert:ann'], namespace });
      client.read('/x');
      client.watch('/x');
      client.open(7);
      client.write(create('/x'));
      cluster.solo.turn();
      return JSON.stringify(client.deliveries);
    };
    expect(responsesIn('b')).toBe(responsesIn('c').replaceAll(/\bc\b/g, 'b'));
    const denial = /[^"]*(?:\\")?\bb\b(?:\\.|[^"])*/.exec(responsesIn('b'))![0];
    expect(denial).toMatchInlineSnapshot(
      `"namespace \\"b\\" does not exist or is not accessible to cert:ann"`,
    );
    expect(responsesIn('a')).not.toContain(denial.replace(/\bb\b/, 'a'));
  });

  it("a namespace's token is confined to that namespace, even when access rules are not enforced", () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(create('/x'), 'a');
    const identities = ['token:a/ci'];
    expect(cluster.respondTo(cluster.connect({ identities }), (sender) => sender.read('/x'))).toBe(
      'there',
    );
    const inOtherNamespace = cluster.connect({ identities, namespace: 'b' });
    expect(cluster.respondTo(inOtherNamespace, (sender) => sender.read('/x'))).toBe('DENIED');
    expect(cluster.respondTo(inOtherNamespace, (sender) => sender.write(create('/y')))).toBe(
      'DENIED',
    );
    const inDefaultNamespace = cluster.connect({ identities, namespace: 'default' });
    const expectDenied = () => {
      expect(cluster.respondTo(inDefaultNamespace, (sender) => sender.write(create('/y')))).toBe(
        'DENIED',
      );
      expect(cluster.respondTo(inDefaultNamespace, (sender) => sender.read('/x'))).toBe('DENIED');
      expect(cluster.respondTo(inDefaultNamespace, (sender) => sender.watch('/x'))).toBe('DENIED');
    };
    expectDenied();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    // A `token:*` binding in the default namespace does not match the tokens of other namespaces.
    cluster.writeAsAdmin(setRule('token:*', roleBinding('admin')));
    cluster.writeAsAdmin(ENFORCE);
    expectDenied();
    const inOtherNamespaceEnforced = cluster.connect({
      identities: ['token:a/ci'],
      namespace: 'b',
    });
    expect(
      cluster.respondTo(inOtherNamespaceEnforced, (sender) => sender.write(create('/y'))),
    ).toBe('DENIED');
    const inOwnNamespace = cluster.connect({ identities });
    expect(cluster.respondTo(inOwnNamespace, (sender) => sender.write(create('/y')))).toBe(
      'DENIED',
    );
  });

  it("a token wildcard in a namespace's role binding matches only that namespace's tokens", () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('token:*', roleBinding('operator')), 'a');
    cluster.writeAsAdmin(ENFORCE);
    const tryWrite = (identity: string) => {
      const client = cluster.connect({ identities: [identity], namespace: 'a' });
      return cluster.respondTo(client, (sender) =>
        sender.write(create('/n', { sequential: true })),
      );
    };
    expect(['token:a/ci', 'token:ci', 'token:b/ci'].map(tryWrite)).toEqual([
      'created',
      'DENIED',
      'DENIED',
    ]);
    cluster.writeAsAdmin(setRule('token:ci', roleBinding('operator')), 'a');
    expect(tryWrite('token:ci')).toBe('created');
  });
});

describe('access rules of a namespace', () => {
  it("a namespace's rules grant nothing in other namespaces, while a cluster admin has access to all", () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('cert:ann', roleBinding('operator')), 'a');
    cluster.writeAsAdmin(ENFORCE);
    const tryWrite = (identity: string, namespace: string) => {
      const client = cluster.connect({ identities: [identity], namespace });
      return cluster.respondTo(client, (sender) =>
        sender.write(create('/n', { sequential: true })),
      );
    };
    const identities = ['cert:ann', 'cert:root'];
    expect(
      identities.map((identity) => NAMESPACES.map((name) => tryWrite(identity, name))),
    ).toEqual([
      ['created', 'DENIED', 'DENIED'],
      ['created', 'created', 'created'],
    ]);
  });

  it("explaining access to a namespace admin reveals only that namespace's rules", () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('cert:ann', roleBinding('admin')), 'a');
    cluster.writeAsAdmin(setRule('cert:both', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('cert:both', roleBinding('caller')), 'a');
    cluster.writeAsAdmin(ENFORCE);
    const explainAccess = (caller: string, subject: string, verb: 'read' | 'admin') => {
      const client = cluster.connect({ identities: [caller], namespace: 'a' });
      client.sendQuery({ type: 'explain', identities: [subject], verb, path: '/services' });
      cluster.solo.turn();
      return client.deliveries;
    };
    const expectedDecision = (isAllowed: boolean) => [{ result: { verdict: { isAllowed } } }];
    expect(explainAccess('cert:ann', 'cert:root', 'admin')).toMatchObject(expectedDecision(false));
    expect(explainAccess('cert:ann', 'cert:both', 'admin')).toMatchObject(expectedDecision(false));
    expect(explainAccess('cert:ann', 'cert:both', 'read')).toMatchObject(expectedDecision(true));
    expect(explainAccess('cert:root', 'cert:both', 'admin')).toMatchObject(expectedDecision(true));
    expect(JSON.stringify(explainAccess('cert:ann', 'cert:root', 'read'))).toBe(
      JSON.stringify(explainAccess('cert:ann', 'cert:nobody', 'read')).replaceAll('nobody', 'root'),
    );
  });

  it("a namespace admin can change that namespace's rules but not cluster-wide settings", () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setRule('cert:root', roleBinding('admin')));
    cluster.writeAsAdmin(setRule('cert:ann', roleBinding('admin')), 'a');
    cluster.writeAsAdmin(ENFORCE);
    const writeAsAnn = (namespace: string, body: CommandBody) => {
      const client = cluster.connect({ identities: ['cert:ann'], namespace });
      return cluster.respondTo(client, (sender) => sender.write(body));
    };
    expect(writeAsAnn('a', setRule('cert:bob', roleBinding('caller')))).toBe('done');
    expect(writeAsAnn('', setRule('cert:bob', roleBinding('caller')))).toBe('DENIED');
    expect(writeAsAnn('a', setRule('', { kind: 'mode', mode: 'open' }))).toBe('INVALID_ARGUMENT');
    expect(writeAsAnn('a', setQuota('/', { nodes: 5 }))).toBe('DENIED');
    expect(writeAsAnn('a', setQuota('/x', { nodes: 5 }))).toBe('done');
    expect(writeAsAnn('a', createNamespace('c'))).toBe('DENIED');
  });
});

describe('namespace lifecycle', () => {
  it('each namespace has its own quota', () => {
    const cluster = new NamespacedCluster();
    cluster.writeAsAdmin(setQuota('/', { nodes: 2 }), 'a');
    expect(cluster.writeAsAdmin(create('/x'), 'a')).toBe('created');
    expect(cluster.writeAsAdmin(create('/y'), 'a')).toBe('QUOTA_EXCEEDED');
    expect(cluster.writeAsAdmin(create('/y'), 'b')).toBe('created');
  });

  it('a namespace can be removed only without sessions, and a new one with the same name starts empty', () => {
    const cluster = new NamespacedCluster();
    const removeNamespace = (recursive = false) =>
      cluster.writeAsAdmin({ kind: 'removeNamespace', name: 'a', recursive, ...AUDIT_INFO });
    cluster.writeAsAdmin(setRule('cert:ann', roleBinding('admin')), 'a');
    cluster.writeAsAdmin(register('web', '1', { isStatic: true }), 'a');
    const client = connectWithSession(cluster.solo, 1, 'a');
    expect(removeNamespace(true)).toBe('NOT_EMPTY');
    client.write({ kind: 'closeSession' }, 1);
    cluster.solo.turn();
    expect(removeNamespace()).toBe('NOT_EMPTY');
    expect(removeNamespace(true)).toBe('done');
    expect(cluster.respondTo(client, (sender) => sender.read('/'))).toBe('DENIED');
    checkTree(cluster.solo.core.tree);
    cluster.writeAsAdmin(createNamespace('a'));
    const next = cluster.connect({ namespace: 'a' });
    next.sendQuery({ type: 'departures', service: 'web', id: '' });
    next.sendQuery({ type: 'findDepartures', find: '' });
    next.sendQuery({ type: 'audit', before: 0 as never, limit: 0, withValues: true });
    next.sendQuery({ type: 'rules' });
    next.watch('/', 1);
    cluster.solo.turn();
    expect(next.deliveries).toMatchObject([
      { result: { departures: [] } },
      { result: { departures: [] } },
      { result: { entries: [] } },
      { result: { rules: [] } },
      { outcome: { type: 'done' } },
      { type: 'snapshot', nodes: [], resync: true },
    ]);
  });

  it('the leader expires TTL nodes and overrides in every namespace', () => {
    const cluster = new NamespacedCluster();
    const { solo } = cluster;
    for (const name of NAMESPACES)
      cluster.writeAsAdmin(create('/t', { nodeKind: 'ttl', ttlMs: 3_000 }), name);
    cluster.writeAsAdmin(register('web', '1', { isStatic: true }), 'a');
    const until = 1_790_000_000_000 + solo.nowMs + 3_000;
    const drain = {
      kind: 'setOverride',
      force: true,
      action: 'drain',
      actor: 'ann',
      reason: '',
      until,
    } as const;
    cluster.writeAsAdmin({ ...drain, service: 'web', id: '1' }, 'a');
    const readTtlNode = (name: string) =>
      cluster.respondTo(cluster.connect({ namespace: name }), (sender) => sender.read('/t'));
    expect(NAMESPACES.map(readTtlNode)).toEqual(['there', 'there', 'there']);
    solo.advance(6_000);
    expect(NAMESPACES.map(readTtlNode)).toEqual(['absent', 'absent', 'absent']);
    const client = cluster.connect({ namespace: 'a' });
    client.sendQuery({ type: 'audit', before: 0 as never, limit: 0, withValues: true });
    solo.turn();
    const expectedEntries = [
      { action: 'overrideExpired', subject: 'web/1', actor: 'ann' },
      { action: 'drain' },
    ];
    expect(client.deliveries).toMatchObject([{ result: { entries: expectedEntries } }]);
    checkTree(solo.core.tree);
  });

  it('namespaces are created and listed from the default namespace only', () => {
    const cluster = new NamespacedCluster();
    expect(cluster.writeAsAdmin(createNamespace('c'), 'a')).toBe('DENIED');
    expect(cluster.writeAsAdmin(createNamespace('a'))).toBe('NODE_EXISTS');
    const client = cluster.connect({});
    client.sendQuery({ type: 'namespaces' });
    cluster.solo.turn();
    expect(client.deliveries).toMatchObject([
      { result: { namespaces: [{ name: '' }, { name: 'a', nodes: 0 }, { name: 'b' }] } },
    ]);
  });
});
