/**
 * The dispatch table of the state machine: for every command kind, the permission that it requires
 * and the function that applies it. A new command needs an entry here and a file with its
 * implementation. Its paths and service names are qualified with the namespace according to its
 * schema (`codec/command-schemas.ts`).
 */

import { instancePath, servicePath } from '../../../common/codec/instance.js';
import { TAG_HISTORY_VERSION } from '../../../common/model/cluster-version.js';
import type { CommandBody, CommandKind, Upgrade } from '../../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import { ROOT } from '../../../common/model/path.js';
import { seedTagHistory } from '../annotations/tag-returns.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import {
  authorizeHealthChange,
  authorizeHostMaintenance,
  authorizeInstanceChange,
  authorizeRegister,
  authorizeSession,
  authorizeTransaction,
  authorizeWrite,
  requireGrant,
} from '../rbac/required-permissions.js';
import { checkNotCopy } from '../regions/client-writes.js';
import {
  applyAnnounceHost,
  applyDrainHost,
  applyExpireHost,
  applyRemoveHost,
  applyUndrainHost,
  authorizeAnnounce,
  authorizeHostOperation,
} from './hosts.js';
import {
  applyExpireCheck,
  applyPutCheck,
  applyRemoveCheck,
  applyReportCheck,
  applyReviewInstance,
  applySetHostMaintenance,
  applySetMaintenance,
} from './instance-health.js';
import { applyExpireOverride, applyOverride } from './instance-override.js';
import { applyDeregister, applyRegister, applyUpdate } from './instance-registration.js';
import {
  applyCloseLockSession,
  applyOpenLockSession,
  applyRenewLockSession,
  authorizeLockSession,
} from './key-locks.js';
import { applyCreateNamespace, applyRemoveNamespace } from './namespace.js';
import {
  applyCreate,
  applyDelete,
  applyDeleteTree,
  applyPurgeHistory,
  applyReap,
  applySetAcl,
} from './node-writes.js';
import { applyPromote, applyResetPrimary } from './primary.js';
import { applyPut, authorizePut } from './put.js';
import { applySetQuota, applySetStorageCapacity, applySetStorageQuota } from './quota.js';
import { applyRemoveRule, applySetRule } from './rbac-rules.js';
import {
  applyAddRegion,
  applyNameRegion,
  applyRemoveRegion,
  applyUpdateImports,
} from './regions.js';
import { applySetRelease, applySettings, applyUpdateRelease } from './service-nodes.js';
import {
  applyAttach,
  applyClose,
  applyDetach,
  applyExpire,
  applyOpen,
  applyReview,
  applyRevoke,
} from './session.js';
import { applyDropSuspects, applyUpdateSuspect } from './suspect-instances.js';
import { applyTransact } from './transact.js';

interface CommandHandler<Body> {
  /**
   * Returns a rejection if the sender lacks a required permission. It runs before any node that the
   * command names is looked up.
   */
  readonly authorize: (body: Body, context: ApplyContext) => RejectedOutcome | undefined;
  readonly apply: (body: Body, context: ApplyContext) => Outcome;
  /**
   * If true, the command affects the whole cluster and is allowed only in the default namespace.
   */
  readonly isClusterScoped?: true;
}

const allowAll = () => undefined;
const applyNoop = (): Outcome => ({ type: 'done' });
const serviceResource = ({ service }: { readonly service: string }) => servicePath(service);
const pathResource = ({ path }: { readonly path: string }) => path;
const namespaceResource = (_: CommandBody, root: string) => root;
const clusterResource = () => ROOT;
/** Authorization for commands that only the leader proposes. No protocol adapter exposes them. */
const requireLeader = requireGrant('admin', clusterResource);

