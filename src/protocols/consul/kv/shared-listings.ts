/**
 * Shares the read and the encoding of a prefix between identical queries. Each query first makes a
 * read of its own, with its own permissions and consistency, and accepts no listing that is older.
 */
import { resolveNamespaceRoot } from '../../../common/model/namespace.js';
import type { ResponseBody } from '../../http-common/response-body.js';
import { encodeOnce, findBody } from '../../http-common/response-body-cache.js';
import { isAllowed, type KvContext, type ReadScope, readRevision } from './reader.js';

export interface ListingSummary {
  readonly isEmpty: boolean;
  /** No key in the scope has changed after this revision. */
  readonly index: number;
  /** The last revision at which a key in the scope certainly changed. */
  readonly lastChange: number;
  /** The revision at which the keys were read. */
  readonly revision: number;
}

export interface EncodedListing extends ListingSummary {
  readonly body: ResponseBody;
}

interface PrefixQuery {
  readonly scope: ReadScope;
  readonly formatKey: string;
  readonly staleFrom: number | undefined;
  /** Reads and encodes the member's local state, from `minRevision` on. */
  read(context: KvContext, minRevision: number): Promise<EncodedListing>;
}

/** The latest read that resulted in each body. */
const summaries = new WeakMap<ResponseBody, ListingSummary>();

export async function getSharedListing(
  context: KvContext,
  { scope, formatKey, staleFrom, read }: PrefixQuery,
): Promise<EncodedListing> {
  const { service } = context.deps;
  const minRevision = await readRevision(context, scope.base, staleFrom);
  const getKey = () =>
    `kv ${JSON.stringify([scope.key, scope.base, formatKey, toPermissionKey(context, scope)])}`;
  for (;;) {
    const [source, key] = [service.access.rulesVersion, getKey()];
    let body = findBody(source, key);
    let ownListing: EncodedListing | undefined;
    if (body === undefined || summaries.get(body)!.revision < minRevision)
      body = await encodeOnce(source, key, context.lease, async (lease) => {
        const { body: encoded, ...summary } = await read({ ...context, lease }, minRevision);
        // Most revisions change other keys, and earlier responses may still hold the same bytes.
        const previous = findBody(source, key);
        const result = previous?.equals(encoded) ? previous : encoded;
        // If the permissions have changed during the read, no other query may accept it.
        const isShareable = source === service.access.rulesVersion && key === getKey();
        ownListing = { ...summary, body: result };
        summaries.set(result, isShareable ? summary : { ...summary, revision: -1 });
        return result;
      });
    const listing = ownListing ?? { ...summaries.get(body)!, body };
    if (listing.revision < minRevision) continue;
    context.lease.hold(body);
    return listing;
  }
}

/**
 * Returns a value that is equal only for clients that see the same keys under the same rules. A grant
 * covers a whole subtree, so only ACLs can hide keys. In report mode, each denial must be recorded.
 */
function toPermissionKey(context: KvContext, { base }: ReadScope): readonly string[] {
  const { access } = context.deps.service;
  const root = resolveNamespaceRoot(context.principal);
  if (!access.hasAnyAcl && access.mode !== 'report' && isAllowed(context, 'read', base))
    return [root];
  const identities = context.principal.identities.filter(
    (identity) => access.dependsOnAddress || !identity.startsWith('ip:'),
  );
  return [root, 'as', ...identities];
}
