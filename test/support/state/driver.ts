/**
 * Test driver that applies commands to the state machine as the Raft log would. Every command
 * passes through the codec, and every entry gets the next revision.
 */

import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import {
  decodeCommand,
  encodeBody,
  encodeCommand,
  getVersionAfter,
} from '../../../src/common/codec/command.js';
import { encodeInstance } from '../../../src/common/codec/instance.js';
import { FIRST_VERSION } from '../../../src/common/model/cluster-version.js';
import type {
  Command,
  CommandBody,
  Create,
  Register,
  Transact,
} from '../../../src/common/model/command.js';
import type { Outcome } from '../../../src/common/model/command-outcome.js';
import {
  asMemberId,
  asRevision,
  asSessionId,
  asTerm,
  type Revision,
  type SessionId,
} from '../../../src/common/model/id-types.js';
import type { AclEntry, QuotaLimits } from '../../../src/common/model/node.js';
import { type ApplyResult, Tree } from '../../../src/server/state/state-machine.js';
import { spec } from '../builders/instance.js';
import { checkTree } from './invariants.js';

export const MEMBER = asMemberId('00000000000000aa');
export const START_TIME_MS = 1_790_000_000_000;

export interface EnvelopeOptions {
  readonly session?: number;
  readonly epoch?: number;
  readonly seq?: number;
  readonly ackedSeq?: number;
  readonly boot?: number;
  readonly number?: number;
  readonly member?: string;
  readonly identities?: readonly string[];
  readonly namespace?: string;
}

/** Returns the cluster version under which a leader would write this command. */
export function getRequiredVersion(body: CommandBody): number {
  return getVersionAfter(body, FIRST_VERSION);
}

export function encodeEntry(body: CommandBody, envelopeOptions: EnvelopeOptions = {}): Uint8Array {
  const writer = new ByteWriter();
  const origin = {
    member: envelopeOptions.member === undefined ? MEMBER : asMemberId(envelopeOptions.member),
    boot: envelopeOptions.boot ?? 1,
    number: envelopeOptions.number ?? 0,
  };
  const envelope = {
    kind: body.kind,
    origin,
    session: asSessionId(envelopeOptions.session ?? 0),
    epoch: envelopeOptions.epoch ?? 0,
    seq: envelopeOptions.seq ?? 0,
    ackedSeq: envelopeOptions.ackedSeq ?? 0,
    identities: envelopeOptions.identities ?? [],
    ...(envelopeOptions.namespace !== undefined && { namespace: envelopeOptions.namespace }),
  };
  encodeCommand(envelope, encodeBody(body), writer, getRequiredVersion(body));
  return writer.finish().slice();
}

export function toCommand(body: CommandBody, envelopeOptions: EnvelopeOptions = {}): Command {
  const command = decodeCommand(encodeEntry(body, envelopeOptions));
  if (command === undefined) throw new Error(`not a valid command: ${JSON.stringify(body)}`);
  return command;
}

export class Driver {
  tree: Tree;
  term = 1;
  time = START_TIME_MS;
  /** Whether to check all invariants of the tree after every entry. */
  checksInvariants = true;

  constructor(tree = new Tree()) {
    this.tree = tree;
  }

  apply(body: CommandBody, envelopeOptions: EnvelopeOptions = {}): ApplyResult {
    const revision = asRevision(this.tree.revision + 1);
    this.time += 1000;
    const context = { revision, term: asTerm(this.term), time: this.time };
    const result = this.tree.apply(toCommand(body, envelopeOptions), context);
    if (this.checksInvariants) checkTree(this.tree);
    return result;
  }

  /** Applies a command and returns only its outcome. */
  execute(body: CommandBody, envelopeOptions: EnvelopeOptions = {}): Outcome {
    const { applied } = this.apply(body, envelopeOptions);
    if (applied === undefined) throw new Error('skipped');
    return applied.outcome;
  }

  /**
   * Applies a command and returns the outcome's type, or the error code if it was rejected. This
   * suits table-driven tests.
   */
  executeForCode(body: CommandBody, envelopeOptions: EnvelopeOptions = {}): string {
    const outcome = this.execute(body, envelopeOptions);
    return outcome.type === 'refused' ? outcome.code : outcome.type;
  }

