/**
 * Shell completion. `rollcall completion SHELL` prints a script that calls the hidden `__complete`
 * command. Invariant: pressing Tab never blocks on the cluster, never shows an error and never
 * changes anything.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Argument, type Option } from 'commander';
import type { Client, PolicyName } from '../../client/index.js';
import { describeSession, formatAddress } from '../../common/format/addresses-and-ids.js';
import { count } from '../../common/format/units.js';
import { COMPLETIONS_MAX } from '../../common/model/client-limits.js';
import { childPath, parentPath, ROOT } from '../../common/model/path.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import type { Command } from '../command-helpers.js';
import { getAllOptions } from '../help.js';
import { toIsoTime } from '../json-output.js';
import { printable, printLine } from '../output.js';
import { takeFirst } from '../paginated-listing.js';
import { describePayload } from '../values/node-data.js';

/**
 * Timeout for looking up names in the cluster: short enough to go unnoticed while typing. It
 * excludes the time to load the SDK.
 */
const LOOKUP_TIMEOUT_MS = 300;

export function addCompletion(program: Command): void {
  program
    .child(
      'completion',
      'print a shell completion script for commands, options and names in the cluster',
    )
    .addArgument(new Argument('<shell>', 'the shell to complete for').choices(SHELLS))
    .action((shell: Shell) => {
      process.stdout.write(completionScript(shell));
    })
    .examples([
      [
        'source <(rollcall completion bash)',
        'for this shell; add the line to ~/.bashrc to keep it',
      ],
      ['source <(rollcall completion zsh)', 'after compinit, in ~/.zshrc'],
      ['fish | source', 'in ~/.config/fish/config.fish'],
    ]);
  program
    .child(
      '__complete [words...]',
      'print completion candidates; called by the `completion` scripts',
      { hidden: true },
    )
    .action((words: readonly string[]) => complete(program, words));
}

async function complete(program: Command, words: readonly string[]): Promise<void> {
  const completion = resolveCompletion(program, words);
  if (completion.useShellDefault) printLine(FILES_MARKER);
  const liveCandidates = completion.live === undefined ? [] : await fetchLiveCandidates(completion);
  printCandidates(completion, [...completion.candidates, ...liveCandidates]);
  // Exit explicitly, because a pending request to an unreachable cluster would keep the process
  // alive.
  process.exit(0);
}

async function fetchLiveCandidates(completion: Completion): Promise<readonly Candidate[]> {
  try {
    const { connect } = await import('../../client/index.js');
    const client = connect(completion.endpoints, {
      failFast: true,
      inspectOnly: true,
      timeoutMs: LOOKUP_TIMEOUT_MS,
    });
    return await Promise.race([lookUpLiveNames(client, completion), sleep(LOOKUP_TIMEOUT_MS, [])]);
  } catch {
    // Completion must not print errors. The next real command will report the failure.
    return [];
  }
}

function printCandidates({ word, prefix }: Completion, candidates: readonly Candidate[]): void {
  const matches = candidates.filter(({ value }) => value.startsWith(word));
  for (const { value, description } of matches.slice(0, COMPLETIONS_MAX)) {
    printLine(description === '' ? prefix + value : `${prefix}${value}\t${printable(description)}`);
  }
}

/**
 * The supported shells. Their completion scripts know nothing about Rollcall's commands: they pass
 * the words typed so far to `__complete`, which prints one candidate per line with its description
 * after a tab, or `:files` to request the shell's own file completion.
 */
export const SHELLS = ['bash', 'zsh', 'fish'] as const;

type Shell = (typeof SHELLS)[number];

/** Printed instead of candidates to make the shell fall back to file completion. */
const FILES_MARKER = ':files';

/**
 * The bash completion script. Bash splits words at colons and replaces only the last part, so the
 * script reads whole words from the raw command line and strips the earlier parts from each
 * candidate.
 */
const BASH = `# rollcall: completion for bash. Use: source <(rollcall completion bash)
_rollcall() {
  local line="\${COMP_LINE:0:COMP_POINT}" current kept candidate about
  local -a words
  read -ra words <<< "$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  current="\${words[\${#words[@]}-1]}"
  kept="\${current%"\${current##*[:=@]}"}"
  COMPREPLY=()
  while IFS=$'\\t' read -r candidate about; do
    if [[ $candidate == ${FILES_MARKER} ]]; then
      compopt -o default 2>/dev/null
      return
    fi
    [[ -n $candidate ]] && COMPREPLY+=("\${candidate#"$kept"}")
  done < <("$1" __complete -- "\${words[@]:1}" 2>/dev/null)
  if [[ \${#COMPREPLY[@]} -eq 1 && \${COMPREPLY[0]} == */ ]]; then
    compopt -o nospace 2>/dev/null
  fi
}
complete -F _rollcall rollcall
`;

