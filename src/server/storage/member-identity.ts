/**
 * The persistent identity of the member that owns a data directory. The member ID is generated once
 * and is never moved to another directory; a directory without it counts as *empty*. The boot
 * number increases on every start and is persisted before use, so that messages from an earlier
 * boot can be distinguished from current ones. It is also derived from the clock, because an old
 * copy of the directory does not know how many times the member has started since.
 */

import type { Clock, Disk, Random } from '../../common/lib/environment.js';
import { extractHost, isLoopback } from '../../common/lib/net/address.js';
import {
  type ClusterEpoch,
  epochFromParts,
  formatEpochToken,
  parseEpochToken,
} from '../../common/model/cluster-epoch.js';
import { FIRST_VERSION, preReleaseFormatError } from '../../common/model/cluster-version.js';
import { RollcallError } from '../../common/model/errors.js';
import { asMemberId, type MemberId } from '../../common/model/id-types.js';
import type { Configuration, ConfiguredMember } from '../../common/model/raft-log.js';
import {
  getCountField,
  getField,
  getStringField,
  readStoredJson,
  writeStoredJson,
} from './checksummed-json-file.js';

/**
 * Whether other machines have ever been able to reach the cluster.
 *
 * - `loopback`: they have not.
 * - `network`: they have.
 * - `unknown`: the data comes from a backup or an earlier release, and its peer addresses are on
 *   loopback. The members may nevertheless have listened on all addresses.
 * - `joining`: the member has yet to learn it from the addresses of the others.
 */
export type Exposure = 'loopback' | 'network' | 'unknown' | 'joining';

export interface Identity {
  readonly memberId: MemberId;
  /**
   * The cluster epoch. Unset until the initial members have bootstrapped, or until the cluster that
   * this member joins has responded.
   */
  readonly clusterEpoch: ClusterEpoch | undefined;
  /** The Raft configuration at index 0. Empty for a member that joins an existing cluster. */
  readonly initialConfiguration: Configuration;
  /** The cluster version at index 0. Defaults to the first version. */
  readonly version?: number | undefined;
  readonly boot: number;
  /** Name of the member that owns the directory. Unset only in tests. */
  readonly name?: string | undefined;
  /**
   * Set if the cluster has started this newer epoch without the member, as after a disaster
   * recovery. The member then refuses to serve its outdated data.
   */
  readonly endedBy?: ClusterEpoch | undefined;
  /** Set if the member found that the log has forked. It then refuses to start, to keep its data. */
  readonly forkReason?: string | undefined;
  /** The HOST:PORT at which peers reached this member during its last boot. */
  readonly peerAddress?: string | undefined;
  /**
   * Set from the bootstrap of a cluster that starts with access control enforced, until this member
   * has applied an access mode. It serves no client meanwhile, even after a crash.
   */
  readonly isEnforcementPending?: true | undefined;
  /** Unset until the member has a cluster, and in the directory of an earlier release. */
  readonly exposure?: Exposure | undefined;
}

const IDENTITY_FILE = 'identity.json';
const MEMBER_ID_QUARTERS = 4;
const EXPOSURES: readonly Exposure[] = ['loopback', 'network', 'unknown', 'joining'];

export const NO_MEMBERS: Configuration = { voters: [], learners: [] };

/** Returns the exposure of a cluster that has these HOST:PORT addresses. */
export function toExposure(addresses: readonly string[]): Exposure {
  return addresses.every((address) => isLoopback(extractHost(address))) ? 'loopback' : 'network';
}

/** Returns the exposure of a cluster of which only the peer addresses are recorded. */
export function inferExposure(peerAddresses: readonly string[]): Exposure {
  return toExposure(peerAddresses) === 'network' ? 'network' : 'unknown';
}

export function listPeerAddresses(
  { voters, learners }: Configuration,
  except?: MemberId,
): string[] {
  return [...voters, ...learners].flatMap(({ id, peerAddress }) =>
    id === except ? [] : peerAddress,
  );
}

/** Generates a member ID from 64 random bits, so that no ID is ever reused. */
export function generateMemberId(random: Random): MemberId {
  const quarters = Array.from({ length: MEMBER_ID_QUARTERS }, () => random.below(0x10000));
  return asMemberId(quarters.map((part) => part.toString(16).padStart(4, '0')).join(''));
}

/**
 * Reads the identity file. Returns `undefined` for an empty data directory. Rejects with CORRUPT if
 * the file is damaged, because an identity cannot be guessed. Rejects with OLDER_VERSION if the
 * directory predates the first release.
 */
export async function readIdentity(disk: Disk): Promise<Identity | undefined> {
  const storedJson = await readStoredJson(disk, IDENTITY_FILE);
  if (storedJson.type === 'missing') return undefined;
  const value = storedJson.type === 'value' ? storedJson.value : undefined;
  const version = getCountField(value, 'version') ?? 0;
  if (getCountField(value, 'boot') !== undefined && version < FIRST_VERSION)
    throw olderVersionError(version);
  const identity = parseIdentity(value);
  if (identity !== undefined) return identity;
  throw new RollcallError(
    'CORRUPT',
    `${IDENTITY_FILE} is damaged: remove this member from the cluster, empty its data directory, and add it as a new one`,
  );
}

