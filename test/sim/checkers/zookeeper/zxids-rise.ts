/**
 * Checks that no response has a lower zxid than one the client has already seen, on any connection.
 */
import type { Rule } from './rules.js';

export const zxidsRise: Rule = ({ lines }) => {
  const found: string[] = [];
  let newest = 0;
  for (const line of lines) {
    if (line.type !== 'answered' && line.type !== 'told') continue;
    if (line.type === 'answered' && line.zxid < newest)
      found.push(`received response ${line.xid} at zxid ${line.zxid} after seeing zxid ${newest}`);
    newest = Math.max(newest, line.zxid);
  }
  return found;
};
