/**
 * Generates the random writes of a simulated client: persistent and ephemeral nodes, a few
 * contended shared nodes, the client's own node, its service registration, and occasional operator
 * commands.
 */
import { encodeInstance } from '../../../../src/codec/instance.js';
import { encodeSettings } from '../../../../src/codec/settings.js';
import type {
  CommandBody,
  Create,
  Guard,
  TransactOperation,
  TreeOperation,
} from '../../../../src/model/command.js';
import { asSessionId, type Revision } from '../../../../src/model/ids.js';
import type { Outcome } from '../../../../src/model/outcome.js';
import { spec } from '../../../support/instance.js';
import type { SeededRandom } from '../../world.js';

/** An instance ID that the client has registered, and the revision of that registration. */
export interface Claim {
  readonly id: string;
  readonly incarnation: Revision;
}

/** The client's current knowledge, on which generated commands can depend. */
export interface Known {
  readonly claim: Claim | undefined;
  /** Last known versions of the nodes that the client has read or written. */
  readonly versions: ReadonlyMap<string, number>;
  /** Session IDs of the other clients. */
  readonly others: readonly number[];
}

export const LOG = '/log';
export const EPH = '/eph';
export const OWN = '/own';
export const SERVICES = '/services';
export const WEB = '/services/web';
/** Parents of the nodes that all clients write concurrently. */
export const SHARED = ['/a', '/b'];

const IDS = ['a', 'b', 'c'];
const NAMES = ['k0', 'k1', 'k2', 'k3', 'k4'];
const SERVICE = 'web';
const BY = { actor: 'sim', reason: 'chance' };
/** Actors of transactions, selected by the last character of the written marker. */
const PEOPLE = [undefined, { actor: 'ann', reason: 'chance' }, { actor: 'bob', reason: '' }];
/** ACL permission masks: everything except write, everything except delete, and everything. */
const PERMISSIONS = [29, 23, 31];
const NODE = {
  kind: 'create',
  nodeKind: 'persistent',
  sequential: false,
  ttlMs: 0,
  acl: [],
} as const;

export class Changes {
  readonly #own: string;
  readonly #port: number;
  readonly #random: SeededRandom;

  constructor(name: string, port: number, random: SeededRandom) {
    this.#own = `${OWN}/${name}`;
    this.#port = port;
    this.#random = random;
  }

  /** Returns the client's first command, which creates the node that only this client writes. */
  own(mark: string): CommandBody {
    return { ...NODE, path: this.#own, data: bytes(mark) };
  }

  draw(mark: string, known: Known): CommandBody {
    const chance = this.#random.below(1_000);
    if (chance < 2) return { kind: 'closeSession' };
    if (chance < 20) return this.#operate(known);
    if (chance < 220) return this.#onRoll(mark, known.claim);
    if (chance < 350) return this.#set(this.#own, mark, -1);
    if (chance < 500) return this.#sequential(mark);
    if (chance < 900) return this.#shared(mark, known);
    return this.#transact(mark, known);
  }

  /** Returns a random command that needs no session. */
  outside(mark: string, known: Known): CommandBody {
    return this.#random.below(3) === 0 ? this.#transact(mark, known) : this.#shared(mark, known);
  }

  #sequential(mark: string): Create {
    const isEphemeral = this.#random.below(2) === 0;
    const path = `${isEphemeral ? EPH : LOG}/n-`;
    const nodeKind = isEphemeral ? 'ephemeral' : 'persistent';
    return { ...NODE, path, data: bytes(mark), nodeKind, sequential: true };
  }

