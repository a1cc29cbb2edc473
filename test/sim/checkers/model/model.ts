/**
 * Sequential reference model of the cluster: applies log entries one by one, as the contract
 * specifies. In black-box runs, where entries are not visible, events drive the model instead, and
 * it is used to evaluate what each known request would have done.
 */

import { encodeBody } from '../../../../src/common/codec/command.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import type { EventBatch, TreeEvent } from '../../../../src/common/model/event.js';
import type { HealthCommand } from '../../../../src/common/model/health-commands.js';
import type { HostCommand } from '../../../../src/common/model/host-commands.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { parentPath } from '../../../../src/common/model/path.js';
import type { RegionCommand } from '../../../../src/common/model/regions.js';
import type { AppliedEntry } from '../history.js';
import {
  type EntryInfo,
  indexEphemeral,
  ModelApplyContext,
  type ModelState,
  rejection,
} from './apply-context.js';
import * as catalog from './catalog.js';
import { nodeDifference } from './equal.js';
import * as nodes from './operations.js';
import * as sessions from './sessions.js';
import * as suspects from './suspects.js';
import { Versions } from './versions.js';

export interface ModelResult {
  readonly outcome: Outcome;
  readonly events: readonly TreeEvent[];
  /**
   * True if the command was evaluated, false if it was rejected by the session checks or served
   * from the result cache.
   */
  readonly isDecided: boolean;
  /** Applies the result to the model's state. Call it once, before evaluating the next command. */
  commit(): void;
}

/** An outcome, with the context that holds its changes if that is not the given one. */
type Evaluation = Outcome | { readonly outcome: Outcome; readonly context: ModelApplyContext };

const NO_EFFECT = { events: [], isDecided: false, commit: () => {} } as const;
/**
 * Commands that can fail with TOO_LARGE because of a size or count that the model does not track.
 */
const SIZE_LIMITED_COMMANDS: ReadonlySet<string> = new Set([
  'deleteTree',
  'setQuota',
  'setOverride',
]);

export class Model {
  readonly state: ModelState;
  readonly versions = new Versions();

  /**
   * `hasSessions` is true if every log entry is visible from the start, so that the model can track
   * sessions.
   */
  constructor(base: readonly TreeNode[], from: number, hasSessions: boolean) {
    this.state = {
      versions: this.versions,
      sessions: hasSessions ? new Map() : undefined,
      ephemerals: new Map(),
      overrides: new Map(),
      quotas: new Map(),
      suspects: new Map(),
      timedOutChecks: new Set(),
      isClosed: false,
    };
    for (const node of base.length === 0 ? [createRootNode()] : base) this.#load(node, from);
  }

