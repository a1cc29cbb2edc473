/**
 * Tests connections to the peer port from anything that is not a valid peer: the wrong cluster, the
 * wrong protocol version, the member's own ID, or arbitrary bytes. Each link is closed with a
 * reason, and no message is delivered.
 */

import { type ServiceError, status } from '@grpc/grpc-js';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { PEER_PROTOCOL_RANGE } from '../../../../src/common/codec/peer-messages.js';
import { parseHostPort } from '../../../../src/common/lib/net/address.js';
import { initialEpoch } from '../../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../../src/common/model/id-types.js';
import type { PeerHello } from '../../../../src/common/model/peer-messages.js';
import { PeerChannel } from '../../../../src/server/transport/grpc/peer-channel.js';
import { PEER_SERVICE } from '../../../../src/server/transport/grpc/peer-service.js';
import type { CloseReason } from '../../../../src/server/transport/link/frame.js';
import {
  createSocketTransport,
  type SocketTransport,
} from '../../../../src/server/transport/socket-transport.js';
import { mentioning } from '../../../support/assertions/errors.js';
import {
  CLUSTER,
  forward,
  memberId,
  Recorder,
  until,
} from '../../../support/contract/transport.js';
import { helloFrame, messageFrames, RawLink } from '../../../support/transport/raw-link.js';
import { silentLogger } from '../../../support/transport/support.js';
import { STATUS } from '../../../unit/common/codec/golden/peer-examples.js';

let transport: SocketTransport;
let recorder: Recorder;

beforeEach(async () => {
  transport = await createSocketTransport({
    listen: '127.0.0.1:0',
    self: { id: memberId('a'), name: 'a' },
    logger: silentLogger,
  });
  await transport.bootstrap({
    initialMembers: [],
    existingCluster: { clusterEpoch: initialEpoch(CLUSTER), initialMembers: [], version: 13 },
  });
  recorder = new Recorder();
});

afterEach(() => transport.close());

const createHello = (overrides: Partial<PeerHello>): Buffer =>
  helloFrame({ clusterEpoch: initialEpoch(CLUSTER), memberId: memberId('b'), ...overrides });

const createMessageFrame = (): Buffer => messageFrames([forward(1)])[0]!;

/**
 * Sends the frames on a new link, sends nothing further, and resolves with the link's close reason.
 */
function sendFrames(frames: readonly Uint8Array[]): Promise<CloseReason> {
  const link = new RawLink(transport.address, false);
  link.send(...frames);
  return link.ended;
}

