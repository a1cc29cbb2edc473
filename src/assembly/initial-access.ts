/**
 * Enforces access control before a member opens its client ports, if the cluster is new or has so
 * far served only its own machine. It is thus never reachable and open by accident.
 */
import type { Logger } from '../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY, type Rule } from '../common/model/access.js';
import { INITIAL_ENFORCEMENT_VERSION } from '../common/model/access-versions.js';
import { RollcallError } from '../common/model/errors.js';
import { ROOT } from '../common/model/path.js';
import type { CallContext } from '../protocols/api/fault-isolation.js';
import { type LocalClient, withLocalClient } from '../protocols/api/local-client.js';
import type { ConfirmedRisks } from '../server/member/member-api.js';

const RETRY_MS = 500;

/** A cluster on loopback has anonymous registrations, and its members may move one at a time. */
const MOVE_RISKS: ConfirmedRisks = { losses: true, unauthenticatedPeers: true };

interface InitialAccessOptions {
  /** SHA-256 of the secret of the token `admin`. If undefined, only owner tokens have access. */
  readonly hash: string | undefined;
  /** True if the member is about to serve a network, which the cluster is not known to have done. */
  readonly isLeavingLoopback: boolean;
  /** True if the cluster may have served a network, so enforcing could cut off its clients. */
  readonly mayHaveServedNetwork: boolean;
  /** Returns whether this member has applied any access mode, including an explicit `open`. */
  readonly hasMode: () => boolean;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * Resolves once the cluster has an access mode. If it has none, sets `enforce`, after creating any
 * token `admin`. Several members may do so at once, because they write the same rules. Rejects if a
 * cluster that leaves loopback would stay open.
 */
export async function initializeAccess(
  context: CallContext,
  options: InitialAccessOptions,
): Promise<void> {
  const { hash, isLeavingLoopback, mayHaveServedNetwork, hasMode, logger, signal } = options;
  if (hasMode() && !isLeavingLoopback) return;
  const { service, deps } = context;
  const principal = { identities: [LOCAL_MEMBER_IDENTITY] };
  const setMode = async (client: LocalClient): Promise<void> => {
    // A member that is only behind must not bring back a token that was rotated or revoked.
    await client.read({ type: 'stat', path: ROOT }, 'barrier');
    const enforcesOnlyWithToken =
      mayHaveServedNetwork || service.clusterVersion < INITIAL_ENFORCEMENT_VERSION;
    if (hasMode() || (enforcesOnlyWithToken && hash === undefined)) return;
    await writeRules(client, options);
  };
  for (let lastMessage = ''; ;) {
    try {
      await withLocalClient(context, { principal, timeoutMs: 0, signal }, setMode);
      break;
    } catch (error) {
      if (signal.aborted || !(error instanceof RollcallError)) throw error;
      if (error.message !== lastMessage)
        logger.info({}, `waiting for the access rules before serving clients: ${error.message}`);
      lastMessage = error.message;
      await new Promise<void>((resolve) => deps.after(RETRY_MS, resolve));
    }
  }
  const { mode } = service.access;
  if (!isLeavingLoopback || mode === 'enforce') return;
  const history = mayHaveServedNetwork
    ? 'the data does not record whether the cluster has served other machines'
    : 'the cluster has served only this machine';
  throw new RollcallError(
    'DENIED',
    `${history}, and its access mode is ${mode}, so other machines would get full access: ` +
      'start it on loopback and run `rollcall access mode enforce`, or start it once with --insecure on a trusted network',
  );
}

async function writeRules(
  client: LocalClient,
  { hash, isLeavingLoopback }: InitialAccessOptions,
): Promise<void> {
  const occasion = isLeavingLoopback ? 'first start on a network address' : 'first start';
  const reason = hash === undefined ? occasion : 'initial admin token';
  const risks = isLeavingLoopback ? MOVE_RISKS : undefined;
  const setRule = (name: string, rule: Rule) =>
    client.write({ kind: 'setRule', name, rule, actor: '', reason }, 0, risks);
  if (hash !== undefined)
    await setRule('admin', { kind: 'token', roles: ['admin'], hash, expiresAt: 0 });
  await setRule('', { kind: 'mode', mode: 'enforce' });
}
