/**
 * The load balancers that the lab compares (contenders), with the function that opens each in a
 * load process.
 */
import { openDispatcher } from './dispatcher.mjs';
import { openFixedGrpc, openRollcallGrpc } from './grpc.mjs';
import { openHop } from './hop.mjs';
import { NAMES } from './names.mjs';
import { openPolicy } from './policy.mjs';
import { openBalanced, openRoundRobin } from './undici.mjs';

const OPENERS = {
  dispatcher: openDispatcher,
  'grpc-rollcall': openRollcallGrpc,
  'grpc-round-robin': openFixedGrpc,
  'undici-balanced': openBalanced,
  'undici-round-robin': openRoundRobin,
  haproxy: openHop,
};

/**
 * Opens a contender. Resolves with `request(n)`, which sends a request and resolves with the index of
 * the server that responded. `reporter.attempt(index)` counts an attempt on a server,
 * `reporter.attemptFromNow()(index)` counts one whose server is only known later, and
 * `reporter.note(text)` records any other event.
 */
export async function open(config, reporter) {
  if (!NAMES.includes(config.contender)) throw new Error(`unknown contender ${config.contender}`);
  return (OPENERS[config.contender] ?? openPolicy)(config, reporter);
}
