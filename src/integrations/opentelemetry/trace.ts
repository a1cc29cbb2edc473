/**
 * `run` with a client span for each attempt, in whose context the call is made, so that what instruments the request
 * itself nests below it. Only the API package is used: without an SDK a span costs next to nothing. Invariant: each
 * span ends once, when the attempt has been answered or given up, even if the call never settles.
 */
import {
  trace as api,
  type Span,
  SpanKind,
  type SpanOptions,
  SpanStatusCode,
  type Tracer,
} from '@opentelemetry/api';
import type { Discovery, Instance, RunContext, RunOptions } from '../../client/index.js';
import { checkNames } from '../../model/check-options.js';
import { RollcallError } from '../../model/errors.js';

/** How calls are traced. */
export interface TraceOptions {
  /** Default: that of the global provider named `rollcall`. */
  readonly tracer?: Tracer | undefined;
}

type Call<T> = (instance: Instance, context: RunContext) => Promise<T>;

/** The view's `run`, each of its attempts in a span of its own. */
export function trace(discovery: Discovery, options: TraceOptions = {}): Discovery['run'] {
  if (typeof discovery?.run !== 'function') {
    throw new RollcallError('INVALID_ARGUMENT', 'discovery must be a view of a service');
  }
  checkNames('trace', options, { tracer: true });
  const { tracer = api.getTracer('rollcall') } = options;
  return async <T>(fn: Call<T>, runOptions?: RunOptions<T>): Promise<T> => {
    const attempt: Call<T> = (instance, run) =>
      tracer.startActiveSpan(discovery.service, optionsOf(instance, run), (span) =>
        inSpan(span, run.signal, () => fn(instance, run)),
      );
    // What is no function `run` refuses.
    return discovery.run(typeof fn === 'function' ? attempt : fn, runOptions);
  };
}

function optionsOf({ service, id, address, port }: Instance, { attempt }: RunContext): SpanOptions {
  const attributes = {
    'server.address': address,
    'server.port': port,
    'rollcall.service': service,
    'rollcall.instance': id,
    'rollcall.attempt': attempt,
  };
  return { kind: SpanKind.CLIENT, attributes };
}

async function inSpan<T>(span: Span, signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  let isOver = false;
  const end = (...failure: readonly unknown[]): void => {
    if (isOver) return;
    isOver = true;
    for (const error of failure) note(span, error);
    span.end();
  };
  const onAbort = (): void => end(signal.reason);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    const result = await call();
    end();
    return result;
  } catch (error) {
    end(error);
    throw error;
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

function note(span: Span, error: unknown): void {
  const exception = error instanceof Error ? error : new Error(String(error));
  const { code = exception.name } = exception as { readonly code?: unknown };
  span.setAttribute('error.type', String(code));
  span.recordException(exception);
  span.setStatus({ code: SpanStatusCode.ERROR, message: exception.message });
}
