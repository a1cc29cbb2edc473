/** Tests the unary gRPC methods against a real member. */

import { connect, constants } from 'node:http2';
import { gzipSync } from 'node:zlib';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { FailureOutcome, NodeKind } from '../../../../src/common/gen/index.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { type CallFailure, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const { Tree, Catalog, Cluster } = services;
const expectFailure = (call: Promise<unknown>): Promise<CallFailure> =>
  call.then(
    () => {
      throw new Error('expected the call to fail, but it succeeded');
    },
    (error) => error,
  );

describe('the Tree service', () => {
  it('the Tree service creates, reads, updates and deletes nodes at increasing revisions', async () => {
    const created = await harness.call(Tree.Create, { path: '/t', data: Buffer.from('one') });
    expect(created).toMatchObject({ path: '/t', stat: { version: 0, dataLength: 3 } });
    const set = await harness.call(Tree.Set, { path: '/t', data: Buffer.from('two'), version: 0 });
    expect(set.stat?.version).toBe(1);
    expect(set.revision).toBeGreaterThan(created.revision);
    const fetched = await harness.call(Tree.Get, { path: '/t' });
    expect(Buffer.from(fetched.node!.data).toString()).toBe('two');
    expect(fetched.revision).toBeGreaterThanOrEqual(set.revision);
    await harness.call(Tree.Delete, { path: '/t' });
    expect((await harness.call(Tree.Get, { path: '/t' })).node).toBeUndefined();
  });

  it('a rejected Tree call reports the reason in both its gRPC status and its trailer', async () => {
    const missing = await expectFailure(harness.call(Tree.Set, { path: '/nowhere' }));
    expect(missing.code).toBe(status.NOT_FOUND);
    expect(missing.detail).toMatchObject({
      code: 'NO_NODE',
      retryable: false,
      outcome: FailureOutcome.NOT_APPLIED,
    });
    const bad = await expectFailure(harness.call(Tree.Create, { path: 'no-slash' }));
    expect(bad.code).toBe(status.INVALID_ARGUMENT);
    expect(bad.detail?.code).toBe('INVALID_ARGUMENT');
    const kind = await expectFailure(harness.call(Tree.Create, { path: '/k', kind: 77 }));
    expect(kind.detail?.code).toBe('INVALID_ARGUMENT');
    const ephemeral = await expectFailure(
      harness.call(Tree.Create, { path: '/e', kind: NodeKind.EPHEMERAL }),
    );
    expect(ephemeral.detail?.code).toBe('NO_SESSION');
  });

  it('a failed Tree.Transact reports the position of the failing guard or operation and applies nothing', async () => {
    const rejection = await expectFailure(
      harness.call(Tree.Transact, {
        guards: [{ path: '/', exists: true }],
        operations: [{ create: { path: '/x1' } }, { set: { path: '/x2' } }],
      }),
    );
    expect(rejection.detail).toMatchObject({ code: 'NO_NODE', position: 1 });
    const guardFailure = await expectFailure(
      harness.call(Tree.Transact, { guards: [{ path: '/', exists: false }] }),
    );
    expect(guardFailure.detail).toMatchObject({ code: 'GUARD_FAILED', position: -1 });
    expect((await harness.call(Tree.Get, { path: '/x1' })).node).toBeUndefined();
    const empty = await expectFailure(harness.call(Tree.Transact, { operations: [{}] }));
    expect(empty.detail?.code).toBe('INVALID_ARGUMENT');
  });

  it('Tree.List returns children in pages', async () => {
    await harness.call(Tree.Create, { path: '/pages' });
    for (const name of ['c', 'a', 'b']) {
      await harness.call(Tree.Create, { path: `/pages/${name}` });
    }
    const first = await harness.call(Tree.List, { path: '/pages', limit: 2 });
    expect(first.nodes.map(({ path }) => path)).toEqual(['/pages/a', '/pages/b']);
    expect(first.nextAfter).toBe('b');
    const second = await harness.call(Tree.List, { path: '/pages', limit: 2, after: 'b' });
    expect(second.nodes.map(({ path }) => path)).toEqual(['/pages/c']);
    expect(second.nextAfter).toBe('');
    const missingParent = await expectFailure(harness.call(Tree.List, { path: '/nowhere' }));
    expect(missingParent.detail?.code).toBe('NO_NODE');
  });

  it('a very long non-ASCII path is rejected, and echoing it in the error does not harm the member', async () => {
    const path = `/${'\u{1F600}'.repeat(800)}`;
    const rejection = await expectFailure(harness.call(Tree.Create, { path: `/a${path}` }));
    expect(rejection.detail?.code).toBe('INVALID_ARGUMENT');
    expect((await harness.call(Cluster.Status, {})).hasQuorum).toBe(true);
  });

  it('an undecodable unary request fails with INVALID_ARGUMENT', async () => {
    const garbage = Buffer.from([0x0a, 0xff, 0xff, 0xff]);
    const rejection = await expectFailure(harness.call(Tree.Set, garbage));
    expect(rejection.code).toBe(status.INVALID_ARGUMENT);
    expect(rejection.detail?.code).toBe('PROTOCOL');
  });

  it('a unary request above the node data limit or the message size limit is rejected', async () => {
    const data = Buffer.alloc(1024 * 1024 + 1);
    const large = await expectFailure(harness.call(Tree.Create, { path: '/large', data }));
    expect(large.detail?.code).toBe('TOO_LARGE');
    const huge = Buffer.alloc(4 * 1024 * 1024);
    const rejection = await expectFailure(harness.call(Tree.Create, { path: '/huge', data: huge }));
    expect(rejection.code).toBe(status.RESOURCE_EXHAUSTED);
  });

  it('a compressed gRPC request is rejected with UNIMPLEMENTED without being decompressed', async () => {
    const session = connect(`http://${harness.address}`);
    const call = session.request({
      [constants.HTTP2_HEADER_METHOD]: 'POST',
      [constants.HTTP2_HEADER_PATH]: '/rollcall.v1.Tree/Get',
      'content-type': 'application/grpc',
      te: 'trailers',
      'grpc-encoding': 'gzip',
    });
    const body = gzipSync(Buffer.alloc(1_000_000));
    const head = Buffer.from([1, 0, 0, 0, 0]);
    head.writeUInt32BE(body.length, 1);
    call.end(Buffer.concat([head, body]));
    const headers = await new Promise<Record<string, unknown>>((resolve) => {
      call.on('response', resolve);
    });
    expect(headers['grpc-status']).toBe(String(status.UNIMPLEMENTED));
    expect(headers['grpc-accept-encoding']).toBe('identity');
    session.destroy();
  });
});

