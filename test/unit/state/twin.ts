/**
 * Reference model of the state machine, written to be obviously correct instead of fast. It keeps
 * plain nodes in one map, scans the whole map for every lookup, and rolls back a transaction by
 * restoring a full copy. It shares only types with the production tree.
 */
import type { CommandBody, Envelope, TransactOperation } from '../../../src/model/command.js';
import {
  allows,
  asSuspect,
  blank,
  holds,
  isOver,
  jsonOf,
  lengthOf,
  plain,
  raise,
  type TwinDeparture,
  type TwinNode,
  type TwinSession,
  type TwinSuspect,
} from './twin-parts.js';

export class Twin {
  nodes = new Map<string, TwinNode>();
  sessions = new Map<number, TwinSession>();
  quotas = new Map<string, { nodes: number; bytes: number }>();
  overrides = new Map<string, { action: string; who: string; until: number; revision: number }>();
  suspects = new Map<string, TwinSuspect>();
  departures: TwinDeparture[] = [];
  /** Audit entries as tuples of revision, action and subject. */
  audit: [number, string, string][] = [];
  #revision = 0;
  #ordinal = 0;
  #identities: readonly string[] = [];

  constructor() {
    this.nodes.set('/', blank('', 0));
  }

  /** Applies a command and returns the type of its outcome, or the error code if it is rejected. */
  apply(
    envelope: Pick<Envelope, 'session' | 'epoch' | 'seq' | 'ackedSeq' | 'identities'>,
    body: CommandBody,
  ): string {
    this.#revision++;
    this.#ordinal = 0;
    this.#identities = envelope.identities;
    if (envelope.session === 0) return this.#body(body, 0);
    const session = this.sessions.get(envelope.session);
    if (session === undefined) return 'SESSION_EXPIRED';
    if (session.epoch !== envelope.epoch) return 'MOVED';
    session.lastRevision = this.#revision;
    const { seq } = envelope;
    if (seq === 0) return this.#body(body, envelope.session);
    session.acked = Math.max(session.acked, Math.min(envelope.ackedSeq, session.lastSeq + 1));
    if (seq <= session.lastSeq) {
      if (seq < session.acked) return 'RESULT_DROPPED';
      return session.answers.get(seq)!.startsWith(JSON.stringify(plain(body)))
        ? session.answers.get(seq)!.slice(JSON.stringify(plain(body)).length)
        : 'SEQ_REUSED';
    }
    if (seq > session.lastSeq + 1) return 'SEQ_GAP';
    const answer = this.#body(body, envelope.session);
    session.lastSeq = seq;
    session.answers.set(seq, JSON.stringify(plain(body)) + answer);
    return answer;
  }

  childrenOf(path: string): string[] {
    const prefix = path === '/' ? '/' : `${path}/`;
    return [...this.nodes.keys()]
      .filter((p) => p !== '/' && p.startsWith(prefix) && !p.slice(prefix.length).includes('/'))
      .sort();
  }