const ZSH = `#compdef rollcall
# rollcall: completion for zsh. Use: source <(rollcall completion zsh)
_rollcall() {
  local line value
  local -a values shown directories
  while IFS= read -r line; do
    value="\${line%%$'\\t'*}"
    if [[ "$value" == ${FILES_MARKER} ]]; then
      _files
      return
    fi
    if [[ "$value" == */ ]]; then
      directories+=("$value")
    elif [[ -n "$value" ]]; then
      values+=("$value")
      shown+=("\${line/$'\\t'/  -- }")
    fi
  done < <("\${words[1]}" __complete -- "\${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)
  (( \${#values} )) && compadd -l -d shown -a values
  (( \${#directories} )) && compadd -S '' -a directories
}
if [[ "\${funcstack[1]}" == _rollcall ]]; then
  _rollcall "$@"
else
  compdef _rollcall rollcall
fi
`;

const FISH = `# rollcall: completion for fish. Use: rollcall completion fish | source
function __rollcall_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program $words[1]
    set -e words[1]
    set -l lines ($program __complete -- $words "$current" 2>/dev/null)
    if test "$lines[1]" = ${FILES_MARKER}
        __fish_complete_path "$current"
    else if set -q lines[1]
        printf '%s\\n' $lines
    end
end
complete -c rollcall -f -a '(__rollcall_complete)'
`;

const SCRIPTS: Readonly<Record<Shell, string>> = { bash: BASH, zsh: ZSH, fish: FISH };

export function completionScript(shell: Shell): string {
  return SCRIPTS[shell];
}

interface Candidate {
  readonly value: string;
  readonly description: string;
}

/** The kinds of names that completion looks up in the running cluster. */
type LiveNameKind =
  ('services' | 'instances' | 'ids' | 'sessions' | 'paths' | 'members') | 'revisions';

export interface Completion {
  /** The partial word that is being completed. */
  readonly word: string;
  /** Text that precedes `word` in the same argument, such as `--output=` in `--output=js`. */
  readonly prefix: string;
  readonly candidates: readonly Candidate[];
  readonly live?: LiveNameKind;
  /**
   * The service whose instance IDs are offered as completions. Set only when an instance ID is
   * being completed.
   */
  readonly service?: string | undefined;
  /**
   * The path of the node whose revisions are offered as completions. Set only when a revision is
   * being completed.
   */
  readonly path?: string | undefined;
  /** Set if the shell should apply its default completion, for file names or another command. */
  readonly useShellDefault?: true;
  /**
   * The value of --endpoints on the command line. If undefined, the default endpoint lookup
   * applies.
   */
  readonly endpoints: string | undefined;
}

const LIVE_ARGUMENTS: Readonly<Record<string, LiveNameKind>> = {
  service: 'services',
  'service/id': 'instances',
  'service[/id]': 'instances',
  id: 'sessions',
  path: 'paths',
  revision: 'revisions',
};
const LIVE_OPTIONS: Readonly<Record<string, LiveNameKind>> = {
  service: 'services',
  id: 'ids',
  endpoints: 'members',
};
/**
 * Descriptions of the balancing policies. The Record type forces an entry for every new policy.
 */
const POLICY_DESCRIPTIONS: Readonly<Record<PolicyName, string>> = {
  p2c: 'the one with fewer in-flight requests, of two random instances',
  'p2c-ewma': 'the one with lower latency and load, of two random instances',
  'round-robin': 'round-robin, ignoring weights',
  'weighted-round-robin': 'round-robin by weight',
  random: 'weighted random choice',
  'ring-hash': 'consistent hashing: the same key goes to the same instance',
};

/** The parsed command line up to, but not including, the word that is being completed. */
interface ParsedWords {
  readonly command: Command;
  readonly positionals: readonly string[];
  /** The option whose value is expected next, if any. */
  readonly option: Option | undefined;
  readonly endpoints: string | undefined;
  /** True after `--`, where the command line of another program begins. */
  readonly isAfterDoubleDash: boolean;
}

/**
 * Determines how to complete the last word. Candidates come from commander's command tree, so new
 * commands and options need no changes here.
 * `words` are the arguments after the program name; the last one is being typed and may be empty.
 */
