/** Tests the error that the SDK reports when a member has no memory for a call. */

import { connect } from 'node:http2';
import { expect, onTestFinished, test } from 'vitest';
import { toCallError } from '../../../../src/client/core/call-status.js';
import { GrpcCall } from '../../../../src/client/core/grpc-call.js';
import { GUARANTEED } from '../../../../src/common/admission/client-memory.js';
import type { RollcallError } from '../../../../src/common/model/errors.js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

/** Connects to a member, and then uses up its budget for clients. */
async function connectToFullMember() {
  const harness = await Harness.start();
  const session = connect(`http://${harness.address}`).on('error', () => {});
  onTestFinished(() => {
    session.destroy();
    return harness.stop();
  });
  /** Resolves with the call's error, or with undefined at its first message. */
  const start = (method: object, request: object) =>
    new Promise<RollcallError | undefined>((resolve) => {
      const call = new GrpcCall(
        method as Method<object, object>,
        {},
        {
          onMessage: () => resolve(undefined),
          onEnd: (status) => resolve(toCallError(status, harness.address)),
        },
      );
      call.start(session.request(call.headers));
      call.send(request);
      call.halfClose();
    });
  for (let i = 1; i < GUARANTEED.calls; i++)
    expect(await start(services.Tree.Watch, { path: '/', snapshot: true })).toBeUndefined();
  const fill = () => {
    const { memory } = harness.member.service.connections;
    memory.add('others', memory.limit);
  };
  return { start, fill };
}

test('a call beyond the guaranteed number fails with OVERLOADED', async () => {
  const { start, fill } = await connectToFullMember();
  await start(services.Tree.Watch, { path: '/', snapshot: true });
  fill();
  expect(await start(services.Tree.Get, { path: '/' })).toMatchObject({
    code: 'OVERLOADED',
    retryable: true,
  });
});

test('a request beyond the guaranteed size fails with OVERLOADED, and is not applied', async () => {
  const { start, fill } = await connectToFullMember();
  fill();
  const request = { path: '/a', data: Buffer.alloc(4 * GUARANTEED.requestBytes) };
  expect(await start(services.Tree.Create, request)).toMatchObject({
    code: 'OVERLOADED',
    outcome: 'not-applied',
    retryAfterMs: expect.any(Number),
  });
});