  #body(body: CommandBody, session: number): string {
    switch (body.kind) {
      case 'create':
      case 'set':
      case 'delete':
        return this.#operation(body, session);
      case 'transact': {
        for (const guard of body.guards) {
          const node = this.nodes.get(guard.path);
          if (node !== undefined && !this.#may(node, 1)) return 'DENIED';
          if (!holds(guard, node)) return 'GUARD_FAILED';
        }
        const before = structuredClone(this.nodes);
        const suspects = new Map(this.suspects);
        const left = this.departures.length;
        for (const operation of body.operations) {
          const answer = this.#operation(operation, session);
          if (answer === answer.toUpperCase()) {
            this.nodes = before;
            this.suspects = suspects;
            this.departures.length = left;
            return answer;
          }
        }
        return 'transacted';
      }
      case 'openSession': {
        const { graceMs } = body;
        const secret = String(body.secretHash);
        for (const known of this.sessions.values()) {
          if (known.secret !== secret) continue;
          // Reopening a session replaces its grace period with the requested one.
          known.graceMs = graceMs;
          return this.#attach(known);
        }
        const fresh = { epoch: 1, detached: false, lastSeq: 0, acked: 0, answers: new Map() };
        this.sessions.set(this.#revision, {
          secret,
          graceMs,
          lastRevision: this.#revision,
          ...fresh,
        });
        return 'attached';
      }
      case 'attachSession': {
        const known = this.sessions.get(body.session);
        if (known === undefined || known.isKeeper) return 'SESSION_EXPIRED';
        return known.secret === String(body.secretHash) ? this.#attach(known) : 'WRONG_SECRET';
      }
      case 'closeSession':
        if (session === 0) return 'NO_SESSION';
        this.#end(session, 'closed');
        return 'done';
      case 'detachSession': {
        const known = this.sessions.get(body.session);
        if (known?.epoch === body.epoch && body.term === 1 && known.graceMs > 0)
          known.detached = true;
        return 'done';
      }
      case 'expireSession': {
        const known = this.sessions.get(body.session);
        if (known === undefined || known.epoch !== body.epoch || body.term !== 1) return 'done';
        if (known.lastRevision > body.lastRevision) return 'done';
        if (body.cause === 'grace' && !known.detached) return 'done';
        const begun = body.suspects === 'none' || known.isKeeper ? [] : this.#timeOut(body.session);
        if (body.suspects === 'listed') this.#keep(begun);
        // End the session and delete the nodes that it still owns.
        const end = body.cause === 'grace' ? 'disconnected' : 'expired';
        this.#end(body.session, end);
        for (const [path, suspect] of begun) this.suspects.set(path, suspect);
        return 'done';
      }
      case 'updateSuspect':
        if (this.suspects.get(body.path)?.revision !== body.revision) return 'done';
        if (body.action === 'unlist') this.#unlist(body.path);
        else if (body.action === 'end' || !this.#list(body.path)) this.#endSuspect(body.path);
        return 'done';
      case 'reportTimeout':
        return this.#reportTimeout(`/services/${body.service}/${body.id}`, session);
      case 'dropSuspects': {
        const service = this.nodes.get(`/services/${body.service}`);
        const suspects = this.#suspectsOf(`/services/${body.service}`);
        if (service === undefined && suspects.length === 0) return 'NO_NODE';
        if (service !== undefined && !this.#may(service, 8)) return 'DENIED';
        if (suspects.length > 0) this.#act('deregister', body.service);
        for (const path of suspects)
          if (this.#isKept(path)) this.#remove(path, 'deregistered', body.actor);
          else this.#endSuspect(path);
        return 'removed';
      }
      case 'register':
        return this.#register(body, session);
      case 'deregister': {
        const node = this.nodes.get(`/services/${body.service}/${body.id}`);
        if (node === undefined) return 'NO_NODE';
        if (body.incarnation !== 0 && body.incarnation !== node.incarnation) return 'REPLACED';
        const isOwn = node.owner !== 0 && node.owner === session;
        const isFree = node.owner === 0 || session === 0 || body.actor !== '';
        const parent = this.nodes.get(`/services/${body.service}`)!;
        if (!isOwn && !(isFree && this.#may(parent, 8))) return 'DENIED';
        const path = `/services/${body.service}/${body.id}`;
        if (this.childrenOf(path).length > 0) return 'NOT_EMPTY';
        if (body.actor !== '') this.#act('deregister', `${body.service}/${body.id}`);
        this.#remove(path, isOwn && body.actor === '' ? 'closed' : 'deregistered', body.actor);
        return 'deleted';
      }
      case 'deleteTree': {
        const within = [...this.nodes.keys()].filter(
          (p) => p === body.path || p.startsWith(`${body.path}/`),
        );
        if (within.length === 0) return 'NO_NODE';
        if (within.some((p) => !this.#may(this.#parentOf(p), 8))) return 'DENIED';
        // The deletion order is observable only in the departure records.
        const reversed = within.sort((x, y) =>
          x.split('/').join('\0') < y.split('/').join('\0') ? 1 : -1,
        );
        for (const p of reversed) this.#remove(p, 'deregistered');
        return 'removed';
      }
      case 'setAcl': {
        const node = this.nodes.get(body.path);
        if (node === undefined) return 'NO_NODE';
        if (!this.#may(node, 16)) return 'DENIED';
        if (body.version !== -1 && body.version !== node.aclVersion) return 'BAD_VERSION';
        node.acl = body.acl;
        node.aclVersion++;
        return 'set';
      }
      case 'setQuota': {
        const isLifted = body.limits.nodes === 0 && body.limits.bytes === 0;
        if (isLifted && !this.quotas.delete(body.path)) return 'done';
        if (!isLifted) this.quotas.set(body.path, body.limits);
        this.#act('quota', body.path);
        return 'done';
      }
      case 'reap': {
        const node = this.nodes.get(body.path);
        if (node?.createRevision !== body.createRevision) return 'done';
        if (node.modifyRevision !== body.modifyRevision) return 'done';
        if (node.createCount !== body.createCount) return 'done';
        if (this.childrenOf(body.path).length > 0) return 'done';
        const isService = body.path.startsWith('/services/') && body.path.split('/').length === 3;
        if (node.kind !== 'container') return 'done';
        if (node.createCount === 0 && !(isService && node.version > 0)) return 'done';
        if (isService && node.data !== '') return 'done';
        this.#remove(body.path, 'expired');
        return 'deleted';
      }
      case 'revokeSession':
        if (!this.sessions.has(body.session)) return 'SESSION_EXPIRED';
        this.#act('revoke', `${body.session}`);
        this.#end(body.session, 'revoked', body.actor);
        return 'removed';
      case 'setOverride': {
        const key = `${body.service}/${body.id}`;
        const { action, actor, until } = body;
        const above = this.nodes.get(`/services/${body.service}`);
        const needed = action === 'deregister' ? 8 : 2;
        if (above !== undefined && !this.#may(above, needed)) return 'DENIED';
        if (action === 'lift' && !this.overrides.delete(key)) return 'done';
        if (action !== 'lift')
          this.overrides.set(key, { action, who: actor, until, revision: this.#revision });
        this.#act(action === 'lift' ? 'undrain' : action, key);
        const path = `/services/${key}`;
        if (action === 'deregister') this.suspects.delete(path);
        const isTakenOff = action === 'deregister' && this.nodes.has(path);
        if (isTakenOff && this.childrenOf(path).length === 0)
          this.#remove(path, 'deregistered', actor);
        return 'done';
      }
      case 'expireOverride': {
        const key = `${body.service}/${body.id}`;
        if (this.overrides.get(key)?.revision !== body.revision) return 'done';
        this.overrides.delete(key);
        this.#act('overrideExpired', key);
        return 'done';
      }
      case 'setSettings':
        return this.#settings(body);
      case 'upgrade':
        this.#act('upgrade', `${body.version}`);
        return 'done';
      default:
        return 'done';
    }
  }

  #operation(op: TransactOperation, session: number): string {
    const node = this.nodes.get(op.path);
    const parentPath = op.path.slice(0, op.path.lastIndexOf('/')) || '/';
    const parent = this.nodes.get(parentPath)!;
    switch (op.kind) {
      case 'create': {
        if (parent === undefined) return 'NO_PARENT';
        if (!this.#may(parent, 4)) return 'DENIED';
        const suffix = op.sequential ? String(parent.createCount).padStart(10, '0') : '';
        const path = op.path + suffix;
        const isClaim = this.#isKept(path);
        if (this.nodes.has(path) && !isClaim) return 'NODE_EXISTS';
        if (parent.owner !== 0) return 'NO_CHILDREN_FOR_EPHEMERALS';
        if (op.nodeKind === 'ephemeral' && session === 0) return 'NO_SESSION';
        const before = isClaim ? lengthOf(this.nodes.get(path)!.data) : 0;
        const isOver = this.#isOver(isClaim ? [] : [path], op.data.length - before, path);
        if (isOver) return 'QUOTA_EXCEEDED';
        if (isClaim) this.#remove(path, 'replaced');
        const owner = op.nodeKind === 'ephemeral' ? session : 0;
        this.#add(path, { kind: op.nodeKind, owner, acl: op.acl }, op.data);
        this.suspects.delete(path);
        return 'created';
      }
      case 'set':
        if (node === undefined) return 'NO_NODE';
        if (!this.#may(node, 2)) return 'DENIED';
        if (op.version !== -1 && op.version !== node.version) return 'BAD_VERSION';
        if (this.sessions.get(node.owner)?.isKeeper) return 'DENIED';
        if (this.#isOver([], op.data.length - lengthOf(node.data), op.path)) {
          return 'QUOTA_EXCEEDED';
        }
        Object.assign(node, {
          address: '',
          data: String(op.data),
          version: node.version + 1,
          modifyRevision: this.#revision,
        });
        if (!this.#isKept(op.path)) this.suspects.delete(op.path);
        return 'set';
      case 'delete':
        if (op.path === '/') return 'INVALID_ARGUMENT';
        if (parent !== undefined && !this.#may(parent, 8)) return 'DENIED';
        if (node === undefined) return 'NO_NODE';
        if (op.version !== -1 && op.version !== node.version) return 'BAD_VERSION';
        if (this.childrenOf(op.path).length > 0) return 'NOT_EMPTY';
        this.#remove(op.path, 'deregistered');
        return 'deleted';
      case 'check':
        if (node === undefined) return 'NO_NODE';
        if (!this.#may(node, 1)) return 'DENIED';
        return op.version === -1 || op.version === node.version ? 'checked' : 'BAD_VERSION';
      case 'raise':
        if (node === undefined) return 'NO_NODE';
        return this.#raise(node, op);
    }
  }

  /** Advances a node's counters. Raising the version counts as a write to the instance. */
  #raise(node: TwinNode, op: Extract<TransactOperation, { kind: 'raise' }>): string {
    const { version } = node;
    const may = (bit: number) => this.#may(node, bit);
    const answer = raise(node, op, { revision: this.#revision, may });
    if (node.version > version && !this.#isKept(op.path)) this.#registered(op.path);
    return answer;
  }

  #register(body: Extract<CommandBody, { kind: 'register' }>, session: number): string {
    if (!body.isStatic && session === 0) return 'NO_SESSION';
    const path = `/services/${body.service}/${body.id}`;
    if (this.overrides.get(`${body.service}/${body.id}`)?.action === 'deregister') return 'DENIED';
    const held = this.nodes.get(path);
    const owner = body.isStatic ? 0 : session;
    const kind = body.isStatic ? 'persistent' : 'ephemeral';
    const address = `${body.address}:${body.port}`;
    if (held === undefined) {
      const problem = this.#make(body.service, path, body.data.length);
      if (problem !== undefined) return problem;
      this.#add(path, { kind, owner, incarnation: this.#revision, address }, body.data);
      this.#registered(path);
      return 'registered';
    }
    const holder = this.sessions.get(held.owner);
    const isOwn = held.owner !== 0 && held.owner === session;
    if (!isOwn && !this.#may(held, 2)) return 'DENIED';
    if (held.kind === 'container' || held.kind === 'ttl') return 'NODE_EXISTS';
    if (this.childrenOf(path).length > 0) return 'NOT_EMPTY';
    const isFree = held.owner !== 0 && (held.owner === session || holder?.detached === true);
    if (!isFree && held.address !== address && !body.takeover) return 'ID_IN_USE';
    if (this.#isOver([], body.data.length - lengthOf(held.data), path)) return 'QUOTA_EXCEEDED';
    if (held.owner !== owner) this.#depart(path, held, 'replaced', address);
    if (holder?.isKeeper) this.#parentOf(path).childrenRevision = this.#revision;
    if (holder?.isKeeper) this.#parentOf(path).createCount++;
    const claim = { incarnation: this.#revision, address, owner, kind, version: held.version + 1 };
    Object.assign(held, claim, { data: String(body.data), modifyRevision: this.#revision });
    this.#registered(path);
    return 'registered';
  }

  #settings(body: Extract<CommandBody, { kind: 'setSettings' }>): string {
    const path = `/services/${body.service}`;
    const node = this.nodes.get(path);
    if (node === undefined) {
      if (body.version > 0) return 'BAD_VERSION';
      const problem = this.#make(body.service, path, body.data.length);
      if (problem !== undefined) return problem;
      this.nodes.get(path)!.data = String(body.data);
      this.#act('settings', body.service);
      return 'set';
    }
    const answer = this.#operation(
      { kind: 'set', path, data: body.data, version: body.version },
      0,
    );
    if (answer === 'set') this.#act('settings', body.service);
    return answer;
  }

  /**
   * Creates `/services` and the service node if they are missing, after checking that the node
   * `last` may be created too. Returns an error code on failure.
   */
  #make(service: string, last: string, bytes: number): string | undefined {
    const paths = ['/services', `/services/${service}`];
    const missing = [...new Set([...paths, last])].filter((path) => !this.nodes.has(path));
    const nearest = this.#parentOf(missing[0]!);
    if (nearest.kind === 'ephemeral') return 'NO_CHILDREN_FOR_EPHEMERALS';
    if (!this.#may(nearest, 4)) return 'DENIED';
    if (this.#isOver(missing, bytes)) return 'QUOTA_EXCEEDED';
    for (const path of paths) {
      const kind = path === '/services' ? 'persistent' : 'container';
      if (!this.nodes.has(path)) this.#add(path, { kind, owner: 0 }, new Uint8Array());
    }
    return undefined;
  }

  #isOver(paths: readonly string[], bytes: number, at = paths.at(-1)!): boolean {
    return isOver(this.nodes, this.quotas, { paths, bytes, at });
  }

  #may(node: TwinNode, permission: number): boolean {
    return allows(node, permission, this.#identities);
  }

  #parentOf(path: string): TwinNode {
    return this.nodes.get(path.slice(0, path.lastIndexOf('/')) || '/')!;
  }

  #remove(path: string, reason: string, who = ''): void {
    const node = this.nodes.get(path)!;
    this.nodes.delete(path);
    this.#parentOf(path).childrenRevision = this.#revision;
    this.#depart(path, node, reason, who);
    this.suspects.delete(path);
    // A service that is reaped keeps its suspects.
    if (reason !== 'expired')
      for (const child of this.#suspectsOf(path)) this.suspects.delete(child);
  }

  #depart(path: string, node: TwinNode, reason: string, who: string): void {
    const [, root, service, id, ...rest] = path.split('/');
    if (root !== 'services' || service === undefined || id === undefined || rest.length > 0) return;
    const { address, owner } = node;
    const left = { address, session: owner, revision: this.#revision };
    this.departures.push({ service, id, reason, who, ...left });
  }

  #act(action: string, subject: string): void {
    this.audit.push([this.#revision, action, subject]);
  }

  #add(path: string, special: Partial<TwinNode>, data: Uint8Array): void {
    const parent = this.nodes.get(path.slice(0, path.lastIndexOf('/')) || '/')!;
    const place = { ordinal: this.#ordinal++, sequence: parent.createCount };
    this.nodes.set(path, { ...blank(String(data), this.#revision), ...place, ...special });
    parent.createCount++;
    parent.childrenRevision = this.#revision;
  }

  #attach(session: TwinSession): string {
    session.epoch++;
    session.detached = false;
    session.lastRevision = this.#revision;
    return 'attached';
  }

  /** Returns the suspects that a session's instances become when it times out. */
  #timeOut(session: number): [string, TwinSuspect][] {
    return [...this.nodes]
      .filter(
        ([path, { owner, address }]) => owner === session && address && this.#hasSuspects(path),
      )
      .map(([path, node]) => [path, this.#suspectOf(node, 'session')]);
  }

  #hasSuspects(instance: string): boolean {
    const { data } = this.#parentOf(instance);
    return !Buffer.from(data.split(',').map(Number)).includes('"suspectTimeoutMs":"0"');
  }

  #suspectOf({ data, address, acl }: TwinNode, source: TwinSuspect['source']): TwinSuspect {
    return { data, address, acl, source, revision: this.#revision };
  }

  #suspectsOf(service: string): string[] {
    const isOf = (path: string) => path.slice(0, path.lastIndexOf('/')) === service;
    return [...this.suspects.keys()].filter(isOf).sort();
  }

  #isKept(path: string): boolean {
    return this.sessions.get(this.nodes.get(path)?.owner ?? 0)?.isKeeper === true;
  }

  /** Transfers the suspects' nodes to a new placeholder session. */
  #keep(suspects: readonly [string, TwinSuspect][]): void {
    if (suspects.length === 0) return;
    const owner = this.#keeper();
    for (const [path, { data }] of suspects) {
      this.nodes.get(path)!.owner = owner;
      this.#write(path, asSuspect(data, 'session'));
      this.#parentOf(path).childrenRevision = this.#revision;
    }
  }

  #write(path: string, data: string): void {
    const node = this.nodes.get(path)!;
    Object.assign(node, { data, version: node.version + 1, modifyRevision: this.#revision });
  }

  #reportTimeout(path: string, session: number): string {
    const node = this.nodes.get(path);
    if (node === undefined) return 'NO_NODE';
    if (session === 0 || node.owner !== session) return 'DENIED';
    if (node.address === '' || jsonOf(node.data).enabled === false) return 'done';
    if (this.#hasSuspects(path)) this.suspects.set(path, this.#suspectOf(node, 'probe'));
    this.#write(path, asSuspect(node.data, this.#hasSuspects(path) ? 'probe' : 'down'));
    return 'done';
  }

  #list(path: string): boolean {
    const { source, data, address, acl } = this.suspects.get(path)!;
    const marked = asSuspect(data, source);
    if (source === 'probe') this.#write(path, marked);
    if (this.nodes.has(path)) return true;
    const bytes = new Uint8Array(marked.split(',').map(Number));
    if (this.#parentOf(path)?.owner !== 0 || this.#isOver([path], bytes.length)) return false;
    const owner = this.#keeper();
    this.#add(path, { kind: 'ephemeral', incarnation: owner, address, owner, acl }, bytes);
    return true;
  }

  #unlist(path: string): void {
    const suspect = this.suspects.get(path)!;
    const node = this.nodes.get(path);
    if (node === undefined) return;
    if (suspect.source === 'session') this.#remove(path, 'expired');
    else if (jsonOf(node.data).suspect) this.#write(path, asSuspect(suspect.data, 'down'));
    this.suspects.set(path, suspect);
  }

  #endSuspect(path: string): void {
    this.#unlist(path);
    this.suspects.delete(path);
  }

  /** Removes the suspects that have the same id or address as the instance at `path`. */
  #registered(path: string): void {
    this.suspects.delete(path);
    const { address } = this.nodes.get(path)!;
    for (const [other, suspect] of [...this.suspects].sort())
      if (suspect.address === address) this.#endSuspect(other);
  }

  #keeper(): number {
    const at = { lastRevision: this.#revision, epoch: 1, lastSeq: 0, acked: 0, graceMs: 0 };
    const nobody = { secret: '', detached: true, answers: new Map(), isKeeper: true };
    this.sessions.set(this.#revision, { ...at, ...nobody });
    return this.#revision;
  }

  #end(id: number, reason: string, who = ''): void {
    const owned = [...this.nodes].filter(([, node]) => node.owner === id).map(([path]) => path);
    const inWalk = (path: string) => path.split('/').join('\0');
    owned.sort((a, b) => (inWalk(a) < inWalk(b) ? -1 : 1));
    for (const path of owned) this.#remove(path, reason, who);
    this.sessions.delete(id);
  }
}