export function resolveCompletion(program: Command, words: readonly string[]): Completion {
  const parsedWords = parseWords(program, words.slice(0, -1));
  const word = words.at(-1) ?? '';
  const baseCompletion = { word, prefix: '', candidates: [], endpoints: parsedWords.endpoints };
  if (parsedWords.isAfterDoubleDash) return { ...baseCompletion, useShellDefault: true };
  if (parsedWords.option !== undefined)
    return { ...baseCompletion, ...completeOptionValue(parsedWords.option, parsedWords) };
  if (!word.startsWith('-')) return { ...baseCompletion, ...completeOperand(parsedWords) };
  const [, flag, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? [];
  if (flag === undefined) return { ...baseCompletion, candidates: listFlags(parsedWords.command) };
  const option = findOption(parsedWords.command, flag);
  const suggestions = option === undefined ? {} : completeOptionValue(option, parsedWords);
  return { ...baseCompletion, ...suggestions, word: value!, prefix: `${flag}=` };
}

function parseWords(program: Command, words: readonly string[]): ParsedWords {
  let command = program;
  let option: Option | undefined;
  let endpoints: string | undefined;
  let positionals: string[] = [];
  for (const word of words) {
    if (option !== undefined && !(option.optional && word.startsWith('-'))) {
      if (option.attributeName() === 'endpoints') endpoints = word;
      option = undefined;
      continue;
    }
    if (word === '--')
      return { command, positionals, option: undefined, endpoints, isAfterDoubleDash: true };
    option = undefined;
    if (word.startsWith('-') && word.length > 1) {
      const [flag, value] = word.split('=', 2);
      const matchedOption = findOption(command, flag!);
      if (matchedOption?.attributeName() === 'endpoints' && value !== undefined) endpoints = value;
      if (value === undefined && (matchedOption?.required || matchedOption?.optional))
        option = matchedOption;
      continue;
    }
    const matchedSubcommand =
      positionals.length === 0
        ? command.commands.find((subcommand) => subcommand.name() === word)
        : undefined;
    if (matchedSubcommand === undefined) positionals.push(word);
    else [command, positionals] = [matchedSubcommand, []];
  }
  return { command, positionals, option, endpoints, isAfterDoubleDash: false };
}

function findOption(command: Command, flag: string): Option | undefined {
  return getAllOptions(command).find(({ long, short }) => flag === long || flag === short);
}

type Suggestions = Partial<
  Pick<Completion, 'candidates' | 'live' | 'service' | 'path' | 'useShellDefault'>
>;

function completeOptionValue(option: Option, { positionals }: ParsedWords): Suggestions {
  if (option.argChoices !== undefined) {
    return { candidates: option.argChoices.map((value) => ({ value, description: '' })) };
  }
  const name = option.attributeName();
  if (name === 'policy') {
    const policies = Object.entries(POLICY_DESCRIPTIONS);
    return { candidates: policies.map(([value, description]) => ({ value, description })) };
  }
  const nameKind = LIVE_OPTIONS[name];
  if (nameKind === undefined) return { useShellDefault: true };
  return { live: nameKind, service: positionals[0] };
}

function completeOperand({ command, positionals }: ParsedWords): Suggestions {
  const subcommands = command.createHelp().visibleCommands(command);
  if (subcommands.length > 0 && positionals.length === 0) {
    return {
      candidates: subcommands.map((subcommand) => ({
        value: subcommand.name(),
        description: subcommand.description(),
      })),
    };
  }
  const argument = argumentAt(command, positionals.length);
  if (argument === undefined) return {};
  if (argument.argChoices !== undefined) {
    return { candidates: argument.argChoices.map((value) => ({ value, description: '' })) };
  }
  const nameKind = LIVE_ARGUMENTS[argument.name()];
  if (nameKind === undefined) return { useShellDefault: true };
  return nameKind === 'revisions' ? { live: nameKind, path: positionals[0] } : { live: nameKind };
}

function argumentAt({ registeredArguments }: Command, index: number): Argument | undefined {
  const lastArgument = registeredArguments.at(-1);
  return registeredArguments[index] ?? (lastArgument?.variadic ? lastArgument : undefined);
}

/** Returns the long names of the command's own options and of the global options. */
function listFlags(command: Command): Candidate[] {
  const help = command.createHelp();
  const options = [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)];
  return options.flatMap(({ long, description }) =>
    long === undefined || long === null ? [] : [{ value: long, description }],
  );
}

type NameLookup = (client: Client, completion: Completion) => Promise<readonly Candidate[]>;

const NAME_LOOKUPS: Readonly<Record<LiveNameKind, NameLookup>> = {
  services: (client) => listServiceNames(client),
  instances: listInstanceNames,
  ids: (client, { service = '' }) => listInstanceIds(client, service),
  sessions: listSessionIds,
  paths: listChildPaths,
  members: listMemberAddresses,
  revisions: listRevisions,
};

