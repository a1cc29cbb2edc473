/**
 * Converts what cluster version 12 stored to the format of version 13. Only the readers of backups
 * and of cached instance lists import this module, so no other code meets the old format. Pure.
 *
 * Version 12 kept a service's split, approved version and rollout among the fields of its settings,
 * and its issuer rules had no sign-in prompt. All other rows differ only in their format byte.
 */
import type { CheckpointRow } from '../model/raft-log.js';
import type { ServiceNode } from '../model/release.js';
import type { WriteStamp } from '../model/settings.js';
import { OLDEST, SETTING_RANGES, type SettingRange } from './balancing-fields.js';
import { ByteWriter, decodeWith } from './byte-buffer.js';
import {
  decodeRow,
  isSessionRow,
  isValueHistoryRow,
  type StateRow,
  writeRowValue,
  writeSessionHeader,
  writeStoredOutcome,
} from './checkpoint-row.js';
import { isServicePath } from './instance.js';
import { encodeServiceNode, parseServiceNode } from './service-node.js';
import { parseSettings } from './service-settings.js';
import { type JsonObject, parseObject } from './untrusted-json.js';

export const VERSION_12 = 12;
export const VERSION_13 = 13;

const NO_BYTES = new Uint8Array(0);
/** An empty `signInPrompt` and a `keysRevision` of 0, with which an issuer rule now ends. */
const ADDED_ISSUER_FIELDS = [0, 0];

/** Returns the row in the format of version 13, or undefined if it is malformed. */
export function convertRow([key, oldValue]: CheckpointRow): CheckpointRow | undefined {
  if (oldValue[0] !== VERSION_12) return undefined;
  const value = Uint8Array.from(oldValue).fill(VERSION_13, 0, 1);
  if (isValueHistoryRow({ key })) convertEmbeddedNode(value);
  const row = decodeRow({ key, value }) ?? decodeIssuerRow(key, value);
  if (row === undefined) return undefined;
  const writer = new ByteWriter();
  writeRowValue(convertContent(row), writer);
  return [key, writer.finish().slice()];
}

/** A row of the value history ends with a node's row, which has a format byte of its own. */
function convertEmbeddedNode(value: Uint8Array): void {
  decodeWith(value, (reader) => {
    reader.u8();
    reader.text();
    reader.varint();
    reader.bool();
    reader.block();
    const node = reader.raw(reader.remaining);
    if (node[0] === VERSION_12) node[0] = VERSION_13;
  });
}

function decodeIssuerRow(key: Uint8Array, oldValue: Uint8Array): StateRow | undefined {
  const row = decodeRow({ key, value: Uint8Array.from([...oldValue, ...ADDED_ISSUER_FIELDS]) });
  return row?.table === 'rule' && row.rule.kind === 'issuer' ? row : undefined;
}

function convertContent(row: StateRow): StateRow {
  if (row.table === 'version') return { ...row, version: VERSION_13 };
  if (row.table === 'rule' && row.rule.kind === 'issuer') {
    // Version 12 sent this prompt whenever it requested a refresh token.
    const needsConsent = row.rule.signInScopes.split(' ').includes('offline_access');
    return { ...row, rule: { ...row.rule, signInPrompt: needsConsent ? 'consent' : '' } };
  }
  if (row.table !== 'node' || !isServicePath(row.path)) return row;
  const stamp = { version: row.stat.version, revision: row.stat.modifyRevision };
  const data = encodeServiceNode(convertSettings(parseObject(row.data), stamp));
  // Data without settings stays, such as the address that Curator stores in a parent node.
  if (data.length === 0) return row;
  return { ...row, data, stat: { ...row.stat, dataLength: data.length } };
}

/** Separates the settings of version 12 from the release state in their fields. */
export function convertSettings(json: JsonObject | undefined, stamp: WriteStamp): ServiceNode {
  const settings = parseSettings(json);
  const {
    'split.tag': splitTag,
    'split.weight': weight,
    'split.seed': seed,
    'split.old': oldValues,
    'split.round': round,
    'versions.shortage': shortage,
    requireRollout,
    rollout,
    ...fields
  } = settings.fields;
  const split = {
    ...parseVersion(splitTag),
    oldValues: parseJson(oldValues),
    weight: parseJson(weight),
    seed,
    ...(round !== undefined && { round: Number(round) }),
  };
  const release = {
    split,
    approved: parseVersion(requireRollout),
    rollout: parseJson(rollout),
    shortage: Number(shortage),
  };
  return parseServiceNode(
    { ...settings, fields: convertFields(fields), ...stamp },
    { ...release, ...stamp },
  );
}

/** Version 12 named the failover to the oldest instance `place`, and allowed fractional counts. */
function convertFields(oldFields: Readonly<Record<string, string>>): Record<string, string> {
  const fields = { ...oldFields };
  if (fields.failover === 'place') fields.failover = OLDEST;
  for (const [group, ranges] of Object.entries(SETTING_RANGES))
    for (const [setting, [, , , kind]] of Object.entries<SettingRange>(ranges)) {
      const name = `${group}.${setting}`;
      const count = Number(fields[name]);
      if (kind === 'count' && count % 1 > 0) fields[name] = String(Math.ceil(count));
    }
  return fields;
}

function parseVersion(text = ''): JsonObject | undefined {
  const [, tag, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  return tag === undefined ? undefined : { tag, value };
}

function parseJson(text = ''): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Returns the pairs of byte strings whose hashes version 12 added to its digest for a row. A session
 * counted as its header and each stored outcome. `newRow` is the result of `convertRow`.
 */
export function listHashedParts(oldRow: CheckpointRow, newRow: CheckpointRow): CheckpointRow[] {
  const [key, value] = newRow;
  const session = isSessionRow({ key }) ? decodeRow({ key, value }) : undefined;
  if (session?.table !== 'session') return [oldRow];
  const header = new ByteWriter();
  header.varint(session.id);
  const formatOffset = header.length;
  writeSessionHeader(session, header);
  const outcomes = session.window.map((outcome) => {
    const writer = new ByteWriter();
    writer.varint(session.id);
    writeStoredOutcome(outcome, writer);
    return writer.finish();
  });
  const oldHeader = header.finish().fill(VERSION_12, formatOffset, formatOffset + 1);
  return [oldHeader, ...outcomes].map((bytes) => [bytes, NO_BYTES]);
}
