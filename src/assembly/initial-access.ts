/**
 * Enforces access control on a new cluster before a member opens its client ports, so that it is
 * never reachable and open.
 */
import type { Logger } from '../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY, type Rule } from '../common/model/access.js';
import { RollcallError } from '../common/model/errors.js';
import { ROOT } from '../common/model/path.js';
import type { CallContext } from '../protocols/api/fault-isolation.js';
import { type LocalClient, withLocalClient } from '../protocols/api/local-client.js';

const RETRY_MS = 500;

interface InitialAccessOptions {
  /** SHA-256 of the secret of the token `admin`. If undefined, only owner tokens have access. */
  readonly hash: string | undefined;
  /** Returns whether this member has applied any access mode, including an explicit `open`. */
  readonly hasMode: () => boolean;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * Resolves once the cluster has an access mode. If it has none, sets `enforce`, after creating any
 * token `admin`. Several members may do so at once, because they write the same rules.
 */
export async function initializeAccess(
  context: CallContext,
  { hash, hasMode, logger, signal }: InitialAccessOptions,
): Promise<void> {
  const writeRules = async (client: LocalClient): Promise<void> => {
    // A member that is only behind must not bring back a token that was rotated or revoked.
    await client.read({ type: 'stat', path: ROOT }, 'barrier');
    if (hasMode()) return;
    const reason = hash === undefined ? 'first start' : 'initial admin token';
    const setRule = (name: string, rule: Rule) =>
      client.write({ kind: 'setRule', name, rule, actor: '', reason }, 0);
    if (hash !== undefined)
      await setRule('admin', { kind: 'token', roles: ['admin'], hash, expiresAt: 0 });
    await setRule('', { kind: 'mode', mode: 'enforce' });
  };
  const principal = { identities: [LOCAL_MEMBER_IDENTITY] };
  let lastMessage = '';
  while (!hasMode()) {
    try {
      await withLocalClient(context, { principal, timeoutMs: 0, signal }, writeRules);
    } catch (error) {
      if (signal.aborted || !(error instanceof RollcallError)) throw error;
      if (error.message !== lastMessage)
        logger.info({}, `waiting for the access rules before serving clients: ${error.message}`);
      lastMessage = error.message;
      await new Promise<void>((resolve) => context.deps.after(RETRY_MS, resolve));
    }
  }
}
