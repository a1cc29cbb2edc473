/** A cluster without rules of access. */
import { ReadAuthorizer } from '../../../src/server/clients/read-authorizer.js';
import { Tree } from '../../../src/state/state-machine.js';

export function openGate(): ReadAuthorizer {
  return new ReadAuthorizer(
    { tree: new Tree() },
    { onDenial: () => {}, whenRulesCurrent: (judge) => judge() },
  );
}
