/**
 * Where a member's settings come from: flags override the environment, which overrides the file, which overrides the
 * defaults, each setting by itself. Brings texts to values as far as their form goes; what they may be is judged by
 * the server's schema.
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

/** As commander gives them: settings in its spelling, every value still text but the switches. */
export interface ServeFlags {
  readonly config?: string | undefined;
  readonly [flag: string]: string | boolean | undefined;
}

export type Environment = Readonly<Record<string, string | undefined>>;

const CONFIG_VARIABLE = 'ROLLCALL_CONFIG';
const PREFIX = 'ROLLCALL_';
/** Names that something else has a use for. */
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
  /** For each setting that was given: what it is called there. */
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
  // Of a file that could not be read it is not known what it would have given.
  const isUnread = file.problems.length > 0 && Object.keys(file.given).length === 0;
  if (problems.length > 0 && !parsed.ok && !isUnread) problems.push(...parsed.problems);
  return {
    parsed: problems.length === 0 ? parsed : { ok: false, problems },
    sources: Object.fromEntries(Object.entries(given).map(([name, one]) => [name, one?.label])),
  };
}

async function readFile(path: string | undefined): Promise<FileSettings> {
  if (path === undefined) return { given: {}, problems: [] };
  // Only who has a file pays for the parser.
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

/** An empty variable is as good as none: container files often pass it on so. */
function textOf(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}

/** What does not look like its type stays text, and is refused as such. */
function typed(name: string, value: string | boolean): unknown {
  const type = typeOf(name);
  if (type === 'number' && typeof value === 'string' && /^\d{1,9}$/.test(value)) {
    return Number(value);
  }
  if (type === 'boolean' && (value === 'true' || value === 'false')) return value === 'true';
  return value;
}

/** A misspelt variable would be passed over in silence; what is not near may belong to something else. */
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
      return names.length === 0 ? [] : [`${name} is not a setting${describeNear(names)}`];
    });
}
