/** The query of `api/region-operations.ts`. */
import { toServicePath } from '../../state/regions/tables.js';
import type { Tree } from '../../state/state-machine.js';
import type { Query, QueryResult } from '../read-query-types.js';
import type { QueryContext } from './query-context.js';

export function listRegions(
  tree: Tree,
  _: Query,
  { identities, root, clock }: QueryContext,
): QueryResult {
  const links = tree.regions.listLinks(root).map((link) => {
    const imports = link.imports.filter(({ service }) =>
      tree.canRead(toServicePath({ root, service }), identities),
    );
    return { ...link, imports };
  });
  return { type: 'regions', local: tree.regions.localName, time: clock.wallMs(), links };
}
