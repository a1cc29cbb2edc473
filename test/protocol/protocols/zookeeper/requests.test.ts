/** Tests ZooKeeper requests, and the responses and error codes that client libraries depend on. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { ZOOKEEPER_SESSION_TIMEOUT_MS_MAX } from '../../../../src/common/model/limits.js';
import * as code from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import * as op from '../../../../src/protocols/zookeeper/jute/opcodes.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import {
  auth,
  check,
  children,
  create,
  exists,
  get,
  type ReplyFrame,
  type Request,
  remove,
  set,
  transaction,
  writeAcl,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

const EPHEMERAL = 1;
const SEQUENTIAL = 2;

let cluster: TestCluster;
let zkClient: ZooKeeperWireClient;
let root: string;
let testCount = 0;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
});
beforeEach(async () => {
  // The client sends no pings, so a shared session could expire during one slow test.
  zkClient = await connectZooKeeper();
  root = `/test${++testCount}`;
  await zkClient.do(...create(root));
});
afterAll(() => cluster.close());

const connectZooKeeper = (): Promise<ZooKeeperWireClient> =>
  ZooKeeperWireClient.begin(cluster.zookeeper, { timeoutMs: ZOOKEEPER_SESSION_TIMEOUT_MS_MAX });

/** Sends all requests in one socket write and returns their responses. */
const pipeline = (requests: readonly Request[], sender = zkClient) => sender.pipeline(requests);

async function responseCodes(requests: readonly Request[], sender = zkClient): Promise<number[]> {
  return (await pipeline(requests, sender)).map((response) => response.code);
}

const pathRequest = (opcode: number, nodePath: string): Request => [
  opcode,
  (writer) => writer.text(nodePath),
];

it('failed requests return the standard ZooKeeper error codes', async () => {
  const cases: [Request, number][] = [
    [create(`${root}/a`), code.OK],
    [create(`${root}/a`), code.NODE_EXISTS],
    [create(`${root}/none/a`), code.NO_NODE],
    [create(`${root}/a/`), code.BAD_ARGUMENTS],
    [create(`${root}/e`, '', EPHEMERAL), code.OK],
    [create(`${root}/e/a`), code.NO_CHILDREN_FOR_EPHEMERALS],
    [get(`${root}/none`), code.NO_NODE],
    [exists(`${root}/none`), code.NO_NODE],
    [children(`${root}/none`), code.NO_NODE],
    [set(`${root}/a`, '', 3), code.BAD_VERSION],
    [set(`${root}/none`, ''), code.NO_NODE],
    [remove(root), code.NOT_EMPTY],
    [remove(`${root}/a`, 1), code.BAD_VERSION],
    [remove('/'), code.BAD_ARGUMENTS],
    [remove('/zookeeper/config'), code.BAD_ARGUMENTS],
    [pathRequest(op.GET_ACL, `${root}/none`), code.NO_NODE],
    [pathRequest(op.GET_ALL_CHILDREN_NUMBER, `${root}/none`), code.NO_NODE],
    [[op.RECONFIG, () => {}], code.RECONFIG_DISABLED],
    [[op.GET_DATA], code.MARSHALLING_ERROR],
    [exists(root), code.OK],
  ];
  expect(await responseCodes(cases.map(([request]) => request))).toEqual(
    cases.map(([, expectedCode]) => expectedCode),
  );
});

it('pipelined responses arrive in request order, each with its xid and a non-decreasing zxid', async () => {
  const requests = Array.from({ length: 3_000 }, (_, i): Request => {
    if (i % 3 === 0) return create(`${root}/${i}`);
    return i % 3 === 1 ? get(`${root}/${i - 1}`) : get(`${root}/${i + 1}`);
  });
  const responses = await pipeline(requests);
  expect(responses.map(({ code }) => code)).toEqual(requests.map((_, i) => (i % 3 < 2 ? 0 : -101)));
  for (const [i, { xid, zxid }] of responses.entries()) {
    expect(xid).toBe(responses[0]!.xid + i);
    if (i > 0) expect(zxid).toBeGreaterThanOrEqual(responses[i - 1]!.zxid);
  }
});

it('sequence numbers count all children ever created, including deleted ones', async () => {
  const sequential = create(`${root}/s-`, '', SEQUENTIAL);
  const responses = await pipeline([
    create(`${root}/a`),
    remove(`${root}/a`),
    sequential,
    sequential,
  ]);
  expect(responses.slice(2).map(({ body }) => body.text())).toEqual([
    `${root}/s-0000000001`,
    `${root}/s-0000000002`,
  ]);
});

it('a multi is atomic and reports which operation failed', async () => {
  const validOperations = [
    create(`${root}/a`),
    set(`${root}/a`, '1'),
    check(`${root}/a`, 1),
    remove(`${root}/a`),
  ];
  const [succeeded] = await pipeline([transaction(...validOperations)]);
  expect(readMultiResults(succeeded!)).toEqual([op.CREATE, op.SET_DATA, op.CHECK, op.DELETE]);
  for (const [failingOperation, reason] of [
    [check(`${root}/b`, 7), code.BAD_VERSION],
    [create(`${root}/b`), code.NODE_EXISTS],
    [create(`${root}//c`), code.BAD_ARGUMENTS],
    [create(`${root}/c`, '', 0, []), code.INVALID_ACL],
  ] as const) {
    const [failed] = await pipeline([
      transaction(create(`${root}/b`), failingOperation, create(`${root}/d`)),
    ]);
    expect(failed!.code).toBe(code.OK);
    expect(readMultiResults(failed!)).toEqual([code.OK, reason, code.NOT_TRIED]);
  }
  expect(await responseCodes([exists(`${root}/b`), transaction()])).toEqual([
    code.NO_NODE,
    code.OK,
  ]);
});

