/**
 * Wraps `Discovery.run` with an OpenTelemetry client span for each attempt. The call runs in the
 * span's context, so spans from request instrumentation nest under it. Only the API package is
 * used, so without an SDK a span costs almost nothing. Invariant: each span ends exactly once, when
 * the attempt completes or is aborted, even if the call never settles.
 */
import {
  trace as api,
  type Span,
  SpanKind,
  type SpanOptions,
  SpanStatusCode,
  type Tracer,
} from '@opentelemetry/api';
import { validateOptionNames } from '../../../common/model/check-options.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { Discovery, Instance, RunContext, RunOptions } from '../../index.js';

/** Options for `trace`. */
export interface TraceOptions {
  /** The tracer to use. Default: the global provider's tracer named `rollcall`. */
  readonly tracer?: Tracer | undefined;
}

type Call<T> = (instance: Instance, context: RunContext) => Promise<T>;

/**
 * Returns a version of the view's `run` that records each attempt in its own client span.
 *
 * @throws {RollcallError} INVALID_ARGUMENT if `discovery` is not a service view or an option is
 *   unknown.
 * @example
 * ```ts
 * const run = trace(client.discover('orders'));
 * const response = await run((instance, { signal }) => fetch(`${instance.url}/today`, { signal }));
 * ```
 */
export function trace(discovery: Discovery, options: TraceOptions = {}): Discovery['run'] {
  if (typeof discovery?.run !== 'function') {
    throw invalidArgument('discovery must be a Discovery returned by client.discover()');
  }
  validateOptionNames('trace', options, { tracer: true });
  const { tracer = api.getTracer('rollcall') } = options;
  return async <T>(fn: Call<T>, runOptions?: RunOptions<T>): Promise<T> => {
    const attempt: Call<T> = (instance, runContext) =>
      tracer.startActiveSpan(discovery.service, buildSpanOptions(instance, runContext), (span) =>
        runInSpan(span, runContext.signal, () => fn(instance, runContext)),
      );
    // Pass a non-function through unchanged, so that `run` rejects it.
    return discovery.run(typeof fn === 'function' ? attempt : fn, runOptions);
  };
}

function buildSpanOptions(
  { service, id, address, port }: Instance,
  { attempt }: RunContext,
): SpanOptions {
  const attributes = {
    'server.address': address,
    'server.port': port,
    'rollcall.service': service,
    'rollcall.instance': id,
    'rollcall.attempt': attempt,
  };
  return { kind: SpanKind.CLIENT, attributes };
}

async function runInSpan<T>(span: Span, signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  let hasEnded = false;
  const endSpan = (...failure: readonly unknown[]): void => {
    if (hasEnded) return;
    hasEnded = true;
    for (const error of failure) recordError(span, error);
    span.end();
  };
  const onAbort = (): void => endSpan(signal.reason);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    const result = await call();
    endSpan();
    return result;
  } catch (error) {
    endSpan(error);
    throw error;
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

function recordError(span: Span, error: unknown): void {
  const exception = error instanceof Error ? error : new Error(String(error));
  const { code = exception.name } = exception as { readonly code?: unknown };
  span.setAttribute('error.type', String(code));
  span.recordException(exception);
  span.setStatus({ code: SpanStatusCode.ERROR, message: exception.message });
}
