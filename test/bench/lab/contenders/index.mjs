/** Everything that the lab compares: by name, how a load process opens it. */
import { openDispatcher } from './dispatcher.mjs';
import { openFixedGrpc, openRollGrpc } from './grpc.mjs';
import { openHop } from './hop.mjs';
import { NAMES } from './names.mjs';
import { openPolicy } from './policy.mjs';
import { openBalanced, openRoundRobin } from './undici.mjs';

const OTHERS = {
  dispatcher: openDispatcher,
  'grpc-rollcall': openRollGrpc,
  'grpc-round-robin': openFixedGrpc,
  'undici-balanced': openBalanced,
  'undici-round-robin': openRoundRobin,
  haproxy: openHop,
};

/**
 * Resolves with `ask(n)`, which resolves with the place that answered. `told.attempt(place)` counts what was sent
 * where, `told.attemptFromNow()(place)` what is only known later, `told.note(text)` what else there was to see.
 */
export async function open(config, told) {
  if (!NAMES.includes(config.contender)) throw new Error(`no contender ${config.contender}`);
  return (OTHERS[config.contender] ?? openPolicy)(config, told);
}