  #load(node: TreeNode, from: number): void {
    this.state.versions.put(node.path, from, node);
    indexEphemeral(this.state.ephemerals, node);
    if (node.override !== undefined) this.state.overrides.set(node.path, node.override);
    if (node.stat.aclVersion > 0) this.state.isClosed = true;
  }

  /** Applies the next log entry. Only valid if the model tracks sessions. */
  apply(entry: AppliedEntry, time: number): ModelResult {
    const knownSessions = this.state.sessions!;
    const body = entry.seq === 0 ? '' : commandKey(entry.body);
    const earlyOutcome = sessions.checkSessionSequence(entry, body, knownSessions);
    if (earlyOutcome !== undefined) return { outcome: earlyOutcome, ...NO_EFFECT };
    const session = knownSessions.get(entry.session);
    const modelResult = this.decide(entry.body, { ...entry, time }, entry.outcome);
    if (session !== undefined && entry.seq > 0) {
      session.lastSeq = entry.seq;
      session.results.set(entry.seq, { outcome: modelResult.outcome, body });
    }
    return modelResult;
  }

  /**
   * Evaluates a command against the current state. Falls back to `observedOutcome` where the model
   * cannot know the outcome. Changes to sessions take effect immediately, without `commit()`.
   */
  decide(body: CommandBody, at: EntryInfo, observedOutcome?: Outcome): ModelResult {
    const context = new ModelApplyContext(this.state, at);
    const modelResult = this.#isTrustedRejection(body, observedOutcome)
      ? observedOutcome!
      : this.#applyBody(body, context, observedOutcome);
    const result = 'context' in modelResult ? modelResult : { outcome: modelResult, context };
    if (body.kind !== 'updateSuspect') suspects.endObsolete(result.context);
    return toModelResult(result.outcome, result.context);
  }

  #isTrustedRejection(body: CommandBody, observedOutcome: Outcome | undefined): boolean {
    if (observedOutcome?.type !== 'refused') return false;
    if (observedOutcome.code === 'DENIED' && (this.state.isClosed || setsRestrictiveAcl(body)))
      return true;
    return observedOutcome.code === 'TOO_LARGE' && SIZE_LIMITED_COMMANDS.has(body.kind);
  }

  #applyBody(
    body: CommandBody,
    context: ModelApplyContext,
    observedOutcome: Outcome | undefined,
  ): Evaluation {
    switch (body.kind) {
      case 'create':
      case 'delete':
        return nodes.applyOperation(body, context);
      case 'set':
        return nodes.put(body, context);
      case 'transact':
        return nodes.transact(body, context);
      case 'deleteTree':
        return nodes.deleteTree(body, context);
      case 'setAcl':
        return nodes.setAcl(body, context);
      case 'setQuota':
        return nodes.setQuota(body, context);
      case 'reap':
        return nodes.reap(body, context);
      case 'skip':
      case 'cancel':
      case 'markDigest':
      case 'setStorageQuota':
      case 'setStorageCapacity':
      case 'raiseVersion':
      case 'upgrade':
      // The simulation never writes RBAC rules, leaves the default namespace, or uses secrets.
      case 'setRule':
      case 'removeRule':
      case 'reviewSession':
      case 'createNamespace':
      case 'removeNamespace':
      case 'forget':
        return { type: 'done' };
      case 'refuse':
        return body.rejection;
      case 'putCheck':
        if (observedOutcome?.type === 'set') suspects.reportTimeout(body, context);
        return observedOutcome ?? { type: 'done' };
      // The model tracks no other results of checks, hosts or primaries, so it accepts the observed outcome.
      case 'promote':
      case 'resetPrimary':
      case 'removeCheck':
      case 'reportCheck':
      case 'setMaintenance':
      case 'setHostMaintenance':
      case 'expireCheck':
      case 'reviewInstance':
      case 'announceHost':
      case 'drainHost':
      case 'undrainHost':
      case 'removeHost':
      case 'expireHost':
      case 'nameRegion':
      case 'addRegion':
      case 'removeRegion':
      case 'updateImports':
        return observedOutcome ?? { type: 'done' };
      default:
        return this.#applyCatalogCommand(body, context, observedOutcome);
    }
  }

  #applyCatalogCommand(
    body: CatalogOrSessionBody,
    context: ModelApplyContext,
    observedOutcome: Outcome | undefined,
  ): Evaluation {
    switch (body.kind) {
      case 'register':
        return catalog.register(body, context, observedOutcome);
      case 'updateInstance':
        return catalog.updateInstance(body, context);
      case 'deregister':
        return catalog.deregister(body, context);
      case 'setSettings':
        return catalog.setSettings(body, context);
      case 'setRelease':
        return catalog.setRelease(body, context);
      case 'updateRelease':
        return catalog.updateRelease(body, context);
      case 'setOverride':
        return catalog.setOverride(body, context);
      case 'expireOverride':
        return catalog.expireOverride(body, context);
      default:
        return this.#applySessionCommand(body, context, observedOutcome);
    }
  }

  #applySessionCommand(
    body: SessionBody,
    context: ModelApplyContext,
    observedOutcome: Outcome | undefined,
  ): Evaluation {
    if (body.kind === 'closeSession') {
      if (context.at.session === 0) return rejection('NO_SESSION');
      sessions.end(context.at.session, 'close', context);
      return { type: 'done' };
    }
    const knownSessions = this.state.sessions;
    if (knownSessions === undefined) return observedOutcome ?? { type: 'done' };
    switch (body.kind) {
      case 'openSession':
        return openSession(body, context, observedOutcome);
      case 'attachSession':
        return sessions.attach(body, context, knownSessions);
      case 'detachSession':
        return sessions.detach(body, context, knownSessions);
      case 'expireSession':
        return sessions.expire(body, context, knownSessions);
      case 'updateSuspect':
        return suspects.update(body, context);
      case 'dropSuspects':
        return suspects.drop(body, context);
      case 'revokeSession':
        if (!knownSessions.has(body.session)) return rejection('SESSION_EXPIRED');
        return { type: 'removed', nodes: sessions.end(body.session, 'revoke', context) };
      case 'openLockSession':
      case 'renewLockSession':
      case 'closeLockSession':
        throw new Error('the model has no key locks');
    }
  }

  /**
   * Applies observed events to the model, regardless of which request caused them. Events describe
   * the changes to a node; the changes to its parent are derived from them. Returns an error
   * message if an event is impossible in the previous state.
   */
  applyEvents({ revision, events }: EventBatch): string | undefined {
    let error: string | undefined;
    for (const event of events) error ??= this.#applyEvent(event, revision);
    return error;
  }

  #applyEvent(event: TreeEvent, revision: number): string | undefined {
    const { versions, ephemerals, overrides } = this.state;
    const { path, type, cause, data, stat, override } = event;
    const previous = versions.get(path);
    const parent = parentPath(path);
    if ((previous === undefined) !== (type === 'created'))
      return `${path} was ${type} at revision ${revision}, but it ${previous === undefined ? 'did not exist' : 'already existed'}`;
    if (override !== undefined) overrides.set(path, override);
    else overrides.delete(path);
    if (previous !== undefined) ephemerals.get(previous.stat.owner)?.delete(path);
    const node: TreeNode = { path, data, stat, ...(override !== undefined && { override }) };
    versions.put(path, revision, type === 'deleted' ? undefined : node);
    if (type !== 'deleted') indexEphemeral(ephemerals, node);
    if (type === 'created' || type === 'deleted') this.#updateParentStat(parent!, type, revision);
    else if (previous!.stat.owner !== stat.owner && (cause === 'loss' || cause === 'reclaim'))
      this.#updateParentStat(parent!, cause, revision);
    else if (type === 'healthChanged' && previous!.stat.aclVersion !== stat.aclVersion)
      this.#updateParentStat(parent!, 'acl', revision);
    suspects.applyEvent(event, this.state);
    return findEventMismatch(event, previous);
  }

  #updateParentStat(
    path: string,
    type: 'created' | 'deleted' | 'loss' | 'reclaim' | 'acl',
    revision: number,
  ): void {
    const parent = this.state.versions.get(path);
    if (parent === undefined) return;
    const isChildAdded = type === 'created' || type === 'reclaim';
    const stat = {
      ...parent.stat,
      childrenRevision: asRevision(revision),
      createCount: parent.stat.createCount + (isChildAdded ? 1 : 0),
      childCount:
        parent.stat.childCount + { created: 1, deleted: -1, loss: 0, reclaim: 0, acl: 0 }[type],
    };
    this.state.versions.put(path, revision, { ...parent, stat });
  }
}

