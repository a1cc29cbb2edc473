/** A cluster without rules of access. */
import { Gate } from '../../../src/server/clients/read-authorizer.js';
import { Tree } from '../../../src/state/state-machine.js';

export function openGate(): Gate {
  return new Gate({ tree: new Tree() }, { noted: () => {}, whenCertain: (judge) => judge() });
}
