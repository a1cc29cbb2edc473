/**
 * Helpers shared by all HTTP contenders: what counts as a successful response, and which server
 * undici sent each attempt to.
 */
import { subscribe } from 'node:diagnostics_channel';

const byPort = (places) => new Map(places.map(({ place, port }) => [port, place]));

/** Calls `attempt` with the server index of each request that an undici client creates. */
export function countAttempts(places, attempt) {
  const known = byPort(places);
  subscribe('undici:request:create', ({ request }) => {
    const place = known.get(Number(new URL(request.origin).port));
    if (place !== undefined) attempt(place);
  });
}

/**
 * Calls `attempt` with the server index of each request that is sent, for pools whose origin does
 * not identify the server. Requests that got no connection are not counted.
 */
export function countSent(places, attempt) {
  const known = byPort(places);
  subscribe('undici:client:sendHeaders', ({ socket }) => {
    const place = known.get(socket.remotePort);
    if (place !== undefined) attempt(place);
  });
}

/** Returns the index of the server that responded. Throws unless the status is 200. */
export async function placeOf({ statusCode, headers, body }) {
  await body.dump();
  if (statusCode === 200) return Number(headers['x-place']);
  throw new Error(`the server responded with status ${statusCode}`);
}