type CatalogOrSessionBody = Exclude<
  CommandBody,
  {
    kind:
      | ('create' | 'set' | 'delete' | 'transact' | 'deleteTree')
      | (
          | 'setAcl'
          | 'setQuota'
          | 'reap'
          | 'skip'
          | 'cancel'
          | 'markDigest'
          | 'setStorageQuota'
          | 'setStorageCapacity'
          | 'raiseVersion'
          | 'upgrade'
        )
      | ('setRule' | 'removeRule' | 'createNamespace' | 'removeNamespace')
      | ('refuse' | 'reviewSession' | 'forget' | 'promote' | 'resetPrimary')
      | HealthCommand['kind']
      | HostCommand['kind']
      | RegionCommand['kind'];
  }
>;
type SessionBody = Exclude<
  CatalogOrSessionBody,
  | { kind: 'register' | 'updateInstance' | 'deregister' }
  | { kind: 'setSettings' | 'setRelease' | 'updateRelease' | 'setOverride' | 'expireOverride' }
>;

function toModelResult(outcome: Outcome, context: ModelApplyContext): ModelResult {
  return { outcome, events: context.events, isDecided: true, commit: () => context.commit() };
}

/**
 * Returns true if a transaction creates a node with an ACL. Such a transaction may be denied access
 * to the node it just created, and the rollback then leaves no trace of that ACL.
 */
