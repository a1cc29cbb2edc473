/**
 * Public entry point of `rollcall/http/agent`, for `node:http` and `node:https`. It does not import
 * undici.
 *
 * @module rollcall/http/agent
 */
export { type AgentOptions, createAgent, type ServiceAgent } from './agent.js';
