/**
 * Sequential reference model of the cluster: applies log entries one by one, as the contract
 * specifies. In black-box runs, where entries are not visible, events drive the model instead, and
 * it is used to evaluate what each known request would have done.
 */
import { encodeBody } from '../../../../src/codec/command.js';
import type { CommandBody } from '../../../../src/model/command.js';
import type { EventBatch, TreeEvent } from '../../../../src/model/event.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type { Outcome } from '../../../../src/model/outcome.js';
import { parentPath } from '../../../../src/model/path.js';
import type { AppliedEntry } from '../history.js';
import * as catalog from './catalog.js';
import { nodeDifference } from './equal.js';
import * as nodes from './operations.js';
import * as sessions from './sessions.js';
import * as suspects from './suspects.js';
import { Versions } from './versions.js';
import { type ModelState, own, refused, Work, type WorkAt } from './work.js';

export interface Decided {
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

const NOTHING = { events: [], isDecided: false, commit: () => {} } as const;
/**
 * Commands that can fail with TOO_LARGE because of a size or count that the model does not track.
 */
const TOO_MUCH: ReadonlySet<string> = new Set(['deleteTree', 'setQuota', 'setOverride']);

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
      isClosed: false,
    };
    for (const node of base.length === 0 ? [root()] : base) this.#load(node, from);
  }

  #load(node: TreeNode, from: number): void {
    this.state.versions.put(node.path, from, node);
    own(this.state.ephemerals, node);
    if (node.override !== undefined) this.state.overrides.set(node.path, node.override);
    if (node.stat.aclVersion > 0) this.state.isClosed = true;
  }

  /** Applies the next log entry. Only valid if the model tracks sessions. */
  apply(entry: AppliedEntry, time: number): Decided {
    const known = this.state.sessions!;
    const body = entry.seq === 0 ? '' : keyOf(entry.body);
    const answer = sessions.turnedAway(entry, body, known);
    if (answer !== undefined) return { outcome: answer, ...NOTHING };
    const session = known.get(entry.session);
    const decided = this.decide(entry.body, { ...entry, time }, entry.outcome);
    if (session !== undefined && entry.seq > 0) {
      session.lastSeq = entry.seq;
      session.results.set(entry.seq, { outcome: decided.outcome, body });
    }
    return decided;
  }

  /**
   * Evaluates a command against the current state. Falls back to `observedOutcome` where the model
   * cannot know the outcome. Changes to sessions take effect immediately, without `commit()`.
   */
  decide(body: CommandBody, at: WorkAt, believed?: Outcome): Decided {
    const work = new Work(this.state, at);
    const decided = this.#isBelieved(body, believed) ? believed! : this.#body(body, work, believed);
    const result = 'work' in decided ? decided : { outcome: decided, work };
    if (body.kind !== 'updateSuspect') suspects.endObsolete(result.work);
    return done(result.outcome, result.work);
  }

  #isBelieved(body: CommandBody, believed: Outcome | undefined): boolean {
    if (believed?.type !== 'refused') return false;
    if (believed.code === 'DENIED' && (this.state.isClosed || closes(body))) return true;
    return believed.code === 'TOO_LARGE' && TOO_MUCH.has(body.kind);
  }

  #body(
    body: CommandBody,
    work: Work,
    believed: Outcome | undefined,
  ): Outcome | { readonly outcome: Outcome; readonly work: Work } {
    switch (body.kind) {
      case 'create':
      case 'set':
      case 'delete':
        return nodes.operate(body, work);
      case 'transact':
        return nodes.transact(body, work);
      case 'deleteTree':
        return nodes.deleteTree(body, work);
      case 'setAcl':
        return nodes.setAcl(body, work);
      case 'setQuota':
        return nodes.setQuota(body, work);
      case 'reap':
        return nodes.reap(body, work);
      case 'skip':
      case 'markDigest':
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
        return body.refusal;
      default:
        return this.#other(body, work, believed);
    }
  }

  #other(body: OtherBody, work: Work, believed: Outcome | undefined): Outcome {
    switch (body.kind) {
      case 'register':
        return catalog.register(body, work, believed);
      case 'updateInstance':
        return catalog.updateInstance(body, work);
      case 'deregister':
        return catalog.deregister(body, work);
      case 'setSettings':
        return catalog.setSettings(body, work);
      case 'setOverride':
        return catalog.setOverride(body, work);
      case 'expireOverride':
        return catalog.expireOverride(body, work);
      default:
        return this.#session(body, work, believed);
    }
  }

  #session(body: SessionBody, work: Work, believed: Outcome | undefined): Outcome {
    if (body.kind === 'closeSession') {
      if (work.at.session === 0) return refused('NO_SESSION');
      sessions.end(work.at.session, 'close', work);
      return { type: 'done' };
    }
    const known = this.state.sessions;
    if (known === undefined) return believed ?? { type: 'done' };
    switch (body.kind) {
      case 'openSession':
        return sessions.open(body, work, known);
      case 'attachSession':
        return sessions.attach(body, work, known);
      case 'detachSession':
        return sessions.detach(body, work, known);
      case 'expireSession':
        return sessions.expire(body, work, known);
      case 'updateSuspect':
        return suspects.update(body, work);
      case 'reportTimeout':
        return suspects.reportTimeout(body, work);
      case 'dropSuspects':
        return suspects.drop(body, work);
      case 'revokeSession':
        if (!known.has(body.session)) return refused('SESSION_EXPIRED');
        return { type: 'removed', nodes: sessions.end(body.session, 'revoke', work) };
    }
  }

  /**
   * Applies observed events to the model, regardless of which request caused them. Events describe
   * the changes to a node; the changes to its parent are derived from them. Returns an error
   * message if an event is impossible in the previous state.
   */
  absorb({ revision, events }: EventBatch): string | undefined {
    let problem: string | undefined;
    for (const event of events) problem ??= this.#absorbOne(event, revision);
    return problem;
  }

  #absorbOne(event: TreeEvent, revision: number): string | undefined {
    const { versions, ephemerals, overrides } = this.state;
    const { path, type, cause, data, stat, override } = event;
    const known = versions.get(path);
    const parent = parentPath(path);
    if ((known === undefined) !== (type === 'created'))
      return `${path} was ${type} at revision ${revision}, but it ${known === undefined ? 'did not exist' : 'already existed'}`;
    if (override !== undefined) overrides.set(path, override);
    else overrides.delete(path);
    if (known !== undefined) ephemerals.get(known.stat.owner)?.delete(path);
    const node: TreeNode = { path, data, stat, ...(override !== undefined && { override }) };
    versions.put(path, revision, type === 'deleted' ? undefined : node);
    if (type !== 'deleted') own(ephemerals, node);
    if (type === 'created' || type === 'deleted') this.#family(parent!, type, revision);
    else if (known!.stat.owner !== stat.owner && (cause === 'loss' || cause === 'reclaim'))
      this.#family(parent!, cause, revision);
    suspects.absorb(event, this.state);
    return differenceOf(event, known);
  }

  #family(path: string, type: 'created' | 'deleted' | 'loss' | 'reclaim', revision: number): void {
    const parent = this.state.versions.get(path);
    if (parent === undefined) return;
    const isMore = type === 'created' || type === 'reclaim';
    const stat = {
      ...parent.stat,
      childrenRevision: asRevision(revision),
      createCount: parent.stat.createCount + (isMore ? 1 : 0),
      childCount: parent.stat.childCount + { created: 1, deleted: -1, loss: 0, reclaim: 0 }[type],
    };
    this.state.versions.put(path, revision, { ...parent, stat });
  }
}

