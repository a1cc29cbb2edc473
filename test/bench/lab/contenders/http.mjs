/**
 * Helpers shared by all HTTP contenders: what counts as a successful response, and which server
 * undici sent each attempt to.
 */
import { subscribe } from 'node:diagnostics_channel';

const byPort = (servers) => new Map(servers.map(({ slot, port }) => [port, slot]));

/** Calls `attempt` with the server index of each request that an undici client creates. */
export function countAttempts(servers, attempt) {
  const serverByPort = byPort(servers);
  subscribe('undici:request:create', ({ request }) => {
    const serverIndex = serverByPort.get(Number(new URL(request.origin).port));
    if (serverIndex !== undefined) attempt(serverIndex);
  });
}

/**
 * Calls `attempt` with the server index of each request that is sent, for pools whose origin does
 * not identify the server. Requests that got no connection are not counted.
 */
export function countSent(servers, attempt) {
  const serverByPort = byPort(servers);
  subscribe('undici:client:sendHeaders', ({ socket }) => {
    const serverIndex = serverByPort.get(socket.remotePort);
    if (serverIndex !== undefined) attempt(serverIndex);
  });
}

/** Returns the index of the server that responded. Throws unless the status is 200. */
export async function readServerIndex({ statusCode, headers, body }) {
  await body.dump();
  if (statusCode === 200) return Number(headers['x-slot']);
  throw new Error(`the server responded with status ${statusCode}`);
}
