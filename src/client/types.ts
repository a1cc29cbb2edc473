/**
 * The types of `api/`, for the SDK's own modules. Only those that index.ts lists are published. These
 * files contain no runtime code. Values are plain and immutable, and every failure is a RollcallError.
 */
export type { CheckFunction, PeriodicCheck } from '../common/model/periodic-check.js';
export type * from './api/access.js';
export type * from './api/admin.js';
export type * from './api/balancing.js';
export type * from './api/catalog.js';
export type * from './api/client.js';
export type * from './api/diagnosis.js';
export type * from './api/groups.js';
export type * from './api/locks.js';
export type * from './api/state-descriptions.js';
export type * from './api/traffic.js';
export type * from './api/tree.js';
export type * from './api/value.js';