  #path(): string {
    return `${this.#random.pick(SHARED)}/${this.#random.pick(NAMES)}`;
  }

  #shared(mark: string, { versions }: Known): TreeOperation {
    const path = this.#path();
    const version = this.#version(path, versions);
    const chance = this.#random.below(10);
    if (chance < 4) return this.#set(path, mark, version);
    if (chance < 6) return { kind: 'delete', path, version };
    return this.#create(path, mark);
  }

  /**
   * Returns a random create. Containers may get children or stay empty; TTL nodes expire on their
   * own.
   */
  #create(path: string, mark: string): Create {
    const plain = { ...NODE, path, data: bytes(mark) };
    const chance = this.#random.below(10);
    if (chance === 0) return { ...plain, nodeKind: 'container' };
    if (chance === 1) return { ...plain, nodeKind: 'ttl', ttlMs: 1_000 };
    if (chance === 2) return { ...plain, path: `${path}/x` };
    return plain;
  }

  #set(path: string, mark: string, version: number): TreeOperation {
    return { kind: 'set', path, data: bytes(mark), version };
  }

  #version(path: string, versions: Known['versions']): number {
    return this.#random.below(2) === 0 ? -1 : (versions.get(path) ?? 0);
  }

  #transact(mark: string, known: Known): CommandBody {
    const guards = this.#random.below(2) === 0 ? [] : [this.#guard(known)];
    const count = 1 + this.#random.below(3);
    const operations = Array.from({ length: count }, () => this.#step(mark, known));
    return {
      kind: 'transact',
      guards,
      operations,
      by: PEOPLE[mark.charCodeAt(mark.length - 1) % PEOPLE.length],
    };
  }

  #step(mark: string, known: Known): TransactOperation {
    if (this.#random.below(5) > 0) return this.#shared(mark, known);
    const path = this.#path();
    return { kind: 'check', path, version: this.#version(path, known.versions) };
  }

  #guard({ versions }: Known): Guard {
    const path = this.#path();
    const version = versions.get(path);
    const isVersion = version !== undefined && this.#random.below(2) === 0;
    return isVersion ? { path, version } : { path, exists: this.#random.below(2) === 0 };
  }

  #onRoll(mark: string, claim: Claim | undefined): CommandBody {
    const chance = this.#random.below(10);
    const service = SERVICE;
    if (claim !== undefined && chance < 7)
      return { kind: 'updateInstance', service, ...claim, data: this.#data(claim.id, mark) };
    if (claim !== undefined && chance < 8)
      return { kind: 'deregister', service, ...claim, actor: '', reason: '' };
    const id = IDS[this.#port % IDS.length]!;
    const at = { address: '10.0.0.1', port: this.#port, isStatic: false };
    const takeover = this.#random.below(6) === 0;
    return { kind: 'register', service, id, ...at, takeover, data: this.#data(id, mark) };
  }

  #data(id: string, mark: string): Uint8Array {
    const place = { service: SERVICE, id, address: '10.0.0.1', port: this.#port };
    return encodeInstance(spec({ ...place, tags: { mark } }));
  }

  #operate({ others }: Known): CommandBody {
    const random = this.#random;
    const chance = random.below(12);
    if (chance === 0 && others.length > 0)
      return { kind: 'revokeSession', session: asSessionId(random.pick(others)), ...BY };
    if (chance < 3) return this.#settings();
    if (chance < 5) return this.#quota();
    if (chance < 6) return { kind: 'deleteTree', path: this.#path() };
    if (chance < 8) return this.#acl();
    const action = random.pick(['drain', 'lift', 'deregister', 'lift'] as const);
    const of = { service: SERVICE, id: random.pick(IDS), until: 0 };
    return { kind: 'setOverride', ...of, action, actor: BY.actor, reason: BY.reason };
  }

  #settings(): CommandBody {
    const minimumHealthy = this.#random.below(100);
    const data = encodeSettings({ policy: '', minimumHealthy, fields: {} });
    return { kind: 'setSettings', service: SERVICE, data, version: -1, ...BY };
  }

  #quota(): CommandBody {
    const nodes = this.#random.pick([0, 0, 4]);
    const limits = { nodes, bytes: 0 };
    return { kind: 'setQuota', path: this.#random.pick(SHARED), limits, ...BY };
  }

  /** Returns a random ACL change. The read and admin permissions always stay open to everyone. */
  #acl(): CommandBody {
    const permissions = this.#random.pick(PERMISSIONS);
    const acl = [{ scheme: 'world', id: 'anyone', permissions }];
    return { kind: 'setAcl', path: this.#path(), acl, version: -1 };
  }
}

/** Returns the registration that the client believes it holds after this outcome. */
export function claimAfter(
  claim: Claim | undefined,
  body: CommandBody,
  outcome: Outcome,
): Claim | undefined {
  if (body.kind === 'register' && outcome.type === 'registered')
    return { id: body.id, incarnation: outcome.stat.incarnation };
  const isMine = 'incarnation' in body && body.incarnation === claim?.incarnation;
  if (isMine && (outcome.type === 'deleted' || outcome.type === 'refused')) return undefined;
  return claim;
}

const encoder = new TextEncoder();
const bytes = (text: string): Uint8Array => encoder.encode(text);
