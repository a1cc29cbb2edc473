/** gRPC authentication interceptor. It verifies a call's token before the handler runs. */

import type { FaultHandler } from '../../api/fault-isolation.js';
import type { SharedTicker } from '../../api/shared-ticker.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import type { TokenIdentity } from '../../model/access.js';
import { invalidArgument, overloadedError, RollcallError } from '../../model/errors.js';
import { DEFAULT_NAMESPACE, validateNamespaceName } from '../../model/namespace.js';
import { NAMESPACE_HEADER } from '../../rpc/service-definitions.js';
import type { TokenAuthenticator } from '../../security/auth/token-authenticator.js';
import type { Service } from '../../server/member-api.js';
import { toCallStatus } from './error-status.js';
import { getIdentities, getPeerAddress } from './principal.js';
import {
  type AnyCall,
  type AnyHandler,
  type AnyReply,
  rejectCall,
} from './recovery-interceptor.js';

export interface AuthContext {
  readonly service: Pick<Service, 'access'>;
  readonly deps: Time;
  readonly ticker: SharedTicker;
  readonly onFault: FaultHandler;
  readonly tokenAuthenticator: TokenAuthenticator;
}

export const AUTHORIZATION_HEADER = 'authorization';
const TOKEN_IDENTITY_PREFIX = 'token:';
/** How often a stream's token is checked for rotation. */
const ROTATION_CHECK_INTERVAL_MS = 1_000;

/**
 * Wraps a handler so that its call carries the identity of the token. A call with an invalid token
 * is rejected rather than treated as anonymous. `getAuthorization` returns the call's
 * credentials, as `Bearer TOKEN`.
 */
export function withAuthentication(
  handler: AnyHandler,
  context: AuthContext,
  getAuthorization = (call: AnyCall) => call.header(AUTHORIZATION_HEADER),
): AnyHandler {
  const { tokenAuthenticator, onFault, service } = context;
  const { access } = service;
  const admitAuthorized: AnyHandler = (call, reply) => {
    const identities = getIdentities(call);
    if (access.hasNoRole(identities) || call.markAuthorized(identities))
      return handler(call, reply);
    return rejectCall(overloadedError(CONNECTION_LIMIT_MESSAGE), call, reply);
  };
  const admit: AnyHandler = (call, reply) => {
    if (call.isAuthorized) return handler(call, reply);
    if (!access.hasNoRole(getIdentities(call))) return admitAuthorized(call, reply);
    call.pause();
    return access.whenRulesCurrent(() => {
      if (!call.isOver) admitAuthorized(call, reply);
      call.resume();
    });
  };
  const onAuthenticated = (
    authResult: TokenIdentity | RollcallError,
    call: AnyCall,
    reply?: AnyReply,
  ): unknown => {
    if (authResult instanceof RollcallError) return rejectCall(authResult, call, reply);
    call.addIdentity(authResult.identity);
    if (reply === undefined && authResult.expiresAt > 0)
      closeOnTokenExpiry(authResult.expiresAt, call, context);
    if (reply === undefined && authResult.identity.startsWith(TOKEN_IDENTITY_PREFIX))
      closeOnTokenRotation(getAuthorization(call)!, call, context);
    return admit(call, reply);
  };
  return (call, reply) => {
    const namespaceError = validateNamespaceName(
      call.header(NAMESPACE_HEADER) || DEFAULT_NAMESPACE,
    );
    if (namespaceError !== undefined)
      return rejectCall(invalidArgument(namespaceError), call, reply);
    const header = getAuthorization(call);
    if (header === undefined) return admit(call, reply);
    const authResult = tokenAuthenticator.identify(header, {
      address: getPeerAddress(call),
      isLocal: call.isLocal,
    });
    if (!(authResult instanceof Promise)) return onAuthenticated(authResult, call, reply);
    call.pause();
    return authResult.catch(onFault).then((resolvedIdentity) => {
      if (!call.isOver) onAuthenticated(resolvedIdentity, call, reply);
      call.resume();
    });
  };
}

const CONNECTION_LIMIT_MESSAGE =
  'this member is near its connection limit and this client has the most connections: use fewer, or try another member';

/**
 * Closes a stream when the token that opened it expires. The client then reconnects with a newer
 * token.
 */
function closeOnTokenExpiry(expiresAt: number, call: AnyCall, { deps }: AuthContext): void {
  let cancel: Cancel;
  const expire = (): void => {
    const error = new RollcallError('UNAUTHENTICATED', 'the token of this stream has expired');
    call.emit('error', toCallStatus(error));
  };
  const scheduleExpiry = (): void => {
    const remainingMs = expiresAt - deps.wallMs();
    cancel = deps.after(
      Math.min(remainingMs, TIMER_MS_MAX),
      remainingMs > TIMER_MS_MAX ? scheduleExpiry : expire,
    );
  };
  scheduleExpiry();
  call.once('close', () => cancel());
}

/**
 * Closes a stream when its token is rotated, so that a stream opened with a leaked token does not
 * stay open.
 */
function closeOnTokenRotation(
  header: string,
  call: AnyCall,
  { tokenAuthenticator, ticker, deps, service }: AuthContext,
): void {
  const { access } = service;
  let policyVersion: object | undefined;
  let expiresAt = 0;
  const cancel = ticker.add(ROTATION_CHECK_INTERVAL_MS, () => {
    // There may be hundreds of thousands of streams, so look up their tokens only after an RBAC
    // rule has changed.
    if (access.rulesVersion !== policyVersion) expiresAt = tokenAuthenticator.replacedAt(header);
    policyVersion = access.rulesVersion;
    if (expiresAt > deps.wallMs()) return;
    const error = new RollcallError('UNAUTHENTICATED', 'the token of this stream was rotated');
    call.revoke(toCallStatus(error));
  });
  call.once('close', cancel);
}
