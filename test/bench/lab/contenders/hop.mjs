/** A balancer between caller and servers: one origin, whose place of service the answer tells. */
import { Pool } from 'undici';
import { placeOf } from './http.mjs';
import { TIMEOUT_MS } from './names.mjs';

export async function openHop({ hopPort }) {
  const pool = new Pool(`http://127.0.0.1:${hopPort}`, { headersTimeout: TIMEOUT_MS });
  return { ask: async () => placeOf(await pool.request({ path: '/', method: 'GET' })) };
}
