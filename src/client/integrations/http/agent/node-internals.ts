/**
 * Everything that the Agent needs from `node:http` beyond its documented API, which cannot move a
 * request to another connection. test/protocol/client/integrations/http runs it on every supported Node.js.
 */
import type { ClientRequest } from 'node:http';
import type { Socket } from 'node:net';

interface RequestInternals {
  socket: Socket | null;
  /** The serialized request line and headers, from the first write on. */
  _header: string | null;
  /** The writes that have not been passed to a socket. The first begins with `_header`. */
  readonly outputData: { data: unknown }[];
  outputSize: number;
  _flush(): void;
  onSocket(socket: undefined, error: Error | undefined): void;
}

const getInternals = (request: ClientRequest) => request as unknown as RequestInternals;

/** Fails a request that has no socket, as Node.js does when it cannot create one. */
export function failRequest(request: ClientRequest, error?: Error): void {
  getInternals(request).onSocket(undefined, error);
}

/** Calls `observer` before a request is aborted. Without a socket, Node.js emits nothing then. */
export function observeDestroy(request: ClientRequest, observer: () => void): void {
  const { destroy } = request;
  request.destroy = (error) => {
    observer();
    return destroy.call(request, error);
  };
}

/** Sets the path and the Host header of a request that has not been sent, even if it is serialized. */
export function rewriteHead(
  request: ClientRequest,
  path: string,
  toHost: (host: string) => string,
): void {
  const internals = getInternals(request);
  const { _header: oldHead, outputData } = internals;
  request.path = path;
  if (!oldHead) {
    const host = request.getHeader('host');
    if (typeof host === 'string' && toHost(host) !== host) request.setHeader('Host', toHost(host));
    return;
  }
  const head = oldHead
    .replace(/ [^ ]+/, () => ` ${path}`)
    .replace(/(?<=\r\nhost: )[^\r]*/i, toHost);
  internals._header = head;
  const [first] = outputData;
  if (first === undefined) return;
  first.data = head + (first.data as string).slice(oldHead.length);
  internals.outputSize += head.length - oldHead.length;
}

/** Keeps the writes of a request in its own buffer, until the returned function is called. */
export function holdWrites(request: ClientRequest, socket: Socket): () => void {
  Reflect.set(socket, 'writable', false);
  return () => {
    Reflect.set(socket, 'writable', true);
    getInternals(request)._flush();
  };
}

/** Takes a socket from its request, which then receives only its `timeout` event. */
export function detachSocket(request: ClientRequest, socket: Socket): void {
  getInternals(request).socket = null;
  // Node.js's listeners find their request through the socket, and raise at most one error on it.
  const emit = (event: string): boolean => event === 'timeout' && request.emit(event);
  Object.assign(socket, { _httpMessage: { socket, emit }, _hadError: true });
}

/**
 * Calls `observer` before the listeners of each event, which are skipped if it returns false. A
 * listener would change the request's behavior: Node.js discards a response, closes an upgraded
 * connection and throws an error only if the event has none.
 */
export function observeEvents(
  request: ClientRequest,
  observer: (event: string | symbol, value: unknown) => boolean,
): void {
  const emit: (event: string | symbol, ...args: unknown[]) => boolean = request.emit;
  request.emit = (event: string | symbol, ...args: unknown[]) =>
    !observer(event, args[0]) || emit.call(request, event, ...args);
}
