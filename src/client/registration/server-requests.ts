/** Shows a `RequestMonitor` the requests of an HTTP/1.1, HTTP/2 or gRPC server in this process. */
import type { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { classifyGrpcStatus, classifyHttpStatus } from '../../common/model/error-classification.js';
import { isHttpServer } from '../lifecycle/http-drain.js';
import { isHttp2 } from '../lifecycle/server-drainer.js';
import type { RequestMonitor } from './request-monitor.js';

/** Returns a function that ends the observation. Servers of other kinds are ignored. */
export function observeRequests(server: object, monitor: RequestMonitor): () => void {
  const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (request.httpVersionMajor === 2) return;
    const hasSucceeded = () =>
      response.headersSent && classifyHttpStatus(response.statusCode) !== 'error';
    response.on('close', monitor.onRequest(request.url ?? '', hasSucceeded));
  };
  const onStream = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
    stream.on(
      'close',
      monitor.onRequest(headers[':path'] ?? '', () => hasStreamSucceeded(stream)),
    );
  };
  if (!isHttpServer(server) && !isHttp2(server)) return () => {};
  const emitter: EventEmitter = server;
  if (isHttp2(server)) emitter.prependListener('stream', onStream);
  // The first `request` listener of an HTTP/2 server would switch on its compatibility API.
  if (!isHttp2(server) || emitter.listenerCount('request') > 0)
    emitter.prependListener('request', onRequest);
  return () => void emitter.off('stream', onStream).off('request', onRequest);
}

function hasStreamSucceeded({ sentHeaders, sentTrailers }: ServerHttp2Stream): boolean {
  if (sentHeaders === undefined) return false;
  const grpcStatus = sentTrailers?.['grpc-status'] ?? sentHeaders['grpc-status'];
  if (grpcStatus !== undefined) return classifyGrpcStatus(Number(grpcStatus)) !== 'error';
  return classifyHttpStatus(Number(sentHeaders[':status'] ?? 200)) !== 'error';
}
