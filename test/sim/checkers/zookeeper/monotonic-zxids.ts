/**
 * Checks that no response has a lower zxid than one the client has already seen, on any connection.
 */
import type { Rule } from './rules.js';

export const zxidsAreMonotonic: Rule = ({ lines }) => {
  const violations: string[] = [];
  let highestZxid = 0;
  for (const line of lines) {
    if (line.type !== 'response' && line.type !== 'notification') continue;
    if (line.type === 'response' && line.zxid < highestZxid)
      violations.push(
        `received response ${line.xid} at zxid ${line.zxid} after seeing zxid ${highestZxid}`,
      );
    highestZxid = Math.max(highestZxid, line.zxid);
  }
  return violations;
};
