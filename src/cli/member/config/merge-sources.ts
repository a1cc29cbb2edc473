/**
 * Merges a member's settings from their sources. For each setting, the precedence is flag,
 * environment, config file, default. Conversion and validation are left to the settings schema.
 */
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import {
  type ParsedOptions,
  parseSettings,
  type RawSetting,
  type RawSettings,
  SETTING_NAMES,
  toEnvVariableName,
  toFlagName,
} from './settings.js';
import type { FileSettings } from './yaml-file.js';

/**
 * The flags of `serve` as commander parses them: camelCase names, with string values except for
 * boolean flags.
 */
export interface ServeFlags {
  readonly config?: string | undefined;
  readonly [flag: string]: string | boolean | undefined;
}

export type Environment = Readonly<Record<string, string | undefined>>;

const CONFIG_VARIABLE = 'ROLLCALL_CONFIG';
const ENV_PREFIX = 'ROLLCALL_';
/** ROLLCALL_* environment variables that are valid but are not member settings. */
const OTHER_VARIABLES = [
  CONFIG_VARIABLE,
  'ROLLCALL_ENDPOINTS',
  'ROLLCALL_CA',
  'ROLLCALL_CERT',
  'ROLLCALL_KEY',
  'ROLLCALL_TOKEN',
  'ROLLCALL_TOKEN_FILE',
  'ROLLCALL_CONTEXT',
  'ROLLCALL_NAMESPACE',
  'ROLLCALL_HOST',
];

export interface LoadedSettings {
  readonly parsed: ParsedOptions;
  /** The source label (flag, variable or file position) of each setting that was given. */
  readonly sources: Readonly<Record<string, string | undefined>>;
}

export async function readSettings(
  flags: ServeFlags,
  environment: Environment,
): Promise<LoadedSettings> {
  const file = await readConfigFile(flags.config ?? emptyToUndefined(environment[CONFIG_VARIABLE]));
  const rawSettings = Object.fromEntries(
    SETTING_NAMES.flatMap((name) => {
      const setting =
        fromFlag(name, flags) ?? fromVariable(name, environment) ?? file.rawSettings[name];
      return setting === undefined ? [] : [[name, setting]];
    }),
  ) as RawSettings;
  const parseResult = parseSettings(rawSettings);
  const errors = [...file.errors, ...findMisspelledVariables(environment)];
  // If the config file could not be read, omit the other validation errors, because the file may
  // have supplied the missing settings.
  const isFileUnreadable = file.errors.length > 0 && Object.keys(file.rawSettings).length === 0;
  if (errors.length > 0 && !parseResult.ok && !isFileUnreadable) errors.push(...parseResult.errors);
  return {
    parsed: errors.length === 0 ? parseResult : { ok: false, errors },
    sources: Object.fromEntries(
      Object.entries(rawSettings).map(([name, rawSetting]) => [name, rawSetting?.label]),
    ),
  };
}

async function readConfigFile(path: string | undefined): Promise<FileSettings> {
  if (path === undefined) return { rawSettings: {}, errors: [] };
  // Load the YAML parser only when there is a config file.
  const { readSettingsFile } = await import('./yaml-file.js');
  return readSettingsFile(path);
}

function fromFlag(name: string, flags: ServeFlags): RawSetting | undefined {
  const value = flags[name.replace(/-./g, (pair) => pair[1]!.toUpperCase())];
  return value === undefined ? undefined : { value, label: toFlagName(name) };
}

function fromVariable(name: string, environment: Environment): RawSetting | undefined {
  const label = toEnvVariableName(name);
  const text = emptyToUndefined(environment[label]);
  return text === undefined ? undefined : { value: text, label };
}

/**
 * Treats an empty environment variable as unset, because container manifests often pass unset
 * variables as empty strings.
 */
function emptyToUndefined(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}

/**
 * Reports ROLLCALL_* variables that look like misspelled settings, which would otherwise be
 * silently ignored. Other unknown variables are allowed, because they may belong to another
 * program.
 */
function findMisspelledVariables(environment: Environment): string[] {
  const knownNames = [...SETTING_NAMES.map(toEnvVariableName), ...OTHER_VARIABLES];
  return Object.keys(environment)
    .filter((name) => name.startsWith(ENV_PREFIX) && !knownNames.includes(name))
    .filter((name) => !name.startsWith(`${ENV_PREFIX}AGENT_`))
    .flatMap((name) => {
      const suggestions = findSimilarNames(
        name.slice(ENV_PREFIX.length),
        knownNames.map((knownName) => knownName.slice(ENV_PREFIX.length)),
      );
      const names = suggestions.map((knownName) => `${ENV_PREFIX}${knownName}`);
      return names.length === 0 ? [] : [`${name} is not a known setting${formatDidYouMean(names)}`];
    });
}