function setsRestrictiveAcl(body: CommandBody): boolean {
  if (body.kind !== 'transact') return false;
  return body.operations.some(
    (operation) => operation.kind === 'create' && operation.acl.length > 0,
  );
}

/**
 * Checks an event against the node's previous state: a delete must carry the last version, a change
 * the next version, and a create a fresh stat. Returns the mismatch, if any.
 */
function findEventMismatch(event: TreeEvent, previous: TreeNode | undefined): string | undefined {
  const { path, type, revision, stat, data } = event;
  if (previous === undefined) {
    const isNew = stat.createRevision === revision && stat.version === 0 && stat.childCount === 0;
    return isNew
      ? undefined
      : `${path} was created at revision ${revision}, but its stat is not that of a new node`;
  }
  // ACL changes produce no events, so take the ACL version from the event as is.
  const { aclVersion } = stat;
  if (type !== 'changed')
    return nodeDifference(
      withoutOverride(event),
      withoutOverride({ ...previous, stat: { ...previous.stat, aclVersion } }),
    );
  const { owner, kind, incarnation, modifyTime } = stat;
  const isOwnerChanged = ['takeover', 'reclaim', 'loss'].includes(event.cause);
  const claim = isOwnerChanged ? { owner, kind, incarnation } : {};
  const version = previous.stat.version + 1;
  const next = { version, modifyRevision: revision, modifyTime, dataLength: data.length };
  const expected = { path, data, stat: { ...previous.stat, ...next, ...claim, aclVersion } };
  return nodeDifference(withoutOverride(event), expected);
}

/**
 * Strips the override before comparing nodes. The latest override applies regardless of what
 * happened to the node in the meantime.
 */
function withoutOverride({ path, data, stat }: TreeNode): TreeNode {
  return { path, data, stat };
}

const commandKeys = new WeakMap<CommandBody, string>();

/** Returns a string that is equal for commands with identical encoded bodies. */
export function commandKey(body: CommandBody): string {
  const cached = commandKeys.get(body);
  if (cached !== undefined) return cached;
  const key = `${body.kind}:${Buffer.from(encodeBody(body)).toString('latin1')}`;
  commandKeys.set(body, key);
  return key;
}

/**
 * Opens a session with its first registration. The cluster may decline that, but may apply it only
 * in a new session and for an instance ID that is not in use.
 */
function openSession(
  body: CommandBody & { readonly kind: 'openSession' },
  context: ModelApplyContext,
  observedOutcome: Outcome | undefined,
): Evaluation {
  const { state, at } = context;
  const opened = sessions.open(body, context, state.sessions!);
  const registration = body.registration?.body;
  const newSession = state.sessions!.get(at.revision);
  if (registration === undefined || newSession === undefined || opened.type !== 'attached')
    return opened;
  if (observedOutcome?.type !== 'attached' || observedOutcome.lastSeq === 0) return opened;
  const sessionContext = new ModelApplyContext(state, { ...at, session: opened.session });
  const outcome = catalog.register(registration, sessionContext, undefined);
  if (outcome.type !== 'registered' || outcome.tookOver) return opened;
  newSession.lastSeq = 1;
  newSession.results.set(1, { outcome, body: commandKey(registration) });
  return { outcome: { ...opened, lastSeq: 1 }, context: sessionContext };
}

function createRootNode(): TreeNode {
  const zero = asRevision(0);
  const stat = {
    createRevision: zero,
    modifyRevision: zero,
    childrenRevision: zero,
    createTime: 0,
    modifyTime: 0,
    version: 0,
    createCount: 0,
    aclVersion: 0,
    owner: zero as number as TreeNode['stat']['owner'],
    dataLength: 0,
    childCount: 0,
    kind: 'persistent' as const,
    ttlMs: 0,
    ordinal: 0,
    sequence: 0,
    incarnation: zero,
  };
  return { path: '/', data: new Uint8Array(0), stat };
}
