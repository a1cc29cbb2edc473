/**
 * The body of a dispatcher's request across its attempts. undici reads a stream only once it has a
 * connection, but an HTTP/2 server can refuse the request after that.
 */
import { Readable } from 'node:stream';
import type { AttemptFailure } from './retry-policy.js';
import { StreamBody } from './stream-body.js';

export class DispatchBody {
  #body: unknown;

  constructor(body: unknown) {
    this.#body = body;
  }

  /** True if the caller's stream has failed, which is not the fault of an instance. */
  get hasFailed(): boolean {
    return this.#body instanceof StreamBody && this.#body.hasFailed;
  }

  /** Returns the body for the next attempt. */
  open(mayUseHttp2: boolean): unknown {
    if (mayUseHttp2) this.#body = toResendable(this.#body);
    return this.#body instanceof StreamBody ? this.#body.open() : this.#body;
  }

  canResend({ isStreamRefused }: AttemptFailure): boolean {
    if (this.#body instanceof StreamBody) return this.#body.canResend;
    return !isStreamRefused || !isConsumedByAttempt(this.#body);
  }

  /** Releases the caller's stream once the last attempt no longer reads it. */
  end(): void {
    if (this.#body instanceof StreamBody) this.#body.commit();
  }
}

function isConsumedByAttempt(body: unknown): boolean {
  return [Symbol.asyncIterator, 'next', 'pipe'].some((key) => key in Object(body));
}

/** Streams from before Node.js 10, such as those of the package form-data, stay as they are. */
function toResendable(body: unknown): unknown {
  if (!isConsumedByAttempt(body)) return body;
  if (body instanceof Readable && isFullyBuffered(body)) return Buffer.from(body.read() ?? '');
  const isIterable = Symbol.asyncIterator in Object(body) || Symbol.iterator in Object(body);
  return isIterable ? new StreamBody(ReadableStream.from(body as Iterable<Uint8Array>)) : body;
}

/** undici sends such a stream with a Content-Length. No public property shows it. */
function isFullyBuffered(stream: Readable): boolean {
  if (stream.readableObjectMode || stream.destroyed) return false;
  stream.read(0);
  return Reflect.get(stream, '_readableState').ended;
}
