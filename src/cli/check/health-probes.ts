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
import { findResourceLimitHint } from '../../model/error-classification.js';
import { closeClient, openClient } from '../../rpc/dedicated-channel.js';
import { healthService } from '../../rpc/health-service.js';
import type { CheckTarget } from '../option-parsers.js';

/** The reason why a probe failed, or undefined if it passed. */
export type ProbeFailure = string | undefined;

export function probe(target: CheckTarget, signal: AbortSignal): Promise<ProbeFailure> {
  if (signal.aborted) return Promise.resolve('aborted');
  if (target.type === 'http') return probeHttp(target.url, signal);
  return target.type === 'tcp' ? probeTcp(target, signal) : probeGrpc(target, signal);
}

/**
 * Probes a URL with GET; only the status code counts. The body is discarded, up to a limit, so that
 * the server can finish. The certificate is not verified, because the operator chose the target and
 * the probe sends nothing sensitive.
 */
function probeHttp(url: string, signal: AbortSignal): Promise<ProbeFailure> {
  return new Promise((resolve, reject) => {
    const request = url.startsWith('https:') ? requestTls : requestPlain;
    const headers = { connection: 'close', 'user-agent': 'rollcall-check' };
    const call = request(url, { agent: false, rejectUnauthorized: false, headers, signal });
    const onError = (error: Error) => handleSocketError(error, resolve, reject);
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
      const isHealthy = statusCode >= 200 && statusCode <= 299;
      response.once('close', () =>
        resolve(isHealthy ? undefined : `responded with status ${statusCode}`),
      );
    });
    call.end();
  });
}

type Target<Type> = Extract<CheckTarget, { readonly type: Type }>;

function probeTcp({ host, port }: Target<'tcp'>, signal: AbortSignal): Promise<ProbeFailure> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    const onAbort = () => settle('aborted');
    const settle = (failure: ProbeFailure) => {
      signal.removeEventListener('abort', onAbort);
      socket.destroy();
      resolve(failure);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('connect', () => settle(undefined));
    socket.once('error', (error) => handleSocketError(error, settle, reject));
  });
}

const MESSAGE_BY_ERROR_CODE: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to host',
  ENOTFOUND: 'unknown host name',
  EAI_AGAIN: 'host name lookup failed',
  ETIMEDOUT: 'timed out',
};

function handleSocketError(
  error: NodeJS.ErrnoException,
  resolve: (failure: ProbeFailure) => void,
  reject: (error: Error) => void,
) {
  const resourceLimit = findResourceLimitHint(error);
  if (resourceLimit !== undefined) return reject(new Error(resourceLimit));
  resolve(MESSAGE_BY_ERROR_CODE[error.code ?? ''] ?? (error.message || String(error.code)));
}

/** Probes a gRPC server with the standard grpc.health.v1.Health/Check call, on a new connection. */
function probeGrpc(target: Target<'grpc'>, signal: AbortSignal): Promise<string | undefined> {
  const address = formatHostPort(target.host, target.port);
  const client = openClient(address, credentials.createInsecure());
  const result = new Promise<string | undefined>((resolve, reject) => {
    const { path, requestSerialize, responseDeserialize } = healthService().Check!;
    const onResponse = (error: ServiceError | null, response?: object) => {
      signal.removeEventListener('abort', onAbort);
      const resourceLimit = findResourceLimitHint(error);
      if (resourceLimit !== undefined) reject(new Error(resourceLimit));
      else resolve(error === null ? toProbeFailure(response) : describeStatus(error));
    };
    const request = { service: target.service };
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      onResponse,
    );
    const onAbort = () => call.cancel();
    signal.addEventListener('abort', onAbort, { once: true });
  });
  return result.finally(() => closeClient(client));
}

function toProbeFailure(response: object | undefined): string | undefined {
  const { status: servingStatus } = (response ?? {}) as { readonly status?: unknown };
  return servingStatus === 'SERVING' ? undefined : `the server reports ${String(servingStatus)}`;
}

function describeStatus({ code, details }: ServiceError): string {
  if (code === status.UNAVAILABLE) return 'connection failed';
  if (code === status.NOT_FOUND) return 'the server does not know this service';
  if (code === status.UNIMPLEMENTED) return 'the server does not implement grpc.health.v1';
  return details;
}
