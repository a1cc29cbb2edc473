/**
 * Merges a member's settings from their sources. For each setting, the precedence is flag,
 * environment, config file, default. Strings are converted to numbers or booleans where they have
 * that form; validation is left to the settings schema.
 */
import { describeNear, nearNames } from '../../../lib/did-you-mean.js';
import type { FileSettings } from './file.js';
import {
  flagOf,
  type GivenSetting,
  type GivenSettings,
  type ParsedOptions,
  parseSettings,
  SETTING_NAMES,
  typeOf,
  variableOf,
} from './settings.js';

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
const PREFIX = 'ROLLCALL_';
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
];

export interface ReadSettings {
  readonly parsed: ParsedOptions;
  /** The source label (flag, variable or file position) of each setting that was given. */
  readonly sources: Readonly<Record<string, string | undefined>>;
}

export async function readSettings(
  flags: ServeFlags,
  environment: Environment,
): Promise<ReadSettings> {
  const file = await readFile(flags.config ?? textOf(environment[CONFIG_VARIABLE]));
  const given = Object.fromEntries(
    SETTING_NAMES.flatMap((name) => {
      const found = fromFlag(name, flags) ?? fromVariable(name, environment) ?? file.given[name];
      return found === undefined ? [] : [[name, found]];
    }),
  ) as GivenSettings;
  const parsed = parseSettings(given);
  const problems = [...file.problems, ...nearVariables(environment)];
  // If the config file could not be read, omit the other validation errors, because the file may
  // have supplied the missing settings.
  const isUnread = file.problems.length > 0 && Object.keys(file.given).length === 0;
  if (problems.length > 0 && !parsed.ok && !isUnread) problems.push(...parsed.problems);
  return {
    parsed: problems.length === 0 ? parsed : { ok: false, problems },
    sources: Object.fromEntries(Object.entries(given).map(([name, one]) => [name, one?.label])),
  };
}

async function readFile(path: string | undefined): Promise<FileSettings> {
  if (path === undefined) return { given: {}, problems: [] };
  // Load the YAML parser only when there is a config file.
  const { readSettingsFile } = await import('./file.js');
  return readSettingsFile(path);
}

function fromFlag(name: string, flags: ServeFlags): GivenSetting | undefined {
  const value = flags[name.replace(/-./g, (pair) => pair[1]!.toUpperCase())];
  return value === undefined ? undefined : { value: typed(name, value), label: flagOf(name) };
}

function fromVariable(name: string, environment: Environment): GivenSetting | undefined {
  const label = variableOf(name);
  const text = textOf(environment[label]);
  return text === undefined ? undefined : { value: typed(name, text), label };
}

/**
 * Treats an empty environment variable as unset, because container manifests often pass unset
 * variables as empty strings.
 */
function textOf(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}

/**
 * Converts a string to the setting's type. A value that does not have the right form stays a
 * string, and the schema then rejects it.
 */
function typed(name: string, value: string | boolean): unknown {
  const type = typeOf(name);
  if (type === 'number' && typeof value === 'string' && /^\d{1,9}$/.test(value)) {
    return Number(value);
  }
  if (type === 'boolean' && (value === 'true' || value === 'false')) return value === 'true';
  return value;
}

/**
 * Reports ROLLCALL_* variables that look like misspelled settings, which would otherwise be
 * silently ignored. Other unknown variables are allowed, because they may belong to another
 * program.
 */
function nearVariables(environment: Environment): string[] {
  const known = [...SETTING_NAMES.map(variableOf), ...OTHER_VARIABLES];
  return Object.keys(environment)
    .filter((name) => name.startsWith(PREFIX) && !known.includes(name))
    .flatMap((name) => {
      const near = nearNames(
        name.slice(PREFIX.length),
        known.map((other) => other.slice(PREFIX.length)),
      );
      const names = near.map((other) => `${PREFIX}${other}`);
      return names.length === 0 ? [] : [`${name} is not a known setting${describeNear(names)}`];
    });
}
