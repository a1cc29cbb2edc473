/**
 * Tests calls that time out or are cancelled before their handler starts. A request that still
 * arrives for such a call must not start a watch or a session, because nothing would ever close it.
 */
import { once } from 'node:events';
import { type ClientHttp2Session, connect, constants } from 'node:http2';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
let session: ClientHttp2Session;
beforeAll(async () => {
  harness = await Harness.start();
  session = connect(`http://${harness.address}`);
  session.on('error', () => {});
});
afterAll(async () => {
  session.destroy();
  await harness.stop();
});

function toGrpcFrame(body: Uint8Array): Buffer {
  const header = Buffer.alloc(5);
  header.writeUInt32BE(body.length, 1);
  return Buffer.concat([header, body]);
}

function startCall(path: string, headers: object = {}) {
  const call = session.request({
    ':path': path,
    ':method': 'POST',
    'content-type': 'application/grpc+proto',
    te: 'trailers',
    ...headers,
  });
  call.on('error', () => {});
  call.resume();
  return call;
}

const CALLS = [
  ['/rollcall.v1.Tree/Watch', toGrpcFrame(codec('WatchRequest').encode({ path: '/' }))],
  [
    '/rollcall.v1.Catalog/Subscribe',
    toGrpcFrame(codec('SubscribeRequest').encode({ service: 's' })),
  ],
  [
    '/rollcall.v1.Catalog/RegisterStream',
    toGrpcFrame(codec('RegisterStreamRequest').encode({ service: 's', id: 'a', port: 1 })),
  ],
] as const;

const resourceCounts = () => {
  const { watches, sessions } = harness.member.service.status();
  return { watches, sessions };
};

/**
 * Waits for earlier calls by sending a barrier write on the same connection, which is applied after
 * anything that they started.
 */
async function waitForEarlierCalls(): Promise<void> {
  const write = startCall('/rollcall.v1.Tree/Create');
  write.end(toGrpcFrame(codec('CreateRequest').encode({ path: '/barrier-', sequential: true })));
  const [trailers] = await once(write, 'trailers');
  expect(trailers).toMatchObject({ 'grpc-status': '0' });
  await harness.time.advance(200);
}

test.each(CALLS)(
  '%s leaves no watch or session behind if its deadline passes before the request is complete',
  async (path, body) => {
    const call = startCall(path, { 'grpc-timeout': '20m' });
    call.write(body);
    await once(call, 'end');
    call.end();
    await waitForEarlierCalls();
    expect(resourceCounts()).toEqual({ watches: 0, sessions: 0 });
  },
);

test.each(CALLS)(
  '%s leaves no watch or session behind if the stream is reset right after the request',
  async (path, body) => {
    // Use only ten calls to stay below the mass disconnect threshold. Above it, the leader would
    // keep the sessions alive for their full timeout.
    for (let i = 0; i < 10; i++) {
      const call = startCall(path);
      call.end(body);
      if (i % 2 === 0) call.close(constants.NGHTTP2_CANCEL);
      else setImmediate(() => call.close(constants.NGHTTP2_CANCEL));
    }
    await waitForEarlierCalls();
    await harness.advanceUntil(
      () => resourceCounts().watches === 0 && resourceCounts().sessions === 0,
    );
  },
);
