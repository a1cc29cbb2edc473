/**
 * Checks that each request on a ZooKeeper connection gets exactly one response, in request order.
 */
import type { Rule } from './rules.js';

export const responsesInOrder: Rule = ({ lines }) => {
  const violations: string[] = [];
  let pendingXids: number[] = [];
  for (const line of lines) {
    if (line.type === 'connected') pendingXids = [];
    else if (line.type === 'request') pendingXids.push(line.xid);
    else if (line.type === 'response') {
      const expectedXid = pendingXids.shift();
      if (expectedXid !== line.xid)
        violations.push(
          `received the response for xid ${line.xid} while xid ${expectedXid} was expected`,
        );
    }
  }
  return violations;
};
