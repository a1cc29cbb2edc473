/** What all HTTP contenders share: what counts as an answer, and where undici has sent an attempt. */
import { subscribe } from 'node:diagnostics_channel';

const byPort = (places) => new Map(places.map(({ place, port }) => [port, place]));

/** Told the place of each request that a client of undici takes on. */
export function countAttempts(places, attempt) {
  const known = byPort(places);
  subscribe('undici:request:create', ({ request }) => {
    const place = known.get(Number(new URL(request.origin).port));
    if (place !== undefined) attempt(place);
  });
}

/** Told the place to which a request went, where its origin does not say: none when no connection was to be had. */
export function countSent(places, attempt) {
  const known = byPort(places);
  subscribe('undici:client:sendHeaders', ({ socket }) => {
    const place = known.get(socket.remotePort);
    if (place !== undefined) attempt(place);
  });
}

/** The place that answered. */
export async function placeOf({ statusCode, headers, body }) {
  await body.dump();
  if (statusCode === 200) return Number(headers['x-place']);
  throw new Error(`answered ${statusCode}`);
}
