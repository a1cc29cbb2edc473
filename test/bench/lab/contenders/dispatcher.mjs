/**
 * Lab contender: the undici Dispatcher of `rollcall/http`, with its default load-balancing policy.
 */
import { request } from 'undici';
import { createDispatcher } from '../../../../dist/integrations/http/index.js';
import { countAttempts, placeOf } from './http.mjs';
import { ATTEMPT_MS, ATTEMPTS_MAX } from './names.mjs';
import { openView } from './view.mjs';

export async function openDispatcher(config, told) {
  countAttempts(config.places, told.attempt);
  const discovery = await openView(config, { told });
  const terms = { maxAttempts: ATTEMPTS_MAX, attemptTimeoutMs: ATTEMPT_MS };
  const dispatcher = createDispatcher(discovery, terms);
  return { ask: async () => placeOf(await request('http://lab.rollcall/', { dispatcher })) };
}
