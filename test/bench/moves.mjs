/**
 * Measures how many keys the consistent-hash policies remap when an instance leaves or joins,
 * compared with the optimum of 1/n. Reports the mean and maximum over all instances. `others`
 * counts keys that moved between two remaining instances.
 * Usage: node test/bench/moves.mjs
 */
import { LoadTracker } from '../../dist/client/balancers/load-tracker.js';
import { createPolicy } from '../../dist/client/balancers/policies.js';
import { systemRandom } from '../../dist/lib/system-random.js';

const SIZES = [3, 5, 10, 50];
const KEYS = Array.from({ length: 20_000 }, (_, i) => `customer/${i}/orders`);
const policyOptions = {
  random: systemRandom,
  nowMs: () => 0,
  boundedLoad: Number.POSITIVE_INFINITY,
};

/** Returns the ID of the instance that each key maps to. */
function assignKeys(name, ids) {
  const loads = new LoadTracker();
  const picks = ids.map((id) => ({ instance: { id }, load: loads.getOrCreate(id), weight: 100 }));
  const picker = createPolicy(name, policyOptions).createPicker(picks);
  return KEYS.map((key) => picker.pick({ key }).instance.id);
}

function compare(name, size) {
  const ids = Array.from({ length: size }, (_, i) => `10.0.0.${i + 1}-8080`);
  const owners = assignKeys(name, ids);
  const moves = ids.map((removedId) => {
    const ownersAfterRemoval = assignKeys(
      name,
      ids.filter((id) => id !== removedId),
    );
    const moved = owners.filter((owner, i) => owner !== ownersAfterRemoval[i]);
    return { moved: moved.length, others: moved.filter((owner) => owner !== removedId).length };
  });
  const percent = (count) => `${((count * 100) / KEYS.length).toFixed(1)} %`;
  const counts = moves.map(({ moved }) => moved);
  return {
    policy: name,
    instances: size,
    '1/n': percent(KEYS.length / size),
    'moved, mean': percent(counts.reduce((a, b) => a + b, 0) / size),
    'moved, most': percent(Math.max(...counts)),
    others: Math.max(...moves.map(({ others }) => others)),
  };
}

// A joining instance takes exactly the keys it would give up on leaving, so one measurement covers
// both.
console.table(['ring-hash', 'rendezvous'].flatMap((name) => SIZES.map((n) => compare(name, n))));