describe('the peer port', () => {
  it.each([
    ['of another cluster', { clusterEpoch: initialEpoch(asClusterId('d'.repeat(32))) }],
    ['of a cluster with another name', { cluster: 'staging' }],
    ['without a cluster epoch', { clusterEpoch: undefined }],
    ['with only later protocol versions', { minProtocolVersion: 100, maxProtocolVersion: 101 }],
    ['with the ID of the listening member', { memberId: memberId('a') }],
  ])('the peer port rejects a member %s', async (_description, overrides) => {
    transport.start(recorder);
    const end = await sendFrames([createHello(overrides), createMessageFrame()]);
    expect(end.isRefused).toBe(true);
    expect(end.reason).toMatchSnapshot();
    expect(recorder.received).toEqual([]);
    expect(recorder.connects).toEqual([]);
  });

  it('the peer port accepts the status of 0.2.0, and rejects that of 0.1.0 with a hint', async () => {
    transport.start(recorder);
    const oldStatus = { type: 'status', ...STATUS } as const;
    const status = { ...oldStatus, version: '0.2.0', readerLags: [] };
    const frames = [status, oldStatus].flatMap((message) => messageFrames([message]));
    const end = await sendFrames([createHello({}), ...frames]);
    expect(end).toEqual({ isRefused: true, reason: mentioning('r1 runs 0.1.0', '0.2.0') });
    expect(recorder.received).toHaveLength(1);
  });

  it('the peer port accepts the last status of an outdated member of 0.2.0, which has no lags', async () => {
    transport.start(recorder);
    const status = {
      type: 'status',
      ...STATUS,
      version: '0.2.0',
      maxSupportedVersion: 14,
    } as const;
    const link = new RawLink(transport.address);
    onTestFinished(() => link.close());
    link.send(createHello({}), ...messageFrames([status]));
    await until(() => expect(recorder.received).toHaveLength(1));
  });

  it('the peer port rejects messages that are sent before the handshake (hello)', async () => {
    transport.start(recorder);
    expect((await sendFrames([createMessageFrame()])).isRefused).toBe(true);
    expect(recorder.received).toEqual([]);
  });

  it('the peer port closes links as not ready before the transport is started', async () => {
    const end = await sendFrames([createHello({}), createMessageFrame()]);
    expect(end.isRefused).toBe(false);
    expect(end.reason).toMatchInlineSnapshot(`"the member is not ready"`);
  });

  it('the peer port keeps only the newest link from each member', async () => {
    transport.start(recorder);
    const first = sendFrames([createHello({})]);
    await until(() => expect(recorder.connects).toHaveLength(1));
    const second = new RawLink(transport.address);
    onTestFinished(() => second.close());
    second.send(createHello({}));
    const end = await first;
    expect(end.isRefused).toBe(false);
    expect(end.reason).toMatchInlineSnapshot(`"replaced by a newer link"`);
    await until(() => expect(second.receivedKinds).toContain('hello'));
    second.send(createMessageFrame());
    await until(() => expect(recorder.received).toHaveLength(1));
  });

  it('a member keeps accepting peers after random bytes are sent to its peer port, before or after the handshake', async () => {
    transport.start(recorder);
    recorder.receive = () => {};
    const anyFrames = fc.array(fc.uint8Array({ maxLength: 200 }), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(fc.boolean(), anyFrames, async (sendsHello, frames) => {
        const invalidFrames = [...frames, Uint8Array.of(1)];
        const end = await sendFrames(
          sendsHello ? [createHello({}), ...invalidFrames, Buffer.alloc(20)] : invalidFrames,
        );
        expect(end.reason).toMatch(/corrupted|replaced|hello/);
      }),
      { numRuns: 40 },
    );
    void sendFrames([createHello({ memberId: memberId('c') }), createMessageFrame()]);
    await until(() => expect(recorder.connects).toContain(memberId('c')));
  });

  it('the peer port refuses to serve a checkpoint to another cluster', async () => {
    transport.start(recorder);
    const { path, requestSerialize, responseDeserialize } = PEER_SERVICE.FetchCheckpoint;
    const request = {
      clusterId: 'other',
      generation: 1,
      nonce: '',
      memberId: 'x',
      index: 1,
      term: 1,
      afterKey: new Uint8Array(),
    };
    const { address } = transport;
    const { client } = new PeerChannel({ address, resolvedAddress: parseHostPort(address)! });
    onTestFinished(() => client.close());
    const call = client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
    );
    call.on('data', () => {});
    const error = await new Promise<ServiceError>((resolve) => call.on('error', resolve));
    expect(error.code).toBe(status.FAILED_PRECONDITION);
    expect(recorder.requests).toEqual([]);
  });

  it('the peer port rejects an oversized bootstrap request with RESOURCE_EXHAUSTED', async () => {
    const { path, requestSerialize, responseDeserialize } = PEER_SERVICE.Bootstrap;
    const initialMember = { name: 'x'.repeat(1_000), id: 'x', peerAddress: 'x:1' };
    const sender = {
      name: 'b',
      memberId: 'b',
      clusterId: '',
      ...PEER_PROTOCOL_RANGE,
      generation: 1,
    };
    const oversizedRequest = {
      ...sender,
      nonce: '',
      clusterName: 'rollcall',
      version: 13,
      initialMembers: Array(100).fill(initialMember),
    };
    const { address } = transport;
    const { client } = new PeerChannel({ address, resolvedAddress: parseHostPort(address)! });
    onTestFinished(() => client.close());
    const error = await new Promise<ServiceError | null>((resolve) =>
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        oversizedRequest,
        resolve,
      ),
    );
    expect(error?.code).toBe(status.RESOURCE_EXHAUSTED);
  });
});
