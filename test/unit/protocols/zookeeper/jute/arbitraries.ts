/** fast-check arbitraries for ZooKeeper requests of every type. */
import * as fc from 'fast-check';
import type {
  ConnectRequest,
  CreateRequest,
  RequestPacket,
  ZooKeeperRequest,
} from '../../../../../src/protocols/zookeeper/jute/messages.js';

const path = fc.string({ unit: 'grapheme', maxLength: 60 });
const version = fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 });
const data = fc.uint8Array({ maxLength: 40 });
const watch = fc.boolean();
const paths = fc.array(path, { maxLength: 4 });
/** Makes a value optional. `undefined` stands for a Jute null. */
const orNull = <T>(values: fc.Arbitrary<T>) => fc.option(values, { nil: undefined });
const entry = fc.record({ permissions: version, scheme: orNull(path), id: orNull(path) });
const acl = fc.array(entry, { maxLength: 3 });
const constant = <const T>(value: T) => fc.constant(value);

type Kind = CreateRequest['nodeKind'];

/**
 * Generates create requests for an opcode. Opcodes 1, 15 and 19 create any node except a TTL node,
 * and 21 creates only TTL nodes.
 */
function createRequests(opcode: number, isInMulti = false): fc.Arbitrary<CreateRequest> {
  const kinds: Kind[] = opcode === 21 ? ['ttl'] : ['persistent', 'ephemeral', 'container'];
  const fields = { path, data, acl, nodeKind: fc.constantFrom(...kinds), sequential: watch };
  const ttlMs = opcode === 21 ? fc.integer({ min: 1, max: 2 ** 40 - 1 }) : fc.constant(0);
  return fc.record({ type: constant('create'), ...fields, ttlMs }).map((create) => {
    const withStat = isInMulti ? ['container', 'ttl'].includes(create.nodeKind) : opcode !== 1;
    const sequential = create.sequential && create.nodeKind !== 'container';
    return { ...create, sequential, withStat };
  });
}

const remove = fc.record({ type: constant('delete'), path, version });
const setData = fc.record({ type: constant('setData'), path, data, version });
const check = fc.record({ type: constant('check'), path, version });
const getData = fc.record({ type: constant('getData'), path, watch });
const getChildren = (withStat: boolean) =>
  fc.record({ type: constant('getChildren'), path, watch, withStat: constant(withStat) });

const multi = fc.record({
  type: constant('multi'),
  operations: fc.array(
    fc.oneof(createRequests(1, true), createRequests(21, true), remove, setData, check),
  ),
});
const multiRead = fc.record({
  type: constant('multiRead'),
  operations: fc.array(fc.oneof(getData, getChildren(false))),
});

function setWatches(persistentPaths: fc.Arbitrary<string[]>) {
  const lists = {
    data: paths,
    exist: paths,
    child: paths,
    persistent: persistentPaths,
    recursive: persistentPaths,
  };
  return fc.record({ type: constant('setWatches'), relativeZxid: fc.maxSafeNat(), ...lists });
}

const watcher = fc.constantFrom('children', 'data', 'any', 'persistent', 'recursive');

const REQUESTS: readonly (readonly [number, fc.Arbitrary<ZooKeeperRequest>])[] = [
  [1, createRequests(1)],
  [2, remove],
  [3, fc.record({ type: constant('exists'), path, watch })],
  [4, getData],
  [5, setData],
  [6, fc.record({ type: constant('getAcl'), path })],
  [7, fc.record({ type: constant('setAcl'), path, acl, version })],
  [8, getChildren(false)],
  [9, fc.record({ type: constant('sync'), path: orNull(path) })],
  [11, fc.constant({ type: 'ping' })],
  [12, getChildren(true)],
  [14, multi],
  [15, createRequests(15)],
  [16, fc.constant({ type: 'reconfig' })],
  [17, fc.record({ type: constant('checkWatches'), path, watcher })],
  [18, fc.record({ type: constant('removeWatches'), path, watcher })],
  [19, createRequests(19)],
  [21, createRequests(21)],
  [22, multiRead],
  [100, fc.record({ type: constant('auth'), scheme: path, credential: orNull(data) })],
  [101, setWatches(fc.constant([]))],
  [102, fc.constant({ type: 'sasl' })],
  [103, fc.record({ type: constant('getEphemerals'), prefix: path })],
  [104, fc.record({ type: constant('getAllChildrenNumber'), path })],
  [105, setWatches(paths)],
  [106, fc.record({ type: constant('addWatch'), path, recursive: watch })],
  [107, fc.constant({ type: 'whoAmI' })],
  [-11, fc.constant({ type: 'closeSession' })],
];

export const anyRequestFrame: fc.Arbitrary<RequestPacket> = fc.oneof(
  ...REQUESTS.map(([opcode, request]) =>
    fc.record({ xid: version, opcode: fc.constant(opcode), request }),
  ),
);

export const anyConnect: fc.Arbitrary<ConnectRequest> = fc.record({
  lastZxidSeen: fc.maxSafeNat(),
  timeoutMs: version,
  session: fc.maxSafeNat(),
  password: data,
  isReadOnly: fc.constantFrom(true, false, undefined),
});
