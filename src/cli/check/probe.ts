/**
 * Health check probes over HTTP, TCP and gRPC. Each probe opens its own connection, so that it sees
 * what a new caller would, and leaves nothing open. A probe ends as soon as `signal` aborts. It
 * rejects only if this process hit a resource limit, in which case the server was not contacted.
 */
import { request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import { connect } from 'node:net';
import { credentials, type ServiceError, status } from '@grpc/grpc-js';
import { formatHostPort } from '../../lib/net/address.js';
import { CHECK_BODY_BYTES_MAX } from '../../model/client-limits.js';
import { limitIn } from '../../model/error-classification.js';
import { closeClient, openClient } from '../../rpc/dedicated-channel.js';
import { healthService } from '../../rpc/health-service.js';
import type { CheckTarget } from '../parse.js';

/** The reason why a probe failed, or undefined if it passed. */
export type Verdict = string | undefined;

export function probe(target: CheckTarget, signal: AbortSignal): Promise<Verdict> {
  if (signal.aborted) return Promise.resolve('aborted');
  if (target.type === 'http') return probeHttp(target.url, signal);
  return target.type === 'tcp' ? probeTcp(target, signal) : probeGrpc(target, signal);
}

/**
 * Probes a URL with GET; only the status code counts. The body is discarded, up to a limit, so that
 * the server can finish. The certificate is not verified, because the operator chose the target and
 * the probe sends nothing sensitive.
 */
function probeHttp(url: string, signal: AbortSignal): Promise<Verdict> {
  return new Promise((resolve, reject) => {
    const request = url.startsWith('https:') ? requestTls : requestPlain;
    const headers = { connection: 'close', 'user-agent': 'rollcall-check' };
    const call = request(url, { agent: false, rejectUnauthorized: false, headers, signal });
    const onError = (error: Error) => fail(error, resolve, reject);
    call.once('error', onError);
    call.once('response', (response) => {
      const { statusCode = 0 } = response;
      // The server has responded, so later errors do not matter.
      call.off('error', onError).on('error', () => {});
      let bytes = 0;
      response.on('data', (chunk: Uint8Array) => {
        bytes += chunk.length;
        if (bytes > CHECK_BODY_BYTES_MAX) response.destroy();
      });
      response.on('error', () => {});
      const isWell = statusCode >= 200 && statusCode <= 299;
      response.once('close', () =>
        resolve(isWell ? undefined : `responded with status ${statusCode}`),
      );
    });
    call.end();
  });
}

type Target<Type> = Extract<CheckTarget, { readonly type: Type }>;

function probeTcp({ host, port }: Target<'tcp'>, signal: AbortSignal): Promise<Verdict> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    const onAbort = () => settle('aborted');
    const settle = (verdict: Verdict) => {
      signal.removeEventListener('abort', onAbort);
      socket.destroy();
      resolve(verdict);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('connect', () => settle(undefined));
    socket.once('error', (error) => fail(error, settle, reject));
  });
}

const PROBLEMS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to host',
  ENOTFOUND: 'unknown host name',
  EAI_AGAIN: 'host name lookup failed',
  ETIMEDOUT: 'timed out',
};

function fail(
  error: NodeJS.ErrnoException,
  resolve: (verdict: Verdict) => void,
  reject: (error: Error) => void,
) {
  const limit = limitIn(error);
  if (limit !== undefined) return reject(new Error(limit));
  resolve(PROBLEMS[error.code ?? ''] ?? (error.message || String(error.code)));
}

/** Probes a gRPC server with the standard grpc.health.v1.Health/Check call, on a new connection. */
function probeGrpc(place: Target<'grpc'>, signal: AbortSignal): Promise<string | undefined> {
  const address = formatHostPort(place.host, place.port);
  const client = openClient(address, credentials.createInsecure());
  const asked = new Promise<string | undefined>((resolve, reject) => {
    const { path, requestSerialize, responseDeserialize } = healthService().Check!;
    const onAnswer = (error: ServiceError | null, answer?: object) => {
      signal.removeEventListener('abort', onAbort);
      const limit = limitIn(error);
      if (limit !== undefined) reject(new Error(limit));
      else resolve(error === null ? verdictOf(answer) : describeStatus(error));
    };
    const question = { service: place.service };
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      question,
      onAnswer,
    );
    const onAbort = () => call.cancel();
    signal.addEventListener('abort', onAbort, { once: true });
  });
  return asked.finally(() => closeClient(client));
}

function verdictOf(answer: object | undefined): string | undefined {
  const { status: serving } = (answer ?? {}) as { readonly status?: unknown };
  return serving === 'SERVING' ? undefined : `the server reports ${String(serving)}`;
}

function describeStatus({ code, details }: ServiceError): string {
  if (code === status.UNAVAILABLE) return 'connection failed';
  if (code === status.NOT_FOUND) return 'the server does not know this service';
  if (code === status.UNIMPLEMENTED) return 'the server does not implement grpc.health.v1';
  return details;
}