const SHELL_SAFE_WORD = /^[\p{L}\p{N}._/:@%+,][\p{L}\p{N}._/:@%+,=-]*$/u;

/**
 * Looks up candidate names in the cluster. Returns complete words; the caller filters them by
 * prefix.
 */
export async function lookUpLiveNames(
  client: Client,
  completion: Completion,
): Promise<readonly Candidate[]> {
  if (completion.live === undefined) return [];
  const names = await NAME_LOOKUPS[completion.live](client, completion);
  return names.filter(({ value }) => SHELL_SAFE_WORD.test(value));
}

async function listServiceNames(client: Client): Promise<Candidate[]> {
  const services = await client.services();
  return services.map(({ service, instances }) => ({
    value: service,
    description: count(instances, 'instance'),
  }));
}

/** Completes SERVICE/ID: service names before the slash, that service's instance IDs after it. */
async function listInstanceNames(client: Client, { word }: Completion): Promise<Candidate[]> {
  const slash = word.indexOf('/');
  if (slash < 0) {
    const serviceCandidates = await listServiceNames(client);
    return serviceCandidates.map(({ value, description }) => ({ value: `${value}/`, description }));
  }
  const service = word.slice(0, slash);
  const [ids, departedIds] = await Promise.all([
    listInstanceIds(client, service),
    listDepartedIds(client, service),
  ]);
  const registeredIds = new Set(ids.map(({ value }) => value));
  return [...ids, ...departedIds.filter(({ value }) => !registeredIds.has(value))].map(
    ({ value, description }) => ({
      value: `${service}/${value}`,
      description,
    }),
  );
}

async function listInstanceIds(client: Client, service: string): Promise<Candidate[]> {
  const { instances: registeredInstances } = await client.instances(service, LOCAL_ONLY);
  return registeredInstances.map((instance) => ({
    value: instance.id,
    description: `${formatAddress(instance)} ${instance.state}`,
  }));
}

/**
 * Returns the IDs of recently deregistered instances as completion candidates, each described by
 * the reason why it left.
 */
async function listDepartedIds(client: Client, service: string): Promise<Candidate[]> {
  const departures = await client.admin.departures(service);
  const reasons = new Map(departures.map(({ id, reason }) => [id, reason]));
  return [...reasons].map(([value, reason]) => ({ value, description: `left: ${reason}` }));
}

async function listSessionIds(client: Client): Promise<Candidate[]> {
  const sessions = await takeFirst(client.admin.sessions(), COMPLETIONS_MAX);
  return sessions.map(({ id, label }) => ({ value: describeSession(id), description: label }));
}

/**
 * Returns the children of the path typed so far. A node that has children is also offered with a
 * trailing slash, so that completion can continue.
 */
async function listChildPaths(client: Client, { word }: Completion): Promise<Candidate[]> {
  const parent =
    word.endsWith('/') && word !== ROOT ? word.slice(0, -1) : parentOfPartialPath(word);
  const namePrefix = word.slice(word.lastIndexOf('/') + 1);
  // Children are listed in sorted order, so skip those that sort before the typed prefix.
  const startAfterName = namePrefix === '' ? undefined : namePrefix.slice(0, -1);
  const limit = 2 * COMPLETIONS_MAX;
  const { nodes } = await client.list(
    parent,
    startAfterName === '' ? { limit } : { after: startAfterName, limit },
  );
  return nodes.flatMap(({ path, stat }) => {
    const node = { value: path, description: stat.kind };
    if (stat.childCount === 0) return [node];
    return [
      node,
      {
        value: childPath(path, ''),
        description: `${stat.childCount} ${stat.childCount === 1 ? 'child' : 'children'}`,
      },
    ];
  });
}

/** Returns the revisions of the node's previous values. */
async function listRevisions(client: Client, { path = ROOT }: Completion): Promise<Candidate[]> {
  const values = await client.history(path);
  const previousVersions = values.filter(({ end }) => end !== undefined);
  return previousVersions.map((value) => ({
    value: String(value.revision),
    description: `${toIsoTime(value.time)} ${describePayload(value)}`,
  }));
}

function parentOfPartialPath(word: string): string {
  return word.startsWith('/') ? (parentPath(word) ?? ROOT) : ROOT;
}

/** Completes the last entry of a comma-separated list of member addresses. */
async function listMemberAddresses(client: Client, { word }: Completion): Promise<Candidate[]> {
  const listPrefix = word.slice(0, word.lastIndexOf(',') + 1);
  const members = await client.members();
  return members.map(({ address, name }) => ({ value: listPrefix + address, description: name }));
}
