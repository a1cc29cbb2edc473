/**
 * The public API of `rollcall/http`, exported explicitly. It requires undici; `rollcall/http/agent`
 * does not.
 */
export { type AgentOptions, createAgent, type ServiceAgent } from './agent/index.js';
export {
  createDispatcher,
  createFetch,
  type DispatcherOptions,
  type ServiceDispatcher,
} from './dispatcher.js';
