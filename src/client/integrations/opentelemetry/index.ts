/** `rollcall/opentelemetry`: records each attempt of a call as a span. */
export { type TraceOptions, trace } from './trace.js';
