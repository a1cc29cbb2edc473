/**
 * Lab contender: a proxy load balancer between the client and the servers. The client sees one
 * origin, and the response identifies the server.
 */
import { Pool } from 'undici';
import { readServerIndex } from './http.mjs';
import { TIMEOUT_MS } from './names.mjs';

export async function openHop({ hopPort }) {
  const pool = new Pool(`http://127.0.0.1:${hopPort}`, { headersTimeout: TIMEOUT_MS });
  return { request: async () => readServerIndex(await pool.request({ path: '/', method: 'GET' })) };
}
