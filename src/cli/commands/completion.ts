/**
 * Shell completion. `rollcall completion SHELL` prints a script that calls the hidden `__complete`
 * command. Invariant: pressing Tab never blocks on the cluster, never shows an error and never
 * changes anything.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Argument, type Option } from 'commander';
import type { BalancerName, Client } from '../../client/index.js';
import { describeSession, place } from '../../format/names.js';
import { count } from '../../format/units.js';
import { COMPLETIONS_MAX } from '../../model/client-limits.js';
import { childPath, parentPath, ROOT } from '../../model/path.js';
import type { Command } from '../context.js';
import { byPresentNames, optionsOf } from '../help-line.js';
import { isoTime } from '../json-output.js';
import { printable, printLine } from '../output.js';
import { describePayload } from '../values/payload.js';
import { takeFirst } from '../walk.js';

/**
 * Timeout for looking up names in the cluster: short enough to go unnoticed while typing. It
 * excludes the time to load the SDK.
 */
const ASK_MS_MAX = 300;

export function addCompletion(program: Command): void {
  program
    .child('completion', 'print a shell completion script for commands, options and cluster names')
    .addArgument(new Argument('<shell>', 'the shell to complete for').choices(SHELLS))
    .action((shell: Shell) => {
      process.stdout.write(completionScript(shell));
    })
    .examples([
      ['source <(rollcall completion bash)', 'for this shell; add the line to ~/.bashrc to keep it'],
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
  const typed = byPresentNames(words.slice(0, -1));
  const place = completionOf(program, [...typed, ...words.slice(-1)]);
  if (place.isShells) printLine(FILES);
  const live = place.live === undefined ? [] : await ask(place);
  print(place, [...place.candidates, ...live]);
  // Exit explicitly, because a pending request to an unreachable cluster would keep the process
  // alive.
  process.exit(0);
}

async function ask(place: Completion): Promise<readonly Candidate[]> {
  try {
    const { connect } = await import('../../client/index.js');
    const client = connect(place.endpoints, { failFast: true, timeoutMs: ASK_MS_MAX });
    return await Promise.race([liveNames(client, place), sleep(ASK_MS_MAX, [])]);
  } catch {
    // Completion must not print errors. The next real command will report the failure.
    return [];
  }
}

function print({ word, before }: Completion, candidates: readonly Candidate[]): void {
  const fitting = candidates.filter(({ value }) => value.startsWith(word));
  for (const { value, about } of fitting.slice(0, COMPLETIONS_MAX)) {
    printLine(about === '' ? before + value : `${before}${value}\t${printable(about)}`);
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
const FILES = ':files';

/**
 * Bash splits words at colons and similar characters, and replaces only the last part. The script
 * therefore reads the words from the raw command line, and strips everything before that last part
 * from each candidate.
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
    if [[ $candidate == ${FILES} ]]; then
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
  local -a values shown folders
  while IFS= read -r line; do
    value="\${line%%$'\\t'*}"
    if [[ "$value" == ${FILES} ]]; then
      _files
      return
    fi
    if [[ "$value" == */ ]]; then
      folders+=("$value")
    elif [[ -n "$value" ]]; then
      values+=("$value")
      shown+=("\${line/$'\\t'/  -- }")
    fi
  done < <("\${words[1]}" __complete -- "\${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)
  (( \${#values} )) && compadd -l -d shown -a values
  (( \${#folders} )) && compadd -S '' -a folders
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
    if test "$lines[1]" = ${FILES}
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
  readonly about: string;
}

/** The kinds of names that completion looks up in the running cluster. */
type LiveKind = ('services' | 'instances' | 'ids' | 'sessions' | 'paths' | 'members') | 'revisions';

export interface Completion {
  /** The partial word that is being completed. */
  readonly word: string;
  /** Text that precedes `word` in the same argument, such as `--output=` in `--output=js`. */
  readonly before: string;
  readonly candidates: readonly Candidate[];
  readonly live?: LiveKind;
  /** The service whose instance IDs are completed, if `live` is `ids`. */
  readonly service?: string | undefined;
  /** The node whose revisions are completed, if `live` is `revisions`. */
  readonly path?: string | undefined;
  /** Set if the shell should apply its default completion, for file names or another command. */
  readonly isShells?: true;
  /**
   * The value of --endpoints on the command line. If undefined, the default endpoint lookup
   * applies.
   */
  readonly endpoints: string | undefined;
}

const LIVE_ARGUMENTS: Readonly<Record<string, LiveKind>> = {
  service: 'services',
  'service/id': 'instances',
  'service[/id]': 'instances',
  id: 'sessions',
  path: 'paths',
  revision: 'revisions',
};
const LIVE_OPTIONS: Readonly<Record<string, LiveKind>> = {
  service: 'services',
  id: 'ids',
  endpoints: 'members',
};
/**
 * Descriptions of the balancing policies. The Record type forces an entry for every new balancer.
 */
const POLICIES: Readonly<Record<BalancerName, string>> = {
  p2c: 'the one with fewer in-flight requests, of two random instances',
  'p2c-ewma': 'the one with lower latency and load, of two random instances',
  'round-robin': 'round-robin, ignoring weights',
  'weighted-round-robin': 'round-robin by weight',
  random: 'weighted random choice',
  'ring-hash': 'consistent hashing: the same key goes to the same instance',
  rendezvous: 'rendezvous hashing: like ring-hash, but the fewest keys move',
};

/** The parsed command line up to, but not including, the word that is being completed. */
interface Typed {
  readonly command: Command;
  readonly positionals: readonly string[];
  /** The option whose value is expected next, if any. */
  readonly option: Option | undefined;
  readonly endpoints: string | undefined;
  /** True after `--`, where the command line of another program begins. */
  readonly isForeign: boolean;
}

/**
 * Determines how to complete the last word. Candidates come from commander's command tree, so new
 * commands and options need no changes here.
 * `words` are the arguments after the program name; the last one is being typed and may be empty.
 */
export function completionOf(program: Command, words: readonly string[]): Completion {
  const typed = read(program, words.slice(0, -1));
  const word = words.at(-1) ?? '';
  const bare = { word, before: '', candidates: [], endpoints: typed.endpoints };
  if (typed.isForeign) return { ...bare, isShells: true };
  if (typed.option !== undefined) return { ...bare, ...valuesOf(typed.option, typed) };
  if (!word.startsWith('-')) return { ...bare, ...operandsOf(typed) };
  const [, flag, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? [];
  if (flag === undefined) return { ...bare, candidates: flagsOf(typed.command) };
  const option = findOption(typed.command, flag);
  const fits = option === undefined ? {} : valuesOf(option, typed);
  return { ...bare, ...fits, word: value!, before: `${flag}=` };
}

function read(program: Command, words: readonly string[]): Typed {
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
      return { command, positionals, option: undefined, endpoints, isForeign: true };
    option = undefined;
    if (word.startsWith('-') && word.length > 1) {
      const [flag, value] = word.split('=', 2);
      const found = findOption(command, flag!);
      if (found?.attributeName() === 'endpoints' && value !== undefined) endpoints = value;
      if (value === undefined && (found?.required || found?.optional)) option = found;
      continue;
    }
    const inner =
      positionals.length === 0 ? command.commands.find((each) => each.name() === word) : undefined;
    if (inner === undefined) positionals.push(word);
    else [command, positionals] = [inner, []];
  }
  return { command, positionals, option, endpoints, isForeign: false };
}

function findOption(command: Command, flag: string): Option | undefined {
  for (let at: Command | null = command; at !== null; at = at.parent) {
    const found = optionsOf(at).find(({ long, short }) => flag === long || flag === short);
    if (found !== undefined) return found;
  }
  return undefined;
}

type Fits = Partial<Pick<Completion, 'candidates' | 'live' | 'service' | 'path' | 'isShells'>>;

function valuesOf(option: Option, { positionals }: Typed): Fits {
  if (option.argChoices !== undefined) {
    return { candidates: option.argChoices.map((value) => ({ value, about: '' })) };
  }
  const name = option.attributeName();
  if (name === 'policy') {
    const policies = Object.entries(POLICIES);
    return { candidates: policies.map(([value, about]) => ({ value, about })) };
  }
  const live = LIVE_OPTIONS[name];
  if (live === undefined) return { isShells: true };
  return { live, service: positionals[0] };
}

function operandsOf({ command, positionals }: Typed): Fits {
  const inner = command.createHelp().visibleCommands(command);
  if (inner.length > 0 && positionals.length === 0) {
    return {
      candidates: inner.map((each) => ({ value: each.name(), about: each.description() })),
    };
  }
  const argument = argumentAt(command, positionals.length);
  if (argument === undefined) return {};
  if (argument.argChoices !== undefined) {
    return { candidates: argument.argChoices.map((value) => ({ value, about: '' })) };
  }
  const live = LIVE_ARGUMENTS[argument.name()];
  if (live === undefined) return { isShells: true };
  return live === 'revisions' ? { live, path: positionals[0] } : { live };
}

function argumentAt({ registeredArguments }: Command, index: number): Argument | undefined {
  const last = registeredArguments.at(-1);
  return registeredArguments[index] ?? (last?.variadic ? last : undefined);
}

/** Returns the long names of the command's own options and of the global options. */
function flagsOf(command: Command): Candidate[] {
  const help = command.createHelp();
  const options = [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)];
  return options.flatMap(({ long, description }) =>
    long === undefined || long === null ? [] : [{ value: long, about: description }],
  );
}

type Names = (client: Client, at: Completion) => Promise<readonly Candidate[]>;

const NAMES: Readonly<Record<LiveKind, Names>> = {
  services: (client) => services(client),
  instances,
  ids: (client, { service = '' }) => idsOf(client, service),
  sessions,
  paths,
  members,
  revisions,
};

const PLAIN = /^[\p{L}\p{N}._/:@%+,][\p{L}\p{N}._/:@%+,=-]*$/u;

/**
 * Looks up candidate names in the cluster. Returns complete words; the caller filters them by
 * prefix.
 */
export async function liveNames(client: Client, at: Completion): Promise<readonly Candidate[]> {
  if (at.live === undefined) return [];
  const names = await NAMES[at.live](client, at);
  return names.filter(({ value }) => PLAIN.test(value));
}

async function services(client: Client): Promise<Candidate[]> {
  const found = await client.services();
  return found.map(({ service, instances }) => ({
    value: service,
    about: count(instances, 'instance'),
  }));
}

/** Completes SERVICE/ID: service names before the slash, that service's instance IDs after it. */
async function instances(client: Client, { word }: Completion): Promise<Candidate[]> {
  const slash = word.indexOf('/');
  if (slash < 0) {
    const found = await services(client);
    return found.map(({ value, about }) => ({ value: `${value}/`, about }));
  }
  const service = word.slice(0, slash);
  const [ids, gone] = await Promise.all([idsOf(client, service), goneFrom(client, service)]);
  const isHere = new Set(ids.map(({ value }) => value));
  return [...ids, ...gone.filter(({ value }) => !isHere.has(value))].map(({ value, about }) => ({
    value: `${service}/${value}`,
    about,
  }));
}

async function idsOf(client: Client, service: string): Promise<Candidate[]> {
  const { instances: found } = await client.instances(service);
  return found.map((instance) => ({
    value: instance.id,
    about: `${place(instance)} ${instance.state}`,
  }));
}

/**
 * Returns the IDs of departed instances with the reason for their latest departure. Users often ask
 * why an instance left and whether it is blocked.
 */
async function goneFrom(client: Client, service: string): Promise<Candidate[]> {
  const departures = await client.admin.departures(service);
  const reasons = new Map(departures.map(({ id, reason }) => [id, reason]));
  return [...reasons].map(([value, reason]) => ({ value, about: `left: ${reason}` }));
}

async function sessions(client: Client): Promise<Candidate[]> {
  const found = await takeFirst(client.admin.sessions(), COMPLETIONS_MAX);
  return found.map(({ id, label }) => ({ value: describeSession(id), about: label }));
}

/**
 * Returns the children of the path typed so far. A node that has children is also offered with a
 * trailing slash, so that completion can continue.
 */
async function paths(client: Client, { word }: Completion): Promise<Candidate[]> {
  const folder = word.endsWith('/') && word !== ROOT ? word.slice(0, -1) : parentOf(word);
  const typed = word.slice(word.lastIndexOf('/') + 1);
  // Children are listed in sorted order, so skip those that sort before the typed prefix.
  const after = typed === '' ? undefined : typed.slice(0, -1);
  const limit = 2 * COMPLETIONS_MAX;
  const { nodes } = await client.list(folder, after === '' ? { limit } : { after, limit });
  return nodes.flatMap(({ path, stat }) => {
    const node = { value: path, about: stat.kind };
    if (stat.childCount === 0) return [node];
    return [node, { value: childPath(path, ''), about: `${stat.childCount} ${stat.childCount === 1 ? 'child' : 'children'}` }];
  });
}

/** Returns the revisions of the node's previous values. */
async function revisions(client: Client, { path = ROOT }: Completion): Promise<Candidate[]> {
  const values = await client.history(path);
  const earlier = values.filter(({ end }) => end !== undefined);
  return earlier.map((value) => ({
    value: String(value.revision),
    about: `${isoTime(value.time)} ${describePayload(value)}`,
  }));
}

function parentOf(word: string): string {
  return word.startsWith('/') ? (parentPath(word) ?? ROOT) : ROOT;
}

/** Completes the last entry of a comma-separated list of member addresses. */
async function members(client: Client, { word }: Completion): Promise<Candidate[]> {
  const typed = word.slice(0, word.lastIndexOf(',') + 1);
  const found = await client.members();
  return found.map(({ address, name }) => ({ value: typed + address, about: name }));
}
