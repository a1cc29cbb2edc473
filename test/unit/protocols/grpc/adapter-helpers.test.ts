import { readFileSync } from 'node:fs';
import { status } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import type { RegisterRequest } from '../../../../src/common/gen/index.js';
import { FailureOutcome } from '../../../../src/common/gen/index.js';
import { ERROR_CODES, RollcallError } from '../../../../src/common/model/errors.js';
import type { EventBatch } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { fromStatMessage, toEventsMessage } from '../../../../src/common/rpc/proto-conversions.js';
import { codec, ERROR_TRAILER } from '../../../../src/common/rpc/service-definitions.js';
import { toInstanceSpec } from '../../../../src/protocols/api/registration.js';
import { hashSecret } from '../../../../src/protocols/api/session-operations.js';
import { StreamFrames } from '../../../../src/protocols/grpc/stream-frames.js';
import {
  encodeEventBatch,
  encodeWatchSnapshot,
} from '../../../../src/protocols/grpc/watch-encoder.js';
import {
  GRPC_STATUS_BY_CODE,
  toCallStatus,
} from '../../../../src/protocols/grpc-common/error-status.js';
import { getPeerAddress } from '../../../../src/protocols/grpc-common/principal.js';
import { StreamWriter } from '../../../../src/protocols/grpc-common/stream-writer.js';
import { decodeWithDefaults } from './decode-with-defaults.js';

const revision = asRevision(300);
const batch: EventBatch = {
  revision,
  events: [
    {
      type: 'created',
      path: '/a',
      revision,
      ordinal: 0,
      stat: fromStatMessage(undefined),
      data: Buffer.from('x'),
      cause: 'client',
      aclId: 0,
    },
  ],
};

const events = toEventsMessage(batch);

describe('pre-encoded gRPC stream frames', () => {
  it('frames with an encoded watch response match those of a plain one for IDs of every size', () => {
    for (const id of [1, 127, 128, 2 ** 31, Number.MAX_SAFE_INTEGER]) {
      const frames = new StreamFrames();
      frames.add({ touched: 5 });
      for (const bytes of encodeEventBatch(batch)) frames.addWatch(id, bytes);
      const plainMessage = { items: [{ touched: 5 }, { watch: { id, response: { events } } }] };
      const [frame] = frames.take();
      const encoded = codec('StreamResponse').encode(plainMessage);
      expect(decodeWithDefaults('StreamResponse', frame!)).toEqual(
        decodeWithDefaults('StreamResponse', encoded),
      );
    }
  });

  it('an event batch is encoded once and shared by all watchers', () => {
    expect(encodeEventBatch(batch)).toBe(encodeEventBatch(batch));
    expect(encodeEventBatch({ ...batch })).toEqual(encodeEventBatch(batch));
  });

  it('stream frames are split before they exceed the receive size limit', () => {
    const frames = new StreamFrames();
    for (let i = 0; i < 10; i++) frames.addWatch(1, Buffer.alloc(300_000));
    const takenFrames = frames.take();
    expect(takenFrames.length).toBeGreaterThan(4);
    for (const frame of takenFrames) expect(frame.length).toBeLessThan(1_000_000);
    expect(frames.take()).toEqual([]);
  });

  it('streams that build frames at the same time, with a reused buffer, each get only their own items', () => {
    const [first, second] = [new StreamFrames(), new StreamFrames()];
    const decode = (frames: readonly Buffer[]) =>
      frames.flatMap((frame) =>
        codec('StreamResponse')
          .decode(frame)
          .items.map((i) => i.touched),
      );
    first.add({ touched: 1 });
    const earlierFrames = first.take();
    second.add({ touched: 2 });
    first.add({ touched: 3 });
    second.add({ touched: 4 });
    expect([earlierFrames, first.take(), second.take()].map(decode)).toEqual([[1], [3], [2, 4]]);
  });

  it('a revision too large for one message is split over several, linked by the "more" flag', () => {
    const [event] = batch.events;
    const large = { ...event!, data: Buffer.alloc(1_000) };
    const parts = encodeEventBatch({ revision, events: Array(10_000).fill(large) });
    for (const part of parts) expect(part.length).toBeLessThan(2 * 1024 * 1024);
    const decoded = parts.map((part) => codec('WatchResponse').decode(part).events!);
    expect(decoded.map(({ more }) => more)).toEqual(decoded.map((_, i) => i < parts.length - 1));
    expect(decoded.flatMap(({ events }) => events)).toHaveLength(10_000);
  });

  it('only the last chunk of a snapshot is flagged as complete', () => {
    const node = { path: '/n', data: Buffer.alloc(600_000), stat: fromStatMessage(undefined) };
    const snapshotFlags = { resync: true, isEpochChanged: false, restarted: false } as const;
    const base = { type: 'snapshot', watch: 1, revision, ...snapshotFlags } as const;
    const getChunkFlags = (complete: boolean, count: number) =>
      encodeWatchSnapshot({ ...base, nodes: Array(count).fill(node), complete }).map((bytes) => {
        const { snapshot } = codec('WatchResponse').decode(bytes);
        return [snapshot!.nodes.length, snapshot!.complete, snapshot!.resync];
      });
    expect(getChunkFlags(true, 3)).toEqual([
      [1, false, true],
      [1, false, true],
      [1, true, true],
    ]);
    expect(getChunkFlags(false, 1)).toEqual([[1, false, true]]);
    expect(getChunkFlags(true, 0)).toEqual([[0, true, true]]);
  });
});

