/**
 * Implements `rollcall config check`: prints the settings that `serve` would use and the source of
 * each, or all validation errors.
 */
import { ignoredMembers, ownerProblem, readFolder } from '../../server/data-dir.js';
import { Failure } from '../errors.js';
import { type Column, note, printList, printTable } from '../output.js';
import { isDataFormat, type Output } from '../parse.js';
import { checkTrust } from './config/peer-auth.js';
import { type MemberOptions, reachProblem, SETTING_NAMES } from './config/settings.js';
import { type ReadSettings, readSettings, type ServeFlags } from './config/sources.js';
import { dataDirProblem, startFailure } from './start-failure.js';

interface SettingRow {
  readonly setting: string;
  readonly value: unknown;
  readonly source: string;
}

const COLUMNS: readonly Column<SettingRow>[] = [
  { title: 'SETTING', value: (row) => row.setting },
  { title: 'VALUE', value: (row) => textOf(row.value) },
  { title: 'SOURCE', value: (row) => row.source },
];

export async function checkConfig(flags: ServeFlags, output: Output): Promise<void> {
  const { parsed, sources } = await readSettings(flags, process.env);
  const problems = parsed.ok ? placeProblems(parsed.options, sources) : parsed.problems;
  if (!parsed.ok || problems.length > 0) throw new Failure(problems.join('\n'));
  const { options, settings } = parsed;
  const folder = await readFolder(options.dataDir);
  await checkTrust(options);
  const owner = folder && ownerProblem(folder, options.name);
  if (owner !== undefined) throw startFailure(owner, options);
  const ignored = folder && ignoredMembers(folder, options);
  const effective =
    ignored === undefined ? settings : { ...settings, 'initial-members': folder!.founders.voters };
  const rows = SETTING_NAMES.map((setting) => ({
    setting,
    // Use null for an unset value, so that JSON and YAML output lists every setting.
    value: shown(effective[setting]) ?? null,
    source:
      effective[setting] === settings[setting]
        ? sourceOf(setting, sources[setting])
        : `the cluster, not ${sourceOf(setting, sources[setting])}`,
  }));
  if (ignored !== undefined) note(ignored);
  if (isDataFormat(output)) await printList(rows, output);
  else printTable(COLUMNS, rows, true);
}

function placeProblems(options: MemberOptions, { listen }: ReadSettings['sources']): string[] {
  const problems = [dataDirProblem(options.dataDir), reachProblem(options, listen !== undefined)];
  return problems.filter((problem) => problem !== undefined);
}

/**
 * Converts the initial members to a map from name to address, as in a config file. Other values are
 * returned unchanged.
 */
function shown(value: unknown): unknown {
  if (!Array.isArray(value) || typeof value[0] === 'string') return value;
  return Object.fromEntries(value.map(({ name, peerAddress }) => [name, peerAddress]));
}

/**
 * Formats the source of a setting. A config file label ends with the setting's name, which is
 * removed because the table has a column for it.
 */
function sourceOf(setting: string, label: string | undefined): string {
  if (label !== undefined) return label.replace(`: ${setting}`, '');
  return setting === 'peer-port' ? 'initial-members' : 'default';
}

function textOf(value: unknown): string {
  if (value === null) return 'none';
  if (typeof value !== 'object' || Array.isArray(value)) return String(value);
  return Object.entries(value)
    .map(([name, address]) => `${name}=${address}`)
    .join(',');
}
