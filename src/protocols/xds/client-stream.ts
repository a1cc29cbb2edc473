/**
 * What the ADS and LRS streams have in common. The first request identifies the client and may
 * carry its token, so a stream is authenticated then, and not when it opens.
 */

import type { Node } from '../../common/gen/xds.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import { classifyXdsClient, INSTANCE_CA_KEY } from '../../common/model/xds.js';
import type { FaultHandler } from '../api/fault-isolation.js';
import { AUTHORIZATION_HEADER } from '../grpc-common/auth-interceptor.js';
import { getPeerAddress } from '../grpc-common/principal.js';
import { MalformedRequest, rejectCall } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { XdsBackend, XdsClient, XdsNode } from './backend.js';
import { NODE_FIELD_LENGTH_MAX, UNAUTHENTICATED_REQUESTS_MAX } from './limits.js';

/** The key of the token in `node.metadata`. */
const TOKEN_KEY = 'token';

export interface StreamContext {
  readonly backend: XdsBackend;
  readonly onFault: FaultHandler;
  /** The open streams, which are ended when the server shuts down. */
  readonly calls: Set<ServerCall>;
}

/** The handler of an authenticated stream. */
export interface StreamHandler<Request> {
  /** Receives every request, including the first. A RollcallError that it throws ends the stream. */
  onRequest(request: Request): void;
  /** Called once, whichever side ended the stream. */
  close(): void;
}

/** Serves a call of a service with safe decoders. `open` is called once the client is known. */
export function acceptStream<Request extends { readonly node: Node | undefined }>(
  call: ServerCall,
  { backend, onFault, calls }: StreamContext,
  open: (client: XdsClient) => StreamHandler<Request>,
): void {
  const earlyRequests: Request[] = [];
  let handler: StreamHandler<Request> | undefined;
  const runGuarded = (action: () => void): void => {
    try {
      if (!call.isOver) action();
    } catch (error) {
      rejectCall(error instanceof RollcallError ? error : onFault(error), call);
    }
  };
  const authenticate = (node: Node | undefined): void => {
    const client = { node: decodeNode(node), address: getPeerAddress(call) };
    backend.authenticate(call, getAuthorization(call, node), (principal) =>
      runGuarded(() => {
        handler = open({ ...client, principal });
        for (const request of earlyRequests.splice(0)) handler.onRequest(request);
      }),
    );
  };
  calls.add(call);
  call.on('data', (request: Request | MalformedRequest) =>
    runGuarded(() => {
      if (request instanceof MalformedRequest) throw request.error;
      if (handler !== undefined) return handler.onRequest(request);
      if (earlyRequests.push(request) > UNAUTHENTICATED_REQUESTS_MAX)
        throw overloadedError(
          `more than ${UNAUTHENTICATED_REQUESTS_MAX} requests arrived before the stream was authenticated: wait for a response`,
        );
      if (earlyRequests.length === 1) authenticate(request.node);
    }),
  );
  call.on('end', () => call.end());
  call.once('close', () => {
    calls.delete(call);
    handler?.close();
  });
}

function getAuthorization(call: ServerCall, node: Node | undefined): string | undefined {
  const token = node?.metadata?.fields[TOKEN_KEY]?.stringValue;
  return call.header(AUTHORIZATION_HEADER) ?? (token === undefined ? undefined : `Bearer ${token}`);
}

function decodeNode(node: Node | undefined): XdsNode {
  const caFile = node?.metadata?.fields[INSTANCE_CA_KEY]?.stringValue;
  const userAgent = `${node?.userAgentName ?? ''} ${node?.userAgentVersion ?? ''}`.trim();
  return {
    id: toDisplayText(node?.id ?? '', NODE_FIELD_LENGTH_MAX),
    cluster: toDisplayText(node?.cluster ?? '', NODE_FIELD_LENGTH_MAX),
    zone: toDisplayText(node?.locality?.zone ?? '', NODE_FIELD_LENGTH_MAX),
    userAgent: toDisplayText(userAgent, NODE_FIELD_LENGTH_MAX),
    kind: classifyXdsClient(userAgent),
    instanceCaFile: caFile && toDisplayText(caFile, NODE_FIELD_LENGTH_MAX),
  };
}

/**
 * Truncates a client's text, and removes the control characters that would affect a terminal. The
 * result is a copy, because a substring would keep the whole text in memory.
 */
export function toDisplayText(text: string, lengthMax: number): string {
  return Buffer.from(text.slice(0, lengthMax).replace(/\p{Cc}+/gu, ' ')).toString();
}
