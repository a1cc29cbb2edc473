/** The warnings of the commands that replace or remove nodes. */
import type { TreeNode } from '../../../client/index.js';
import { explainValueLoss } from '../../../common/catalog/value-retention.js';
import { note } from '../../output.js';

export function warnOfValueLoss(nodes: readonly TreeNode[]): void {
  const reason = explainValueLoss(nodes);
  if (reason !== undefined) note(`warning: this cannot be undone: ${reason}`);
}
