/** A cluster without rules of access. */
import { Gate } from '../../../src/server/clients/gate.js';
import { Tree } from '../../../src/tree/tree.js';

export function openGate(): Gate {
  return new Gate({ tree: new Tree() }, { noted: () => {}, whenCertain: (judge) => judge() });
}
