/**
 * Fuzz target for the state machine. Every decodable entry must apply without an exception and
 * without breaking an invariant, even those that a protocol adapter would have rejected (R25: apply
 * never throws).
 */
import { decodeCommand } from '../../../src/common/codec/command.js';
import type { CommandBody } from '../../../src/common/model/command.js';
import { asRevision, asTerm } from '../../../src/common/model/id-types.js';
import { Tree } from '../../../src/server/state/state-machine.js';
import { anyCommandBody } from '../../support/codec/command-arbitraries.js';
import { encodeEntry, START_TIME_MS } from '../../support/state/driver.js';
import { checkTree } from '../../support/state/invariants.js';
import {
  A,
  managed,
  report,
  setHostMaintenance,
  setMaintenance,
  TARGET,
  TCP_PROBE,
  ttlCheck,
} from '../../support/state/managed.js';
import type { Target } from '../target.js';
import { samples } from './formats.js';

const SECRET_HASH = new Uint8Array(32).fill(7);
const OPEN = {
  kind: 'openSession',
  secretHash: SECRET_HASH,
  timeoutMs: 5_000,
  graceMs: 0,
  label: '',
} as const;
const NODE = { kind: 'create', sequential: false, ttlMs: 0, acl: [] } as const;
const DATA = new Uint8Array(0);

/**
 * Entries that create a session and some nodes, so that fuzzed entries have something to act on.
 */
const SETUP_ENTRIES: readonly Uint8Array[] = [
  encodeEntry(OPEN),
  encodeEntry({ ...NODE, path: '/a', data: DATA, nodeKind: 'persistent' }),
  encodeEntry({ ...NODE, path: '/a/b', data: DATA, nodeKind: 'container' }),
  encodeEntry(
    { ...NODE, path: '/e', data: DATA, nodeKind: 'ephemeral' },
    { session: 1, epoch: 1, seq: 1 },
  ),
  encodeEntry(managed('a', { checks: [ttlCheck('x'), ttlCheck('y', { probe: TCP_PROBE })] })),
];

/** Commands that match the managed instance of the setup, which random ones never do. */
const HEALTH_SEEDS: readonly CommandBody[] = [
  report('x', 'critical', { timedOut: true }),
  setMaintenance('kernel'),
  setHostMaintenance('kernel'),
  { kind: 'putCheck', ...TARGET, check: ttlCheck('z') },
  { kind: 'removeCheck', ...TARGET, checkId: 'x' },
  {
    kind: 'expireCheck',
    path: A,
    checkId: 'y',
    revision: asRevision(SETUP_ENTRIES.length),
    term: asTerm(1),
    action: 'timeout',
  },
];

const LENGTH_BYTES = 2;

/** Concatenates entries, each with a two-byte length prefix. */
function packEntries(entries: readonly Uint8Array[]): Uint8Array {
  const parts = entries.flatMap((entry) => [
    Uint8Array.of(entry.length >> 8, entry.length & 0xff),
    entry,
  ]);
  return Uint8Array.from(Buffer.concat(parts));
}

function* unpackEntries(input: Uint8Array): Generator<Uint8Array> {
  for (let offset = 0; offset + LENGTH_BYTES <= input.length;) {
    const end = offset + LENGTH_BYTES + ((input[offset]! << 8) | input[offset + 1]!);
    yield input.slice(offset + LENGTH_BYTES, end);
    offset = end;
  }
}

function applyAll(entries: Iterable<Uint8Array>): Tree {
  const tree = new Tree();
  for (const entry of entries) {
    const command = decodeCommand(entry);
    if (command === undefined) continue;
    const revision = asRevision(tree.revision + 1);
    tree.apply(command, { revision, term: asTerm(1), time: START_TIME_MS + revision });
  }
  return tree;
}

const apply: Target = {
  name: 'apply',
  description: 'committed log entries with arbitrary content',
  seeds: [...(await samples(anyCommandBody, 60)), ...HEALTH_SEEDS].map((body, i) =>
    packEntries([encodeEntry(body, i % 2 === 0 ? {} : { session: 1, epoch: 1, seq: 2 })]),
  ),
  run: (input) => {
    const entries = [...SETUP_ENTRIES, ...unpackEntries(input)];
    const tree = applyAll(entries);
    checkTree(tree);
    if (applyAll(entries).digest() !== tree.digest())
      throw new Error('the same entries produced different states');
  },
};

export const STATE: readonly Target[] = [apply];
