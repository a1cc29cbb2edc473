/**
 * `rollcall/opentelemetry`: records each attempt of a call as a span.
 *
 * @module rollcall/opentelemetry
 */
export { type TraceOptions, trace } from './trace.js';
