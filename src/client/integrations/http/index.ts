/**
 * The public API of `rollcall/http`, exported explicitly. It requires undici; `rollcall/http/agent`
 * does not.
 *
 * @module rollcall/http
 */
import { restoreGlobalDispatcher } from './global-dispatcher.js';

export { type AgentOptions, createAgent, type ServiceAgent } from './agent/index.js';
export {
  createDispatcher,
  type ServiceDispatcher,
} from './dispatcher.js';
export { createFetch } from './fetch.js';
export type { DispatcherOptions } from './options.js';

restoreGlobalDispatcher();
