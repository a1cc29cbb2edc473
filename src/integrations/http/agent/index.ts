/** The public surface of `rollcall/http/agent`: for `node:http` and `node:https`, without undici. */
export { type AgentOptions, createAgent, type ServiceAgent } from './agent.js';