/** Returns the opcodes of a successful multi, or the per-operation error codes of a failed one. */
function readMultiResults({ body }: ReplyFrame): number[] {
  const results: number[] = [];
  for (;;) {
    const opcode = body.int();
    if (body.flag()) return results;
    body.int();
    results.push(opcode === -1 ? body.int() : opcode);
    if (opcode === op.CREATE) body.text();
    if (opcode === op.SET_DATA)
      for (let remainingBytes = 68; remainingBytes > 0; remainingBytes -= 4) body.int();
  }
}

it('a multiRead returns all results in one response, including NO_NODE for a missing node', async () => {
  const reads: Request = [
    op.MULTI_READ,
    (writer) => {
      for (const [opcode, write] of [get(root), children(root), get(`${root}/none`)]) {
        writer.int(opcode);
        writer.flag(false);
        writer.int(-1);
        write!(writer);
      }
      writer.int(-1);
      writer.flag(true);
      writer.int(-1);
    },
  ];
  const [{ code: headerCode, body }] = (await pipeline([reads])) as [ReplyFrame];
  expect([headerCode, body.int(), body.flag(), body.int()]).toEqual([0, op.GET_DATA, false, 0]);
  expect(body.bytes()).toHaveLength(0);
  for (let remainingBytes = 68; remainingBytes > 0; remainingBytes -= 4) body.int();
  expect([body.int(), body.flag(), body.int()]).toEqual([op.GET_CHILDREN, false, 0]);
  expect(body.int()).toBe(0);
  expect([body.int(), body.flag(), body.int(), body.int()]).toEqual([-1, false, -101, -101]);
});

it('an ACL denies clients that it does not list, and admits a client once it authenticates', async () => {
  const [ann, bob] = await Promise.all([connectZooKeeper(), connectZooKeeper()]);
  expect(await responseCodes([auth('digest', 'ann:secret')], ann)).toEqual([code.OK]);
  const creatorAcl = [{ permissions: 31, scheme: 'auth', id: '' }];
  const unknownSchemeAcl = [{ permissions: 31, scheme: 'magic', id: 'x' }];
  expect(
    await responseCodes(
      [create(`${root}/a`, 'x', 0, creatorAcl), create(`${root}/b`, '', 0, unknownSchemeAcl)],
      ann,
    ),
  ).toEqual([code.OK, code.INVALID_ACL]);
  const requests = [
    get(`${root}/a`),
    set(`${root}/a`, ''),
    create(`${root}/a/b`),
    create(`${root}/c`, '', 0, creatorAcl),
  ];
  expect(await responseCodes(requests, bob)).toEqual([
    code.NO_AUTH,
    code.NO_AUTH,
    code.NO_AUTH,
    code.INVALID_ACL,
  ]);
  // Authentication applies only to the requests that follow it in the pipeline.
  const authSequence = [get(`${root}/a`), auth('digest', 'ann:secret'), get(`${root}/a`)];
  expect(await responseCodes(authSequence, bob)).toEqual([code.NO_AUTH, code.OK, code.OK]);
  const readOnlyAcl = [{ permissions: 1, scheme: 'world', id: 'anyone' }];
  const setReadOnlyAcl: Request = [
    op.SET_ACL,
    (writer) => {
      writer.text(`${root}/a`);
      writeAcl(writer, readOnlyAcl);
      writer.int(-1);
    },
  ];
  expect(await responseCodes([setReadOnlyAcl], ann)).toEqual([code.OK]);
  expect(await responseCodes([get(`${root}/a`), set(`${root}/a`, '')])).toEqual([
    code.OK,
    code.NO_AUTH,
  ]);
  ann.close();
  bob.close();
});

it('an unknown auth scheme fails with AUTH_FAILED and closes the connection', async () => {
  const connection = await connectZooKeeper();
  expect(await responseCodes([auth('kerberos', 'x')], connection)).toEqual([code.AUTH_FAILED]);
  await connection.ended();
});

it('an unknown opcode fails with UNIMPLEMENTED and closes the connection', async () => {
  const connection = await connectZooKeeper();
  expect(await responseCodes([[4711]], connection)).toEqual([code.UNIMPLEMENTED]);
  await connection.ended();
});

it('the system nodes /zookeeper/config and /zookeeper/quota exist, and the config node is read-only', async () => {
  const [top, config] = await pipeline([children('/zookeeper'), get('/zookeeper/config')]);
  const names = Array.from({ length: top!.body.int() }, () => top!.body.text());
  expect(names).toEqual(['config', 'quota']);
  expect([config!.code, config!.body.bytes().length]).toEqual([code.OK, 0]);
  expect(await responseCodes([set('/zookeeper/config', 'x')])).toEqual([code.NO_AUTH]);
});

it("getEphemerals, getAllChildrenNumber and whoAmI return the session's nodes, the descendant count and the identity", async () => {
  await responseCodes([
    create(`${root}/a`),
    create(`${root}/a/e`, '', EPHEMERAL),
    create(`${root}/b`),
  ]);
  const [ephemerals, count, whoAmI] = await pipeline([
    pathRequest(op.GET_EPHEMERALS, `${root}/`),
    pathRequest(op.GET_ALL_CHILDREN_NUMBER, root),
    [op.WHO_AM_I],
  ]);
  expect([ephemerals!.body.int(), ephemerals!.body.text()]).toEqual([1, `${root}/a/e`]);
  expect(count!.body.int()).toBe(3);
  expect([whoAmI!.body.int(), whoAmI!.body.text(), whoAmI!.body.text()]).toEqual([
    1,
    'ip',
    '127.0.0.1',
  ]);
});
