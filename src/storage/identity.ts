/**
 * Who this data directory is. A member's id is minted once and never leaves its directory for another; an
 * *empty* directory is one without it. The boot number rises with every start and is durable before it is
 * used, so that messages of an earlier life can be told from those of this one. It follows the clock: an old copy of
 * the directory does not know how often the member was started since.
 */

import type { Disk, Random } from '../lib/environment.js';
import { type History, historyFrom, historyToken, parseHistory } from '../model/cluster-epoch.js';
import { beforeFirstRelease, FIRST_VERSION } from '../model/cluster-version.js';
import { RollcallError } from '../model/errors.js';
import { asMemberId, type MemberId } from '../model/ids.js';
import type { Configuration, ConfiguredMember } from '../model/raft-log.js';
import { countField, fieldOf, readStoredJson, textField, writeStoredJson } from './stored-json.js';

export interface Identity {
  readonly memberId: MemberId;
  /** Unset until the founders have met, or the cluster that this member joins has answered. */
  readonly history: History | undefined;
  /** The configuration at index 0; without members for one that joins later. */
  readonly founders: Configuration;
  /** The cluster version at index 0. Left out: the first. */
  readonly version?: number | undefined;
  readonly boot: number;
  /** Whose directory it is. Unset in tests alone. */
  readonly name?: string | undefined;
  /** The cluster went on in this history without the member: it serves its own no more. */
  readonly endedBy?: History | undefined;
  /** HOST:PORT at which the others reached its last life. */
  readonly peerAddress?: string | undefined;
}

const FILE = 'identity.json';
const MEMBER_ID_QUARTERS = 4;

export const NO_MEMBERS: Configuration = { voters: [], learners: [] };

/** 64 random bits: an id is never used twice. */
export function mintMemberId(random: Random): MemberId {
  const quarters = Array.from({ length: MEMBER_ID_QUARTERS }, () => random.below(0x10000));
  return asMemberId(quarters.map((part) => part.toString(16).padStart(4, '0')).join(''));
}

/**
 * `undefined` for an empty directory. A damaged identity cannot be guessed: it rejects with CORRUPT. One from before the first
 * release names no version, and rejects with OLDER_VERSION.
 */
export async function readIdentity(disk: Disk): Promise<Identity | undefined> {
  const stored = await readStoredJson(disk, FILE);
  if (stored.type === 'missing') return undefined;
  const value = stored.type === 'value' ? stored.value : undefined;
  if (countField(value, 'boot') !== undefined && fieldOf(value, 'version') === undefined)
    throw beforeFirstRelease('the data directory');
  const identity = parseIdentity(value);
  if (identity !== undefined) return identity;
  throw new RollcallError(
    'CORRUPT',
    `${FILE} is damaged: remove this member from the cluster, empty its data directory, and add it as a new one`,
  );
}

export function writeIdentity(disk: Disk, identity: Identity): Promise<void> {
  const { memberId, history, founders, version = FIRST_VERSION } = identity;
  const { boot, name, peerAddress } = identity;
  const endedBy = identity.endedBy && historyToken(identity.endedBy);
  const { lineage: clusterId, generation, mark } = history ?? {};
  return writeStoredJson(disk, FILE, {
    memberId,
    clusterId,
    generation,
    mark,
    version,
    boot,
    founders,
    name,
    endedBy,
    peerAddress,
  });
}

/** In seconds since then, boots take four bytes of every command until 2031. */
const FIRST_BOOT_MS = Date.UTC(2023, 0);

/** The next life of this member; durable when it resolves. */
export async function nextBoot(disk: Disk, identity: Identity, nowMs = 0): Promise<Identity> {
  const bySeconds = Math.floor((nowMs - FIRST_BOOT_MS) / 1000);
  const next = { ...identity, boot: Math.max(identity.boot + 1, bySeconds) };
  await writeIdentity(disk, next);
  return next;
}

function parseIdentity(value: unknown): Identity | undefined {
  const memberId = textField(value, 'memberId');
  const clusterId = textField(value, 'clusterId');
  const boot = countField(value, 'boot');
  const version = countField(value, 'version');
  const founders = parseConfiguration(fieldOf(value, 'founders'));
  if (memberId === undefined || boot === undefined || version === undefined) return undefined;
  if (founders === undefined) return undefined;
  const name = textField(value, 'name') ?? founders.voters.find(({ id }) => id === memberId)?.name;
  const peerAddress = textField(value, 'peerAddress');
  const endedBy = parseHistory(textField(value, 'endedBy') ?? '');
  const member = {
    memberId: asMemberId(memberId),
    founders,
    version,
    boot,
    name,
    ...(peerAddress === undefined ? {} : { peerAddress }),
    ...(endedBy && { endedBy }),
  };
  if (clusterId === undefined) return { ...member, history: undefined };
  const generation = countField(value, 'generation');
  const history = historyFrom(clusterId, generation, textField(value, 'mark'));
  return history === undefined ? undefined : { ...member, history };
}

function parseConfiguration(value: unknown): Configuration | undefined {
  const voters = parseMembers(fieldOf(value, 'voters'));
  const learners = parseMembers(fieldOf(value, 'learners'));
  return voters === undefined || learners === undefined ? undefined : { voters, learners };
}

function parseMembers(value: unknown): ConfiguredMember[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const members: ConfiguredMember[] = [];
  for (const one of value) {
    const id = textField(one, 'id');
    const name = textField(one, 'name');
    const peerAddress = textField(one, 'peerAddress');
    if (id === undefined || name === undefined || peerAddress === undefined) return undefined;
    members.push({ id: asMemberId(id), name, peerAddress });
  }
  return members;
}