const COMMAND_HANDLERS: {
  readonly [Kind in CommandKind]: CommandHandler<Extract<CommandBody, { readonly kind: Kind }>>;
} = {
  create: { authorize: authorizeWrite, apply: applyCreate },
  set: { authorize: authorizePut, apply: applyPut },
  delete: { authorize: authorizeWrite, apply: applyDelete },
  transact: { authorize: authorizeTransaction, apply: applyTransact },
  deleteTree: { authorize: requireGrant('write', pathResource), apply: applyDeleteTree },
  forget: { authorize: requireGrant('operate', pathResource), apply: applyPurgeHistory },
  setAcl: { authorize: requireGrant('write', pathResource), apply: applySetAcl },
  setQuota: {
    // A quota on a whole namespace also limits that namespace's operators, so setting it requires a
    // cluster-level permission.
    authorize: requireGrant('operate', ({ path }, root) => (path === root ? ROOT : path)),
    apply: applySetQuota,
  },
  setStorageQuota: {
    authorize: requireGrant('operate', clusterResource),
    apply: applySetStorageQuota,
    isClusterScoped: true,
  },
  setStorageCapacity: { authorize: requireLeader, apply: applySetStorageCapacity },
  reap: { authorize: requireLeader, apply: applyReap },
  openSession: { authorize: authorizeSession, apply: applyOpen },
  attachSession: { authorize: authorizeSession, apply: applyAttach },
  closeSession: { authorize: allowAll, apply: (_, context) => applyClose(context) },
  detachSession: { authorize: requireLeader, apply: applyDetach },
  expireSession: { authorize: requireLeader, apply: applyExpire },
  reviewSession: { authorize: requireLeader, apply: applyReview },
  revokeSession: { authorize: requireGrant('operate', namespaceResource), apply: applyRevoke },
  openLockSession: { authorize: authorizeLockSession, apply: applyOpenLockSession },
  renewLockSession: { authorize: authorizeLockSession, apply: applyRenewLockSession },
  closeLockSession: { authorize: authorizeLockSession, apply: applyCloseLockSession },
  register: { authorize: authorizeRegister, apply: applyRegister },
  updateInstance: { authorize: authorizeInstanceChange, apply: applyUpdate },
  deregister: { authorize: authorizeInstanceChange, apply: applyDeregister },
  putCheck: { authorize: authorizeHealthChange, apply: applyPutCheck },
  removeCheck: { authorize: authorizeHealthChange, apply: applyRemoveCheck },
  reportCheck: { authorize: authorizeHealthChange, apply: applyReportCheck },
  setMaintenance: { authorize: authorizeHealthChange, apply: applySetMaintenance },
  setHostMaintenance: { authorize: authorizeHostMaintenance, apply: applySetHostMaintenance },
  expireCheck: { authorize: requireLeader, apply: applyExpireCheck },
  reviewInstance: { authorize: requireLeader, apply: applyReviewInstance },
  setOverride: { authorize: requireGrant('operate', serviceResource), apply: applyOverride },
  expireOverride: { authorize: requireLeader, apply: applyExpireOverride },
  announceHost: { authorize: authorizeAnnounce, apply: applyAnnounceHost },
  drainHost: { authorize: authorizeHostOperation, apply: applyDrainHost },
  undrainHost: { authorize: authorizeHostOperation, apply: applyUndrainHost },
  removeHost: { authorize: authorizeHostOperation, apply: applyRemoveHost },
  expireHost: { authorize: requireLeader, apply: applyExpireHost },
  setSettings: { authorize: requireGrant('operate', serviceResource), apply: applySettings },
  setRule: { authorize: requireGrant('admin', namespaceResource), apply: applySetRule },
  removeRule: { authorize: requireGrant('admin', namespaceResource), apply: applyRemoveRule },
  createNamespace: {
    authorize: requireGrant('operate', clusterResource),
    apply: applyCreateNamespace,
    isClusterScoped: true,
  },
  removeNamespace: {
    authorize: requireGrant('operate', clusterResource),
    apply: applyRemoveNamespace,
    isClusterScoped: true,
  },
  upgrade: {
    authorize: requireGrant('operate', clusterResource),
    apply: applyUpgrade,
    isClusterScoped: true,
  },
  raiseVersion: {
    authorize: requireLeader,
    apply: ({ version }, context) => {
      raiseVersion(version, context);
      return DONE;
    },
  },
  setRelease: { authorize: requireGrant('operate', serviceResource), apply: applySetRelease },
  updateRelease: { authorize: requireLeader, apply: applyUpdateRelease },
  updateSuspect: { authorize: requireLeader, apply: applyUpdateSuspect },
  dropSuspects: { authorize: requireGrant('operate', serviceResource), apply: applyDropSuspects },
  promote: { authorize: requireGrant('operate', serviceResource), apply: applyPromote },
  resetPrimary: { authorize: requireGrant('operate', serviceResource), apply: applyResetPrimary },
  nameRegion: { authorize: requireLeader, apply: applyNameRegion, isClusterScoped: true },
  // A link makes members connect and authenticate, so a namespace's administrator cannot add one.
  addRegion: { authorize: requireGrant('admin', clusterResource), apply: applyAddRegion },
  removeRegion: { authorize: requireGrant('admin', clusterResource), apply: applyRemoveRegion },
  updateImports: { authorize: requireLeader, apply: applyUpdateImports },
  markDigest: { authorize: requireLeader, apply: applyNoop },
  skip: { authorize: allowAll, apply: applyNoop },
  cancel: { authorize: allowAll, apply: applyNoop },
  refuse: {
    authorize: allowAll,
    apply: ({ rejection }, context) => {
      context.missingGrant = rejection.detail;
      return rejection;
    },
  },
};

