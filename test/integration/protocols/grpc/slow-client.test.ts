/**
 * Tests a client that keeps sending requests and never reads. The member is real, but the call is a
 * fake that never accepts a byte, which a real connection cannot be forced to do.
 */

import { EventEmitter } from 'node:events';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { TREE_OPERATIONS } from '../../../../src/protocols/api/tree-operations.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import { createContext } from '../../../../src/protocols/grpc/adapter-context.js';
import { SessionStream } from '../../../../src/protocols/grpc/session-stream.js';
import { unaryHandlers } from '../../../../src/protocols/grpc/unary-calls.js';
import { createProtocolContext } from '../../../support/protocols/fake-member.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

class UnreadCall extends EventEmitter {
  readonly connection = {};
  isOver = false;
  writtenBytes = 0;

  readonly authenticatedIdentities = [];

  header(): undefined {}

  getDeadline(): number {
    return Number.POSITIVE_INFINITY;
  }

  getPeer(): string {
    return '127.0.0.1:1';
  }

  /** Never invokes the write callback, so the bytes stay buffered. */
  write(bytes: Buffer): boolean {
    this.writtenBytes += bytes.length;
    return false;
  }

  error(): void {}
}

function createInvalidFrame(operations: number) {
  const invalidOperations = Array.from({ length: operations }, (_, i) => ({
    id: i + 1,
    get: { path: '' },
  }));
  return codec('StreamRequest').decode(
    codec('StreamRequest').encode({ operations: invalidOperations }),
  );
}

it('a client that never reads is disconnected before its error responses exhaust memory, even from a few large frames', () => {
  const { service, metrics } = harness.member;
  const call = new UnreadCall();
  const errors: unknown[] = [];
  call.on('error', (error) => errors.push(error));
  const context = createContext({
    service,
    metrics,
    api: createProtocolContext(service).api,
    deps: createEnvironment(systemTime),
  });
  new SessionStream(context, call as never);
  const frame = createInvalidFrame(10_000);
  for (let i = 0; i < 30 && errors.length === 0; i++) call.emit('data', frame);
  expect(errors).toMatchObject([{ code: status.RESOURCE_EXHAUSTED }]);
  expect(call.writtenBytes).toBeLessThan(16 * 1024 * 1024);
});

it('the member builds no response for a unary call that has already ended', async () => {
  const { service, metrics } = harness.member;
  const context = createContext({
    service,
    metrics,
    api: createProtocolContext(service).api,
    deps: createEnvironment(systemTime),
  });
  let responsesBuilt = 0;
  const toResponse: typeof TREE_OPERATIONS.Get.toResponse = (...args) => {
    responsesBuilt++;
    return TREE_OPERATIONS.Get.toResponse(...args);
  };
  const { Get } = unaryHandlers(context, 'Tree', { Get: { ...TREE_OPERATIONS.Get, toResponse } });
  const request = codec('GetRequest').decode(codec('GetRequest').encode({ path: '/' }));
  const endedCall = Object.assign(new UnreadCall(), { request });
  const activeCall = Object.assign(new UnreadCall(), { request, connection: endedCall.connection });
  let hasResponse = false;
  Get!(endedCall as never, () => {});
  Get!(activeCall as never, () => {
    hasResponse = true;
  });
  endedCall.isOver = true;
  await eventually(() => hasResponse);
  expect(responsesBuilt).toBe(1);
});
