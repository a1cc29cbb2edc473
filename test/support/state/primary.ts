/** Drives the instances of the service `db` through the state machine, to test its primary. */
import { decodeInstance, encodeInstance } from '../../../src/common/codec/instance.js';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import type { CommandBody } from '../../../src/common/model/command.js';
import { asTerm, type SessionId } from '../../../src/common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../../src/common/model/instance.js';
import type { TreeState } from '../../../src/server/state/state-tables.js';
import { spec } from '../builders/instance.js';
import { Driver, register, rev } from './driver.js';
import { checkTree } from './invariants.js';

export const PRIMARY = { tags: { role: 'primary' } };
export const REPLICA = { tags: { role: 'replica' } };
export const AUTHOR = { service: 'db', actor: 'ann', reason: '' };

type Fields = Partial<InstanceSpec>;

/** Returns the data of an instance. Its default address is its id. */
export function encodeServer(id: string, fields: Fields): Uint8Array {
  return encodeInstance(spec({ service: 'db', id, address: id, port: 5432, ...fields }));
}

export class PrimaryDriver extends Driver {
  /** Raises the cluster version, by default to the newest. A driver starts at the first. */
  upgrade(version = MAX_SUPPORTED_VERSION): this {
    return this.#run({ kind: 'raiseVersion', version });
  }

  /** Registers an instance in a new session, taking over any registration of its id. */
  start(id: string, fields: Fields): this {
    const body = register('db', id, { data: encodeServer(id, fields), takeover: true });
    return this.#run(body, this.open());
  }

  update(id: string, fields: Fields): this {
    const { incarnation, owner } = this.#stat(id);
    const data = encodeServer(id, fields);
    return this.#run({ kind: 'updateInstance', service: 'db', id, incarnation, data }, owner);
  }

  /** Registers an instance again in its session, as an agent does at a reload. */
  registerAgain(id: string, fields: Fields): this {
    const body = register('db', id, { data: encodeServer(id, fields), takeover: true });
    return this.#run(body, this.#stat(id).owner);
  }

  stop(id: string): this {
    return this.#run({ kind: 'deregister', ...AUTHOR, id, incarnation: rev(0) });
  }

  expire(id: string, suspects: 'listed' | 'unlisted' = 'listed'): this {
    const session = this.#stat(id).owner;
    const { epoch, lastRevision } = this.tree.session(session)!;
    const target = { session, epoch, lastRevision, term: asTerm(this.term) };
    return this.#run({ kind: 'expireSession', ...target, cause: 'expiry', suspects });
  }

  /** Lists all unlisted suspects again, as the leader does. */
  relist(): this {
    for (const { path, row } of this.tree.members.suspects('/services/db'))
      this.#run({ kind: 'updateSuspect', path, revision: row.revision, action: 'list' });
    return this;
  }

  /** Deletes the nodes of the empty services, as the leader does after a while. */
  reap(): this {
    for (const { path, createRevision, modifyRevision, createCount } of [...this.tree.reapables()])
      this.#run({ kind: 'reap', path, createRevision, modifyRevision, createCount });
    return this;
  }

  drain(id: string): this {
    return this.#run({
      kind: 'setOverride',
      ...AUTHOR,
      id,
      action: 'drain',
      until: 0,
      force: true,
    });
  }

  promote(id: string): this {
    return this.#run({ kind: 'promote', ...AUTHOR, id });
  }

  reset(): this {
    return this.#run({ kind: 'resetPrimary', ...AUTHOR });
  }

  restore(): this {
    const revision = rev(this.tree.revision + 1);
    this.tree.applyRestore({ revision, term: asTerm(this.term), time: this.time });
    if (this.checksInvariants) checkTree(this.tree);
    return this;
  }

  get instances(): Instance[] {
    const page = this.tree.children('/services/db', { limit: 1e6, bytesMax: 1e9, withData: true });
    return (page?.nodes ?? []).flatMap((node) => decodeInstance(node) ?? []);
  }

  /** Returns the annotations in id order, such as "a superseded, b current". */
  get claims(): string {
    return this.instances
      .flatMap(({ id, annotations }) =>
        annotations?.primary ? `${id} ${annotations.primary}` : [],
      )
      .join(', ');
  }

  /** Returns the services that have a tag history. */
  get tagHistoryPaths(): string[] {
    const { state } = this.tree as unknown as { state: TreeState };
    return [...state.tagHistory.records()].map(({ row }) => row.path);
  }

  #stat(id: string) {
    return this.tree.get(`/services/db/${id}`)!.stat;
  }

  #run(body: CommandBody, session?: SessionId): this {
    const outcome = this.execute(body, session ? { session, epoch: 1 } : {});
    if (outcome.type === 'refused') throw new Error(`${outcome.code}: ${outcome.detail}`);
    return this;
  }
}