type OtherBody = Exclude<
  CommandBody,
  {
    kind:
      | ('create' | 'set' | 'delete' | 'transact' | 'deleteTree')
      | ('setAcl' | 'setQuota' | 'reap' | 'skip' | 'markDigest' | 'raiseVersion' | 'upgrade')
      | ('setRule' | 'removeRule' | 'createNamespace' | 'removeNamespace')
      | ('refuse' | 'reviewSession' | 'forget');
  }
>;
type SessionBody = Exclude<
  OtherBody,
  | { kind: 'register' | 'updateInstance' | 'deregister' }
  | { kind: 'setSettings' | 'setOverride' | 'expireOverride' }
>;

function done(outcome: Outcome, work: Work): Decided {
  return { outcome, events: work.events, isDecided: true, commit: () => work.commit() };
}

/**
 * Returns true if a transaction creates a node with an ACL. Such a transaction may be denied access
 * to the node it just created, and the rollback then leaves no trace of that ACL.
 */
function closes(body: CommandBody): boolean {
  if (body.kind !== 'transact') return false;
  return body.operations.some((one) => one.kind === 'create' && one.acl.length > 0);
}

/**
 * Checks an event against the node's previous state: a delete must carry the last version, a change
 * the next version, and a create a fresh stat. Returns the mismatch, if any.
 */
function differenceOf(event: TreeEvent, known: TreeNode | undefined): string | undefined {
  const { path, type, revision, stat, data } = event;
  if (known === undefined) {
    const isNew = stat.createRevision === revision && stat.version === 0 && stat.childCount === 0;
    return isNew ? undefined : `${path} was created at revision ${revision}, but its stat is not that of a new node`;
  }
  // ACL changes produce no events, so take the ACL version from the event as is.
  const { aclVersion } = stat;
  if (type !== 'changed')
    return nodeDifference(bare(event), bare({ ...known, stat: { ...known.stat, aclVersion } }));
  const { owner, kind, incarnation, modifyTime } = stat;
  const isPassed = ['takeover', 'reclaim', 'loss'].includes(event.cause);
  const claim = isPassed ? { owner, kind, incarnation } : {};
  const version = known.stat.version + 1;
  const next = { version, modifyRevision: revision, modifyTime, dataLength: data.length };
  const expected = { path, data, stat: { ...known.stat, ...next, ...claim, aclVersion } };
  return nodeDifference(bare(event), expected);
}

/**
 * Strips the override before comparing nodes. The latest override applies regardless of what
 * happened to the node in the meantime.
 */
function bare({ path, data, stat }: TreeNode): TreeNode {
  return { path, data, stat };
}

const keys = new WeakMap<CommandBody, string>();

/** Returns a string that is equal for commands with identical encoded bodies. */
export function keyOf(body: CommandBody): string {
  const before = keys.get(body);
  if (before !== undefined) return before;
  const key = `${body.kind}:${Buffer.from(encodeBody(body)).toString('latin1')}`;
  keys.set(body, key);
  return key;
}

function root(): TreeNode {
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
