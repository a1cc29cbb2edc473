/**
 * Test helpers that send invalid requests to a real member and return the resulting error code:
 * "OK" if the request was accepted, or the gRPC status name if there is no Rollcall error.
 */
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2';
import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import type { StreamOperation } from '../../../../src/common/gen/index.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { codec, ERROR_TRAILER, services } from '../../../../src/common/rpc/service-definitions.js';
import { WAIT_TIMEOUT_MS } from '../../runner/timeouts.js';
import { Harness } from './harness.js';

export type Case = readonly [what: string, answer: Promise<string>, want: string];

const identity = (bytes: Buffer): Buffer => bytes;

/**
 * Starts a member for the tests of one file. After each test, it checks that the member still
 * responds and still has its data.
 */
export function useInvalidRequestSender(): InvalidRequestSender {
  const sender = new InvalidRequestSender();
  beforeAll(async () => {
    sender.harness = await Harness.start();
    await sender.harness.call(services.Tree.Create, { path: '/kept', data: Buffer.from('kept') });
  });
  afterAll(() => sender.harness.stop());
  afterEach(async () => {
    const { node } = await sender.harness.call(services.Tree.Get, { path: '/kept' });
    expect(node?.data.toString()).toBe('kept');
  });
  return sender;
}

class InvalidRequestSender {
  /** Set by the `beforeAll` hook. */
  harness!: Harness;

  sendMessage<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<string> {
    return this.send(method, method.requestSerialize(message));
  }

  sendRaw<Req, Res>(method: Method<Req, Res>, ...parts: Buffer[]): Promise<string> {
    return this.send(method, Buffer.concat(parts));
  }

  /** Sends an operation as the first one of a session stream. */
  async sendAsFirstOperation(operation: Outgoing<StreamOperation>): Promise<string> {
    const stream = this.harness.stream();
    stream.send({ operations: [{ id: 1, ...operation }] });
    const { error } = await stream.response(1);
    stream.cancel();
    return error?.code ?? 'OK';
  }

  send<Req, Res>(
    { path, responseStream }: Method<Req, Res>,
    body: Buffer,
    headers: Record<string, string> = {},
  ): Promise<string> {
    const metadata = new Metadata();
    for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
    const { client } = this.harness;
    const deadline = Date.now() + WAIT_TIMEOUT_MS;
    return new Promise((resolve) => {
      const onResponse = (error: ServiceError | null) => resolve(getErrorCode(error));
      if (!responseStream) {
        client.makeUnaryRequest(path, identity, identity, body, metadata, { deadline }, onResponse);
        return;
      }
      const call = client.makeServerStreamRequest(path, identity, identity, body, metadata);
      call.on('data', () => {
        resolve('OK');
        call.cancel();
      });
      call.on('error', onResponse);
    });
  }
}

function getErrorCode(error: ServiceError | null): string {
  if (error === null) return 'OK';
  const [bytes] = error.metadata.get(ERROR_TRAILER);
  return bytes === undefined
    ? status[error.code]
    : codec('ErrorDetail').decode(bytes as Buffer).code;
}

/**
 * Sends a raw HTTP/2 call with one frame that has the compressed flag set, which a grpc-js client
 * cannot be made to do.
 */
export function sendCompressed(
  session: ClientHttp2Session,
  encoding: string,
  body: Buffer,
): Promise<string> {
  const frameHeader = Buffer.from([1, 0, 0, 0, 0]);
  frameHeader.writeUInt32BE(body.length, 1);
  const call = session.request({
    ':method': 'POST',
    ':path': services.Tree.Get.path,
    'content-type': 'application/grpc',
    'grpc-encoding': encoding,
    te: 'trailers',
  });
  call.on('error', () => {});
  call.resume();
  call.end(Buffer.concat([frameHeader, body]));
  return new Promise((resolve) => {
    const onResponse = (headers: IncomingHttpHeaders) => {
      const code = headers['grpc-status'];
      if (code !== undefined) resolve(status[Number(code)]!);
    };
    call.on('response', onResponse);
    call.on('trailers', onResponse);
  });
}

/** Awaits all cases concurrently and expects each to yield exactly its expected error code. */
export async function expectErrorCodes(cases: readonly Case[]) {
  const actual = await Promise.all(
    cases.map(async ([description, errorCode]) => [description, await errorCode]),
  );
  expect(actual).toEqual(cases.map(([description, , expected]) => [description, expected]));
}
