/**
 * Compares the time to decode an instance with the time to decode only its address, which is little
 * more than parsing its JSON. Medians of alternating rounds. Exits with 1 above the allowed ratio.
 * Usage: npm run build && node test/bench/decode-instance.mjs
 */

import { applySpecDefaults } from '../../dist/catalog/registration-spec.js';
import {
  decodeHostPort,
  decodeInstance,
  encodeInstance,
  instancePath,
} from '../../dist/codec/instance.js';
import { fromStatMessage } from '../../dist/rpc/proto-conversions.js';
import { median } from './summary.mjs';

const RATIO_MAX = 4;
const ROUNDS = 51;

const nodes = Array.from({ length: 2_000 }, (_, i) => {
  const spec = applySpecDefaults({ service: 'web', id: `i${i}`, address: '127.0.0.1', port: 8080 });
  return {
    path: instancePath('web', spec.id),
    data: encodeInstance(spec),
    stat: fromStatMessage(undefined),
  };
});

function microsecondsEach(decode) {
  const startedMs = performance.now();
  nodes.map(decode);
  return ((performance.now() - startedMs) * 1_000) / nodes.length;
}

const rounds = Array.from({ length: ROUNDS }, () => [
  microsecondsEach(decodeInstance),
  microsecondsEach(({ data }) => decodeHostPort(data)),
]);
const [instance, address] = [0, 1].map((i) => median(rounds.map((round) => round[i])));
const ratio = instance / address;
process.stdout.write(
  `instance ${instance.toFixed(2)} µs, address ${address.toFixed(2)} µs: ${ratio.toFixed(2)} × (at most ${RATIO_MAX} ×)\n`,
);
process.exitCode = ratio <= RATIO_MAX ? 0 : 1;