/** Only a backup of the version before the first release can be converted, not its log. */
function olderVersionError(version: number): RollcallError {
  if (version !== FIRST_VERSION - 1) return preReleaseFormatError('the data directory');
  return new RollcallError(
    'OLDER_VERSION',
    `the data directory has cluster version ${version}, which this build reads only from a backup; nothing was changed`,
    {
      hint: 'start the cluster with the build that wrote it, run its `rollcall backup save FILE`, and stop its members, agents and SDK programs, which misread this build; then run `rollcall backup restore FILE --to DIRECTORY --keep-old-data` with this build, which converts all data',
    },
  );
}

export function writeIdentity(disk: Disk, identity: Identity): Promise<void> {
  const { memberId, clusterEpoch, initialConfiguration, version = FIRST_VERSION } = identity;
  const { boot, name, peerAddress, forkReason, isEnforcementPending, exposure } = identity;
  const endedBy = identity.endedBy && formatEpochToken(identity.endedBy);
  const { clusterId, generation, nonce } = clusterEpoch ?? {};
  // In the file, the cluster epoch's nonce is stored under the key `mark`, and the initial
  // configuration under `founders`.
  return writeStoredJson(disk, IDENTITY_FILE, {
    memberId,
    clusterId,
    generation,
    mark: nonce,
    version,
    boot,
    founders: initialConfiguration,
    name,
    endedBy,
    forkReason,
    peerAddress,
    isEnforcementPending,
    exposure,
  });
}

/**
 * The date from which boot numbers, which identify each start of a member, are counted in seconds.
 * A recent date keeps them small: the varint in each log entry takes four bytes until 2031.
 */
const BOOT_CLOCK_ORIGIN_MS = Date.UTC(2023, 0);
/**
 * If the boot number is further ahead of the clock than this, a clock is or was wrong. It then takes
 * a random step, so that an old copy of the directory is unlikely to repeat a number.
 */
const BOOT_LEAD_MAX = 60;
const BOOT_STEP_MAX = 2 ** 20;

/**
 * Increases the boot number for a new start of this member. The new identity is durable when the
 * promise resolves.
 */
export async function advanceBootNumber(
  disk: Disk,
  identity: Identity,
  { clock, random }: { readonly clock?: Clock; readonly random?: Random } = {},
): Promise<Identity> {
  const clockBasedBoot = Math.floor(((clock?.wallMs() ?? 0) - BOOT_CLOCK_ORIGIN_MS) / 1000);
  const isClockBehind = clock !== undefined && identity.boot > clockBasedBoot + BOOT_LEAD_MAX;
  const step = 1 + (isClockBehind ? (random?.below(BOOT_STEP_MAX) ?? 0) : 0);
  const updatedIdentity = { ...identity, boot: Math.max(identity.boot + step, clockBasedBoot) };
  await writeIdentity(disk, updatedIdentity);
  return updatedIdentity;
}

function parseIdentity(value: unknown): Identity | undefined {
  const memberId = getStringField(value, 'memberId');
  const clusterId = getStringField(value, 'clusterId');
  const boot = getCountField(value, 'boot');
  const version = getCountField(value, 'version');
  const initialConfiguration = parseConfiguration(getField(value, 'founders'));
  if (memberId === undefined || boot === undefined || version === undefined) return undefined;
  if (initialConfiguration === undefined) return undefined;
  const name =
    getStringField(value, 'name') ??
    initialConfiguration.voters.find(({ id }) => id === memberId)?.name;
  const peerAddress = getStringField(value, 'peerAddress');
  const endedBy = parseEpochToken(getStringField(value, 'endedBy') ?? '');
  const forkReason = getStringField(value, 'forkReason');
  const isEnforcementPending = getField(value, 'isEnforcementPending') === true;
  const exposure = EXPOSURES.find((it) => it === getField(value, 'exposure'));
  const member = {
    memberId: asMemberId(memberId),
    initialConfiguration,
    version,
    boot,
    name,
    ...(peerAddress === undefined ? {} : { peerAddress }),
    ...(endedBy && { endedBy }),
    ...(forkReason && { forkReason }),
    ...(isEnforcementPending && { isEnforcementPending }),
    ...(exposure && { exposure }),
  };
  if (clusterId === undefined) return { ...member, clusterEpoch: undefined };
  const generation = getCountField(value, 'generation');
  const clusterEpoch = epochFromParts(clusterId, generation, getStringField(value, 'mark'));
  return clusterEpoch === undefined ? undefined : { ...member, clusterEpoch };
}

function parseConfiguration(value: unknown): Configuration | undefined {
  const voters = parseMembers(getField(value, 'voters'));
  const learners = parseMembers(getField(value, 'learners'));
  return voters === undefined || learners === undefined ? undefined : { voters, learners };
}

function parseMembers(value: unknown): ConfiguredMember[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const members: ConfiguredMember[] = [];
  for (const entry of value) {
    const id = getStringField(entry, 'id');
    const name = getStringField(entry, 'name');
    const peerAddress = getStringField(entry, 'peerAddress');
    if (id === undefined || name === undefined || peerAddress === undefined) return undefined;
    members.push({ id: asMemberId(id), name, peerAddress });
  }
  return members;
}