describe('the Catalog and Cluster services', () => {
  it('the Catalog service registers, lists, filters and deregisters static instances', async () => {
    const port = 8080;
    const registered = await harness.call(Catalog.Register, {
      service: 'web',
      port,
      zone: 'z1',
      tags: { role: 'a' },
      static: true,
    });
    expect(registered.instance).toMatchObject({
      id: '127.0.0.1-8080',
      address: '127.0.0.1',
      url: 'http://127.0.0.1:8080',
      weight: 100,
      state: 2,
    });
    const all = await harness.call(Catalog.Instances, { service: 'web' });
    expect(all.instances).toHaveLength(1);
    expect(all.instances[0]).toMatchObject({
      tags: { role: 'a' },
      incarnation: all.instances[0]!.createRevision,
    });
    const other = { tags: { role: 'b' } };
    const noMatches = await harness.call(Catalog.Instances, { service: 'web', filter: other });
    expect(noMatches.instances).toEqual([]);
    const listed = await harness.call(Catalog.Services, {});
    expect(listed.services).toContainEqual(
      expect.objectContaining({ service: 'web', instances: 1, expected: 0, up: 1 }),
    );
    const { id } = registered.instance!;
    await harness.call(Catalog.Deregister, { service: 'web', id });
    expect((await harness.call(Catalog.Instances, { service: 'web' })).instances).toEqual([]);
  });

  it('a non-static unary Register is rejected with a pointer to the streaming registration RPC', async () => {
    const rejection = await expectFailure(
      harness.call(Catalog.Register, { service: 'web', port: 1 }),
    );
    expect(rejection.detail?.code).toBe('INVALID_ARGUMENT');
    expect(rejection.details).toContain('RegisterStream');
  });

  it("Cluster.Status and Cluster.Members return the member's own view of the cluster", async () => {
    const memberStatus = await harness.call(Cluster.Status, {});
    expect(memberStatus).toMatchObject({ name: 'a', leader: 'a', hasQuorum: true });
    expect(memberStatus.clusterId).toMatch(/^[0-9a-f]{32}$/);
    const { members } = await harness.call(Cluster.Members, {});
    expect(members.map(({ name, role }) => [name, role])).toEqual([['a', 'leader']]);
  });

  it('the request metrics count unary calls by method and error code', async () => {
    await expectFailure(harness.call(Tree.Set, { path: '/counted' }));
    const text = await harness.member.metrics.registry.metrics();
    expect(text).toMatch(/rollcall_requests?_\w*\{[^}]*method="Tree\/Set"[^}]*code="NO_NODE"/);
  });
});