describe('gRPC statuses', () => {
  it('every error code maps to a non-OK gRPC status that carries the error detail', () => {
    for (const code of ERROR_CODES) {
      const status = toCallStatus(new RollcallError(code, 'why', { outcome: 'unknown' }), -3);
      expect(status.code).toBe(GRPC_STATUS_BY_CODE[code]);
      expect(status.code).toBeGreaterThan(0);
      const [bytes] = status.metadata.get(ERROR_TRAILER);
      const detail = codec('ErrorDetail').decode(bytes as Buffer);
      expect(detail).toMatchObject({
        code,
        message: 'why',
        outcome: FailureOutcome.UNKNOWN,
        position: -3,
      });
    }
  });

  it('the gRPC status of every error code matches docs/reference/errors.md', () => {
    const text = readFileSync(
      new URL('../../../../docs/reference/errors.md', import.meta.url),
      'utf8',
    );
    for (const code of ERROR_CODES)
      expect(text).toMatch(
        new RegExp(`^\\| ${code} \\|[^|]*\\| ${status[GRPC_STATUS_BY_CODE[code]]} \\|`, 'm'),
      );
  });

  it('gRPC status messages are truncated and free of lone surrogates, so that they fit in headers', () => {
    const oversizedMessage = `${'a'.repeat(1023)}\u{1F600}${'b'.repeat(10_000)}\ud800`;
    const { details } = toCallStatus(new RollcallError('NO_NODE', oversizedMessage));
    expect(() => encodeURI(details)).not.toThrow();
    expect(details.length).toBeLessThanOrEqual(1024);
  });
});

