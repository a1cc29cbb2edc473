/**
 * Implements `rollcall config check`: prints the settings that `serve` would use and the source of
 * each, or all validation errors.
 */
import {
  describeIgnoredInitialMembers,
  readDataDirIdentity,
  validateDataDirOwner,
} from '../../server/member/data-dir.js';
import { Failure } from '../errors.js';
import { isDataFormat, type Output } from '../option-parsers.js';
import { type Column, note, printList, printTable } from '../output.js';
import { readInitialAdminHash } from './config/initial-admin-token.js';
import { type LoadedSettings, readSettings, type ServeFlags } from './config/merge-sources.js';
import { checkPeerAuthFiles } from './config/peer-auth.js';
import { type MemberOptions, SETTING_NAMES, validateReachability } from './config/settings.js';
import { toStartFailure, validateDataDir } from './start-failure.js';

interface SettingRow {
  readonly setting: string;
  readonly value: unknown;
  readonly source: string;
}

const COLUMNS: readonly Column<SettingRow>[] = [
  { title: 'SETTING', value: (row) => row.setting },
  { title: 'VALUE', value: (row) => formatValue(row.value) },
  { title: 'SOURCE', value: (row) => row.source },
];

export async function checkConfig(flags: ServeFlags, output: Output): Promise<void> {
  const { parsed: parseResult, sources } = await readSettings(flags, process.env);
  const errors = parseResult.ok
    ? validateDirAndAddresses(parseResult.options, sources)
    : parseResult.errors;
  if (!parseResult.ok || errors.length > 0) throw new Failure(errors.join('\n'));
  const { options, settings } = parseResult;
  const dataDirInfo = await readDataDirIdentity(options.dataDir);
  await checkPeerAuthFiles(options);
  readInitialAdminHash(options.initialAdminTokenFile);
  const ownerError = dataDirInfo && validateDataDirOwner(dataDirInfo, options.name);
  if (ownerError !== undefined) throw toStartFailure(ownerError, options);
  const ignoredMembersNote = dataDirInfo && describeIgnoredInitialMembers(dataDirInfo, options);
  const effectiveSettings =
    ignoredMembersNote === undefined
      ? settings
      : { ...settings, 'initial-members': dataDirInfo!.initialConfiguration.voters };
  const rows = SETTING_NAMES.map((setting) => ({
    setting,
    // Use null for an unset value, so that JSON and YAML output lists every setting.
    value: toDisplayValue(effectiveSettings[setting]) ?? null,
    source:
      effectiveSettings[setting] === settings[setting]
        ? formatSource(setting, sources[setting])
        : `the cluster, not ${formatSource(setting, sources[setting])}`,
  }));
  if (ignoredMembersNote !== undefined) note(ignoredMembersNote);
  if (isDataFormat(output)) await printList(rows, output);
  else printTable(COLUMNS, rows, true);
}

function validateDirAndAddresses(
  options: MemberOptions,
  { listen }: LoadedSettings['sources'],
): string[] {
  const errors = [
    validateDataDir(options.dataDir),
    validateReachability(options, listen !== undefined),
  ];
  return errors.filter((error) => error !== undefined);
}

/**
 * Converts the initial members to a map from name to address, as in a config file. Other values are
 * returned unchanged.
 */
function toDisplayValue(value: unknown): unknown {
  if (!Array.isArray(value) || typeof value[0] === 'string') return value;
  return Object.fromEntries(value.map(({ name, peerAddress }) => [name, peerAddress]));
}

/**
 * Formats the source of a setting. A config file label ends with the setting's name, which is
 * removed because the table has a column for it.
 */
function formatSource(setting: string, label: string | undefined): string {
  if (label !== undefined) return label.replace(`: ${setting}`, '');
  return setting === 'peer-port' ? 'initial-members' : 'default';
}

function formatValue(value: unknown): string {
  if (value === null) return 'none';
  if (typeof value !== 'object' || Array.isArray(value)) return String(value);
  return Object.entries(value)
    .map(([name, address]) => `${name}=${address}`)
    .join(',');
}
