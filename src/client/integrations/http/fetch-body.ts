/** Converts the body of a `fetch` call, so that it can be sent more than once with its length. */
import { IS_BUN, IS_DENO } from '../../../common/lib/runtime.js';
import { StreamBody } from './stream-body.js';

/** A Blob is read part by part, and each read makes a copy. */
const BLOB_PART_BYTES = 1024 * 1024;

export type FetchBody = StreamBody | Exclude<RequestInit['body'], undefined>;

/** Returns the body of a `fetch` call in a form that can be sent more than once. */
export async function toFetchBody(
  body: RequestInit['body'],
  request: Request | undefined,
  signal: RequestInit['signal'],
): Promise<FetchBody> {
  if (Symbol.asyncIterator in Object(body)) return new StreamBody(new Response(body).body!);
  if (body !== undefined && body !== null) return copyMutableBody(body);
  if (!request?.body) return null;
  if (request.bodyUsed) throw new TypeError('the body of the Request has already been used');
  // A Request exposes every body as a stream, but some servers require a Content-Length.
  const [source, isLengthKnown] = takeBody(request);
  if (isLengthKnown) return IS_BUN ? readBunBody(source) : readAsBlob(source.body!, signal);
  const streamBody = new StreamBody(source.body!);
  return ((await streamBody.readIfComplete()) as FetchBody | undefined) ?? streamBody;
}

/**
 * Returns the Request that now has the body, and whether that was made from anything but a stream.
 * The Fetch standard rejects the mode `no-cors` only for a stream. Bun and Deno omit that check, and
 * have no other public one.
 */
function takeBody(request: Request): [Request, isLengthKnown: boolean] {
  try {
    if (IS_DENO) return [request, hasDenoSource(request)];
    if (IS_BUN) return takeBunBody(request);
    return [new Request(request, { method: 'POST', mode: 'no-cors', signal: null }), true];
  } catch {
    return [request, false];
  }
}

/** Deno keeps the standard's request record, in which only a stream has no source, under a symbol. */
function hasDenoSource(request: Request): boolean {
  const key = Object.getOwnPropertySymbols(request).find((it) => it.description === 'request');
  return (Reflect.get(request, key!).body.source ?? null) !== null;
}

/** Bun prints the kind of the body, which the move turns back from an unread stream into a Blob. */
function takeBunBody(request: Request): [Request, boolean] {
  const moved = new Request(request);
  // Bun leaves a branch of a stream behind, which would collect every chunk.
  request.body?.cancel().catch(() => undefined);
  return [moved, /^ {2}(?:Blob|File)/m.test(Reflect.get(globalThis, 'Bun').inspect(moved))];
}

/** A Blob shares the memory or the file of the body. Bun gives an untyped one a default type. */
async function readBunBody(request: Request): Promise<Blob> {
  const hasType = request.headers.has('content-type');
  const blob = await request.blob();
  return hasType ? blob : new Blob([blob], { type: '' });
}

/** Holds one copy of the body. `Request.blob` of Node.js makes three, and `fetch` copies bytes again. */
async function readAsBlob(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  signal: RequestInit['signal'],
): Promise<FetchBody> {
  const parts: Blob[] = [];
  for await (const chunk of stream) {
    signal?.throwIfAborted();
    for (let start = 0; start < chunk.length; start += BLOB_PART_BYTES)
      parts.push(new Blob([chunk.subarray(start, start + BLOB_PART_BYTES)]));
  }
  // Deno sends an empty Blob without a length.
  return parts.length === 0 ? new Uint8Array() : new Blob(parts);
}

/** As with `fetch`, the caller may change or reuse a body as soon as the call has returned. */
function copyMutableBody(body: NonNullable<RequestInit['body']>): FetchBody {
  if (ArrayBuffer.isView(body))
    return new Uint8Array(body.buffer, body.byteOffset, body.byteLength).slice();
  if (body instanceof ArrayBuffer) return body.slice(0);
  if (body instanceof URLSearchParams) return new URLSearchParams(body);
  if (!(body instanceof FormData)) return body;
  const form = new FormData();
  for (const [name, value] of body) form.append(name, value);
  return form;
}