describe('register requests', () => {
  const makeRequest = (fields: Partial<RegisterRequest> = {}): RegisterRequest => {
    const { encode, decode } = codec('RegisterRequest');
    return decode(encode({ service: 's', port: 80, ...fields }));
  };
  const caller = { address: '10.1.2.3', registeredAt: 9 };

  it('a register request defaults its address and ID from the address of the caller', () => {
    expect(toInstanceSpec(makeRequest(), caller)).toMatchObject({
      id: '10.1.2.3-80',
      address: '10.1.2.3',
      protocol: 'http',
      weight: 100,
      state: 'UP',
      registeredAt: 9,
    });
    expect(toInstanceSpec(makeRequest({ weight: 0, state: 1 }), caller)).toMatchObject({
      weight: 0,
      state: 'STARTING',
    });
  });

  // Clients in Go, Java and Python do not send a field that has its default value.
  it.each(
    Object.entries({
      service: '',
      id: '',
      address: '',
      port: 0,
      protocol: '',
      basePath: '',
      zone: '',
      host: '',
      state: 0,
      registeredAt: 0,
    }),
  )('a register request without %s equals one with its default value', (name, value) => {
    const [omitted, explicit] = [undefined, value].map((field) =>
      toInstanceSpec(makeRequest({ [name]: field }), caller, true),
    );
    expect(omitted).toEqual(explicit);
  });

  it('rejects a register request with a missing or invalid port, an unknown state or an invalid service name', () => {
    for (const invalidFields of [
      { port: 0 },
      { port: 65_536 },
      { ports: { x: 0 } },
      { state: 9 },
      { service: 'a/b' },
      { service: '' },
    ]) {
      expect(toInstanceSpec(makeRequest(invalidFields), caller)).toBeInstanceOf(RollcallError);
    }
  });

  it('the caller address comes from the gRPC peer, with IPv4-mapped addresses converted to IPv4', () => {
    expect(getPeerAddress({ getPeer: () => '127.0.0.1:50123', authenticatedIdentities: [] })).toBe(
      '127.0.0.1',
    );
    expect(getPeerAddress({ getPeer: () => '::1:50123', authenticatedIdentities: [] })).toBe('::1');
    expect(
      getPeerAddress({ getPeer: () => '::ffff:10.0.0.1:7', authenticatedIdentities: [] }),
    ).toBe('10.0.0.1');
    expect(getPeerAddress({ getPeer: () => 'unknown', authenticatedIdentities: [] })).toBe(
      'unknown',
    );
  });
});

describe('session secrets', () => {
  it('a session secret is hashed, and rejected unless it has 16 to 64 bytes', () => {
    const hash = hashSecret(Buffer.alloc(16, 1));
    expect(hash).toHaveLength(32);
    expect(hashSecret(Buffer.alloc(15))).toBeInstanceOf(RollcallError);
    expect(hashSecret(Buffer.alloc(65))).toBeInstanceOf(RollcallError);
  });
});

describe('the gRPC stream writer', () => {
  it('the stream writer signals drain once, and only after it has reported backpressure', () => {
    const writeCallbacks: (() => void)[] = [];
    const call = {
      write: (_bytes: Buffer, onWritten: () => void) => writeCallbacks.push(onWritten) > 0,
      end: () => {},
      connection: {},
      emit: () => true,
      once: () => {},
    };
    let drainCount = 0;
    const streamWriter = new StreamWriter(call, () => drainCount++);
    const halfBuffer = Buffer.alloc(ATTACHMENT_UNSENT_BYTES_MAX / 2 + 1);
    streamWriter.write(halfBuffer);
    streamWriter.write(halfBuffer);
    expect(streamWriter.unsentBytes()).toBe(halfBuffer.length * 2);
    writeCallbacks.shift()!();
    expect(drainCount).toBe(0);
    writeCallbacks.shift()!();
    expect(drainCount).toBe(1);
    streamWriter.write(halfBuffer);
    writeCallbacks.shift()!();
    expect(drainCount).toBe(1);
    expect(streamWriter.unsentBytes()).toBe(0);
  });

  it('the stream writer ends only once, with the first error, and ignores later writes', () => {
    const calls: string[] = [];
    const call = {
      write: () => calls.push('write') > 0,
      end: () => void calls.push('end'),
      connection: {},
      emit: () => calls.push('error') > 0,
      once: () => {},
    };
    const streamWriter = new StreamWriter(call, () => {});
    streamWriter.fail(new RollcallError('NO_NODE', ''));
    streamWriter.fail(new RollcallError('NO_NODE', ''));
    streamWriter.end();
    streamWriter.write(Buffer.alloc(1));
    expect(calls).toEqual(['error']);
  });
});
