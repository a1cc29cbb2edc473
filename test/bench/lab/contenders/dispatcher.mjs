/**
 * Lab contender: the undici Dispatcher of `rollcall/http`, with its default load-balancing policy.
 */
import { request } from 'undici';
import { createDispatcher } from '../../../../dist/client/integrations/http/index.js';
import { countAttempts, readServerIndex } from './http.mjs';
import { ATTEMPT_MS, ATTEMPTS_MAX } from './names.mjs';
import { openView } from './view.mjs';

export async function openDispatcher(config, reporter) {
  countAttempts(config.slots, reporter.attempt);
  const discovery = await openView(config, { reporter });
  const options = { maxAttempts: ATTEMPTS_MAX, attemptTimeoutMs: ATTEMPT_MS };
  const dispatcher = createDispatcher(discovery, options);
  return {
    request: async () => readServerIndex(await request('http://lab.rollcall/', { dispatcher })),
  };
}