export function applyBody(body: CommandBody, context: ApplyContext): Outcome {
  return checkTarget(body) ?? getHandler(body).apply(body, context);
}

function checkTarget(body: CommandBody): RejectedOutcome | undefined {
  if ('path' in body) return checkNotCopy(body.path);
  return 'id' in body && 'service' in body
    ? checkNotCopy(instancePath(body.service, body.id))
    : undefined;
}

/**
 * Checks that the sender may run a command, and returns a rejection if not. In `report` mode, a
 * missing permission is only recorded in `context.missingGrant`, and the command is allowed.
 */
export function authorizeCommand(
  body: CommandBody,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { mode } = context.state.rbac;
  // Commands that the leader proposes itself have request number 0 and need no authorization.
  if (context.envelope.origin.number === 0) return undefined;
  const handler = getHandler(body);
  const namespaceDenial = checkNamespaceAccess(handler, context);
  if (namespaceDenial !== undefined || mode === 'open') return namespaceDenial;
  const denial = handler.authorize(body, context);
  context.missingGrant = denial?.detail;
  return mode === 'enforce' ? denial : undefined;
}

function getHandler({ kind }: CommandBody): CommandHandler<CommandBody> {
  return COMMAND_HANDLERS[kind] as CommandHandler<never> as CommandHandler<CommandBody>;
}

function checkNamespaceAccess(
  { isClusterScoped }: CommandHandler<CommandBody>,
  { envelope, state, root }: ApplyContext,
): RejectedOutcome | undefined {
  const namespaceDenial = state.checkNamespaceAccess(root, envelope.identities);
  if (namespaceDenial !== undefined) return rejected('DENIED', namespaceDenial);
  return isClusterScoped === true && root !== ROOT
    ? rejected(
        'DENIED',
        'this operation affects the whole cluster: run it in the default namespace',
      )
    : undefined;
}

/** Raises the cluster version at an operator's request, and audits the upgrade. */
function applyUpgrade(body: Upgrade, context: ApplyContext): Outcome {
  const { version, isAuto } = body;
  raiseVersion(version, context, isAuto);
  context.audit('upgrade', `${version}`, body);
  return DONE;
}

function raiseVersion(target: number, context: ApplyContext, isAuto?: boolean): void {
  const { version } = context.state;
  if (version.current < TAG_HISTORY_VERSION && target >= TAG_HISTORY_VERSION)
    seedTagHistory(context);
  version.raise(target, isAuto);
}
