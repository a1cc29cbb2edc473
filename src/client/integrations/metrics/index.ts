/**
 * `rollcall/metrics`: Prometheus metrics for the client-side view of a service.
 *
 * @module rollcall/metrics
 */

export type { MetricRegistry } from './instrument.js';
export { type Instrumented, type InstrumentOptions, instrument } from './instrument.js';
