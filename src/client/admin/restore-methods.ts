/** The methods of the admin API that find and restore values of the value history. */
import { services } from '../../common/rpc/service-definitions.js';
import { type RestoreDeps, restoreValue } from '../../common/rpc/value-restore.js';
import { readAllPages } from '../core/responses.js';
import { checkOptions } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { AdminRpc } from './admin-rpc.js';

export function createRestoreMethods(
  rpc: AdminRpc,
): Pick<api.Admin, 'deletedNodes' | 'restoreValue'> {
  return {
    async deletedNodes(path, options = {}) {
      checkOptions('deletedNodes', options);
      const request = { path, deleteRevision: options.deleteRevision, ...rpc.readOptions(options) };
      const pages = await readAllPages((after) =>
        rpc.read(services.Tree.ListDeleted, { ...request, after }, options),
      );
      return pages.flatMap(({ nodes }) => nodes);
    },
    async restoreValue(path, revision, options = {}) {
      checkOptions('restoreValue', options);
      const deps: RestoreDeps = {
        readHistory: () =>
          rpc.read(services.Tree.History, { path, ...rpc.readOptions(options) }, options),
        transact: (transaction) => rpc.write(services.Tree.Transact, transaction, options, 'once'),
      };
      return restoreValue(deps, { path, revision, ifRevision: options.ifRevision });
    },
  };
}
