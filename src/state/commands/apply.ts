/**
 * The dispatch table of the state machine: for every command kind, the permission that it requires
 * and the function that applies it. A new command needs an entry here and a file with its
 * implementation. Its paths and service names are qualified with the namespace according to its
 * schema (`codec/command-schemas.ts`).
 */
import { servicePath } from '../../codec/instance.js';
import type { CommandBody, CommandKind, Upgrade } from '../../model/command.js';
import type { Outcome, Refused } from '../../model/outcome.js';
import { ROOT } from '../../model/path.js';
import { DONE, refused, type Work } from '../apply-context.js';
import {
  changeProblem,
  claimProblem,
  needs,
  registerProblem,
  strangerProblem,
  transactionProblem,
} from '../rbac/required-permissions.js';
import { applyDeregister, applyRegister, applyUpdate } from './catalog.js';
import { applyCreateNamespace, applyRemoveNamespace } from './namespace.js';
import {
  applyCreate,
  applyDelete,
  applyDeleteTree,
  applyForget,
  applyReap,
  applySet,
  applySetAcl,
} from './nodes.js';
import { applyExpireOverride, applyOverride } from './override.js';
import { applySetQuota } from './quota.js';
import { applyRemoveRule, applySetRule } from './rule.js';
import { applySettings } from './service.js';
import {
  applyAttach,
  applyClose,
  applyDetach,
  applyExpire,
  applyOpen,
  applyReview,
  applyRevoke,
} from './session.js';
import { applyDropSuspects, applyReportTimeout, applyUpdateSuspect } from './suspects.js';
import { applyTransact } from './transact.js';

interface Row<Body> {
  /**
   * Returns a rejection if the sender lacks a required permission. It runs before any node that the
   * command names is looked up.
   */
  readonly lacks: (body: Body, work: Work) => Refused | undefined;
  readonly apply: (body: Body, work: Work) => Outcome;
  /**
   * If true, the command affects the whole cluster and is allowed only in the default namespace.
   */
  readonly isOfCluster?: true;
}

const nothing = () => undefined;
const done = (): Outcome => ({ type: 'done' });
const ofService = ({ service }: { readonly service: string }) => servicePath(service);
const atPath = ({ path }: { readonly path: string }) => path;
const ofNamespace = (_: CommandBody, root: string) => root;
const ofCluster = () => ROOT;
/** Authorization for commands that only the leader proposes. No protocol adapter exposes them. */
const byLeader = needs('admin', ofCluster);

const COMMANDS: {
  readonly [Kind in CommandKind]: Row<Extract<CommandBody, { readonly kind: Kind }>>;
} = {
  create: { lacks: changeProblem, apply: applyCreate },
  set: { lacks: changeProblem, apply: applySet },
  delete: { lacks: changeProblem, apply: applyDelete },
  transact: { lacks: transactionProblem, apply: applyTransact },
  deleteTree: { lacks: needs('write', atPath), apply: applyDeleteTree },
  forget: { lacks: needs('operate', atPath), apply: applyForget },
  setAcl: { lacks: needs('write', atPath), apply: applySetAcl },
  setQuota: {
    // A quota on a whole namespace also limits that namespace's operators, so setting it requires a
    // cluster-level permission.
    lacks: needs('operate', ({ path }, root) => (path === root ? ROOT : path)),
    apply: applySetQuota,
  },
  reap: { lacks: byLeader, apply: applyReap },
  openSession: { lacks: strangerProblem, apply: applyOpen },
  attachSession: { lacks: strangerProblem, apply: applyAttach },
  closeSession: { lacks: nothing, apply: (_, work) => applyClose(work) },
  detachSession: { lacks: byLeader, apply: applyDetach },
  expireSession: { lacks: byLeader, apply: applyExpire },
  reviewSession: { lacks: byLeader, apply: applyReview },
  revokeSession: { lacks: needs('operate', ofNamespace), apply: applyRevoke },
  register: { lacks: registerProblem, apply: applyRegister },
  updateInstance: { lacks: claimProblem, apply: applyUpdate },
  deregister: { lacks: claimProblem, apply: applyDeregister },
  setOverride: { lacks: needs('operate', ofService), apply: applyOverride },
  expireOverride: { lacks: byLeader, apply: applyExpireOverride },
  setSettings: { lacks: needs('operate', ofService), apply: applySettings },
  setRule: { lacks: needs('admin', ofNamespace), apply: applySetRule },
  removeRule: { lacks: needs('admin', ofNamespace), apply: applyRemoveRule },
  createNamespace: {
    lacks: needs('operate', ofCluster),
    apply: applyCreateNamespace,
    isOfCluster: true,
  },
  removeNamespace: {
    lacks: needs('operate', ofCluster),
    apply: applyRemoveNamespace,
    isOfCluster: true,
  },
  upgrade: { lacks: needs('operate', ofCluster), apply: applyUpgrade, isOfCluster: true },
  raiseVersion: {
    lacks: byLeader,
    apply: ({ version }, { state }) => {
      state.version.raise(version);
      return DONE;
    },
  },
  updateSuspect: { lacks: byLeader, apply: applyUpdateSuspect },
  reportTimeout: { lacks: needs('register', ofService), apply: applyReportTimeout },
  dropSuspects: { lacks: needs('operate', ofService), apply: applyDropSuspects },
  markDigest: { lacks: byLeader, apply: done },
  skip: { lacks: nothing, apply: done },
  refuse: {
    lacks: nothing,
    apply: ({ refusal }, work) => {
      work.lack = refusal.detail;
      return refusal;
    },
  },
};

export function applyBody(body: CommandBody, work: Work): Outcome {
  return rowOf(body).apply(body, work);
}

/**
 * Authorizes a command. Returns undefined if it is allowed, or if the denial is only reported
 * (`context.missingGrant`).
 */
export function permissionProblem(body: CommandBody, work: Work): Refused | undefined {
  const { mode } = work.state.rights;
  // Commands that the leader proposes itself have request number 0 and need no authorization.
  if (work.envelope.origin.number === 0) return undefined;
  const row = rowOf(body);
  const problem = namespaceProblem(row, work);
  if (problem !== undefined || mode === 'open') return problem;
  const refusal = row.lacks(body, work);
  work.lack = refusal?.detail;
  return mode === 'enforce' ? refusal : undefined;
}

function rowOf({ kind }: CommandBody): Row<CommandBody> {
  return COMMANDS[kind] as Row<never> as Row<CommandBody>;
}

function namespaceProblem(
  { isOfCluster }: Row<CommandBody>,
  { envelope, state, root }: Work,
): Refused | undefined {
  const problem = state.closedProblem(root, envelope.identities);
  if (problem !== undefined) return refused('DENIED', problem);
  return isOfCluster === true && root !== ROOT
    ? refused('DENIED', 'this operation affects the whole cluster: run it in the default namespace')
    : undefined;
}

/** Raises the cluster version at an operator's request, and audits the upgrade. */
function applyUpgrade(body: Upgrade, work: Work): Outcome {
  const { version, isAuto } = body;
  work.state.version.raise(version, isAuto);
  work.audit('upgrade', `${version}`, body);
  return DONE;
}