  open(options: OpenOptions = {}): SessionId {
    const outcome = this.execute(openBody(options));
    if (outcome.type !== 'attached') throw new Error('no session');
    return outcome.session;
  }

  /** Returns a node's ACL as it is stored, without permission checks or masking. */
  acl(path: string): readonly AclEntry[] | undefined {
    const access = this.tree.accessAt(path);
    return access && this.tree.acl(access.aclId);
  }

  /** Returns the paths of a session's ephemeral nodes. */
  paths(session: SessionId): string[] {
    return this.tree.ephemeralsPage(session, { after: '', limit: 1000 }).paths;
  }

  names(path: string): string[] {
    const page = this.tree.children(path, { limit: 1e6, bytesMax: 1e9, withData: false });
    return (page?.nodes ?? []).map((node) => node.path.slice(node.path.lastIndexOf('/') + 1));
  }
}

let secretCounter = 0;

export function secretHash(secret: number): Uint8Array {
  const hash = new Uint8Array(32);
  new DataView(hash.buffer).setUint32(0, secret);
  return hash;
}

export interface OpenOptions {
  readonly secret?: number;
  readonly timeoutMs?: number;
  readonly graceMs?: number;
  readonly label?: string;
}

export function openBody(options: OpenOptions = {}) {
  return {
    kind: 'openSession',
    secretHash: secretHash(options.secret ?? 1_000_000 + ++secretCounter),
    timeoutMs: options.timeoutMs ?? 10_000,
    graceMs: options.graceMs ?? 0,
    label: options.label ?? '',
  } as const;
}

const encoder = new TextEncoder();
export const bytes = (text: string): Uint8Array => encoder.encode(text);

export function create(path: string, options: Partial<Create> = {}): Create {
  return {
    kind: 'create',
    path,
    data: new Uint8Array(0),
    nodeKind: 'persistent',
    sequential: false,
    ttlMs: 0,
    acl: [],
    ...options,
  };
}

/**
 * Returns transactions that create a chain of `depth` nested nodes, and then `count` children under
 * the deepest one.
 */
export function createDeepTree(depth: number, count: number): readonly Transact[] {
  const pathCreates = Array.from({ length: depth }, (_, i) => create('/a'.repeat(i + 1)));
  const leafCreates = Array.from({ length: count }, (_, i) => create(`${'/a'.repeat(depth)}/${i}`));
  const transactions: Transact[] = [];
  for (const operations of [pathCreates.slice(0, 1_000), pathCreates.slice(1_000), leafCreates])
    transactions.push({ kind: 'transact', guards: [], operations });
  return transactions;
}

export const set = (path: string, data = '', version = -1) =>
  ({ kind: 'set', path, data: bytes(data), version }) as const;

export const setAcl = (path: string, acl: readonly AclEntry[], version = -1) =>
  ({ kind: 'setAcl', path, acl, version }) as const;

export const setQuota = (path: string, limits: Partial<QuotaLimits>) =>
  ({
    kind: 'setQuota',
    path,
    limits: { nodes: 0, bytes: 0, ...limits },
    actor: 'ann',
    reason: 'space',
  }) as const;

/**
 * Fields that identify the instance web/a in an operator command, with an empty actor and reason.
 */
export const INSTANCE_A = { service: 'web', id: 'a', actor: '', reason: '' } as const;

export const remove = (path: string, version = -1) => ({ kind: 'delete', path, version }) as const;

export function register(
  service: string,
  id: string,
  options: Partial<Register> & { address?: string; port?: number } = {},
): Register {
  const address = options.address ?? '10.0.0.1';
  const port = options.port ?? 8080;
  return {
    kind: 'register',
    service,
    id,
    address,
    port,
    data: encodeInstance(spec({ service, id, address, port })),
    isStatic: false,
    takeover: false,
    ...options,
  };
}

export const rev = (n: number): Revision => asRevision(n);
export const sid = (n: number): SessionId => asSessionId(n);
