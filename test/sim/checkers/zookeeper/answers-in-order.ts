/**
 * Checks that each request on a ZooKeeper connection gets exactly one response, in request order.
 */
import type { Rule } from './rules.js';

export const answersInOrder: Rule = ({ lines }) => {
  const found: string[] = [];
  let open: number[] = [];
  for (const line of lines) {
    if (line.type === 'connected') open = [];
    else if (line.type === 'asked') open.push(line.xid);
    else if (line.type === 'answered') {
      const first = open.shift();
      if (first !== line.xid) found.push(`received the response for xid ${line.xid} while xid ${first} was expected`);
    }
  }
  return found;
};
