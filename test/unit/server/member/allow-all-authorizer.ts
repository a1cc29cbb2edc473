/** Returns a read authorizer for a cluster without access rules, which allows every read. */
import { ReadAuthorizer } from '../../../../src/server/member/read-authorizer.js';
import { Tree } from '../../../../src/server/state/state-machine.js';

export function createAllowAllAuthorizer(): ReadAuthorizer {
  return new ReadAuthorizer(
    { tree: new Tree() },
    { onDenial: () => {}, whenRulesCurrent: (authorize) => authorize() },
  );
}
