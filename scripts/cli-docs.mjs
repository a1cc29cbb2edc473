/**
 * Generates docs/reference/cli.md from the command definitions, so that the reference cannot drift
 * from the CLI. `node scripts/cli-docs.mjs` prints the document and `--write` writes it. A test
 * checks that the committed file is up to date. Requires the built package.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { root } from './staleness.mjs';

export const CLI_DOCS = join('docs', 'reference', 'cli.md');

const INTRODUCTION = `# The command line

This page is generated from the help texts, with \`node scripts/cli-docs.mjs --write\`. Run a command with \`--help\` to see more examples.

**Which cluster.** A command connects to the members that you name with \`--endpoints\`, \`ROLLCALL_ENDPOINTS\` or a saved [context](#rollcall-contexts). If you name none, it uses the first of these:

1. A local cluster that was started in the current directory or one of its parents.
2. The cluster in \`/etc/rollcall-agent/agent.env\`, on a host whose agent runs under systemd. Only \`status\`, \`instances\`, \`services\`, \`hosts\`, \`why\`, \`events\`, \`traffic\`, \`wait\` and \`url\` use it, and only to read.
3. 127.0.0.1:8655.

**Lists.** You can omit the subcommand \`list\`. For example, \`rollcall members\` is the same as \`rollcall members list\`.

**Verbs.** \`list\` prints many objects, \`show\` prints one, and \`remove\` deletes one.

**Risky changes.** No command asks for confirmation. Some commands refuse a risky change unless you add \`--force\`: for example, \`drain\` refuses to drain the last healthy instance of a service.

**Output.** Results go to stdout, and everything else to stderr. In a terminal, the output has colors unless \`NO_COLOR\` is set.

**Formats.** Commands that print data accept \`-o json\` and \`-o yaml\`. Commands that only report a change, or that print a file or a response body, do not.
A list is printed as one JSON array or YAML sequence. A stream of events is printed as one JSON object per line, or one YAML document per event.
Later versions may add fields to this output, but never rename one.

**Durations** are written as \`500ms\`, \`10s\`, \`2m\` or \`1h30m\`. A number without a unit means seconds.

**Code cache.** To start faster, the CLI of the npm package keeps its compiled code in \`$XDG_CACHE_HOME/rollcall/code\` (by default \`~/.cache/rollcall/code\`). You can
delete it at any time. To turn the cache off, set \`NODE_DISABLE_COMPILE_CACHE=1\`. The CLI also runs without it on Windows, and if the directory is not writable or another user could write to it.

| Exit code | Meaning |
|---|---|
| 0 | success |
| 1 | the command failed; the message gives the cause and a hint |
| 2 | invalid usage |
| 3 | the cluster has no quorum, or no member responds |
| 4 | only \`serve\`: the data directory belongs to a member that was removed or replaced, or to another member or cluster. Do not restart the member |
| 5 | only \`apply --dry-run\`: the cluster differs from the files |
| 124 | timed out |

When \`register\` or \`lock\` runs a command, it normally exits with that command's exit code. [\`lock\`](#rollcall-lock) has its own codes for a lock that it does not get, or loses.
`;

/** An option that this many commands describe in the same words is described only once. */
const SHARING_COMMANDS_MIN = 5;
/** A command refers to an earlier one that has this many of its other options. */
const REPEATED_OPTIONS_MIN = 5;
const EXAMPLES_MAX = 2;

/** Renders the complete CLI reference as Markdown. */
export function renderCliDocs(program) {
  const commands = listVisibleCommands(program);
  const contents = groupByHelpGroup(commands).map(
    ([title, groupCommands]) =>
      `- ${title} ${groupCommands.map((subcommand) => formatLink(subcommand)).join(', ')}`,
  );
  const allCommands = commands.flatMap(listWithDescendants);
  const sharedOptions = findSharedOptions(allCommands);
  const sections = allCommands.flatMap((command, index) =>
    renderSection(command, sharedOptions, allCommands.slice(0, index)),
  );
  return [
    INTRODUCTION,
    ...contents,
    '',
    '## Options of every command',
    '',
    renderOptionTable(listOptions(program)),
    '',
    '## Shared options',
    '',
    'Several commands have these options. The section of each command lists the ones that it accepts.',
    '',
    renderOptionTable(sharedOptions),
    ...sections,
    '',
  ].join('\n');
}

function listVisibleCommands(command) {
  return command.commands.filter(
    (subcommand) => subcommand.name() !== 'help' && !subcommand._hidden,
  );
}

function groupByHelpGroup(commands) {
  const groups = new Map();
  for (const command of commands) {
    const title = command.helpGroup() ?? '';
    groups.set(title, [...(groups.get(title) ?? []), command]);
  }
  return [...groups];
}

function getFullName(command) {
  return command.parent === null
    ? command.name()
    : `${getFullName(command.parent)} ${command.name()}`;
}

function getAnchor(command) {
  return getFullName(command).replaceAll(' ', '-');
}

function formatLink(command) {
  return `[${command.name()}](#${getAnchor(command)})`;
}

function listWithDescendants(command) {
  return [command, ...listVisibleCommands(command).flatMap(listWithDescendants)];
}

/** Returns the command's own visible options, each with its long flag and its table row. */
function listOptions(command) {
  const help = command.createHelp();
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => ({
      flag: option.long,
      row: `| ${formatCode(option.flags)} | ${escapeCell(help.optionDescription(option))} |`,
    }));
}

/** Returns the most common description of each flag, if enough commands share it. */
function findSharedOptions(commands) {
  const byFlag = Map.groupBy(commands.flatMap(listOptions), ({ flag }) => flag);
  return [...byFlag.values()]
    .map((options) => findLongest([...Map.groupBy(options, ({ row }) => row).values()]))
    .filter((uses) => uses.length >= SHARING_COMMANDS_MIN)
    .map(([option]) => option);
}

function findLongest(lists) {
  return lists.reduce((longest, list) => (list.length > longest.length ? list : longest));
}

/** Renders the Markdown section of one command, without its subcommands. */
function renderSection(command, sharedOptions, earlierCommands) {
  return [
    '',
    `${'#'.repeat(getDepth(command) + 1)} ${getFullName(command)}`,
    '',
    toSentence(command.description()),
    ...renderUsage(command),
    ...renderOptions(command, sharedOptions, earlierCommands),
    ...renderExtraHelp(command),
  ];
}

function toSentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

function getDepth(command) {
  return command.parent === null ? 0 : getDepth(command.parent) + 1;
}

/** Renders the usage line and the arguments. Without arguments, the heading says it all. */
function renderUsage(command) {
  const help = command.createHelp();
  const usage = help.commandUsage(command);
  if (/^( \[options\])?( \[command\])?$/.test(usage.slice(getFullName(command).length))) return [];
  const operands = help.visibleArguments(command).map((argument) => {
    return `- \`${help.argumentTerm(argument)}\`: ${help.argumentDescription(argument)}`;
  });
  return ['', `\`${usage}\``, ...(operands.length > 0 ? ['', ...operands] : [])];
}

/**
 * Renders a table of the command's options. Those that are described elsewhere are only named, on
 * a line that begins with a link to that place. `.ci/api/release.mjs` reads both forms.
 */
function renderOptions(command, sharedOptions, earlierCommands) {
  let options = listOptions(command);
  const references = [];
  const select = (others) => options.filter(({ row }) => others.some((it) => it.row === row));
  const referTo = (link, named) => {
    if (named.length === 0) return;
    references.push('', `${link}: ${named.map(({ flag }) => formatCode(flag)).join(', ')}`);
    options = options.filter((option) => !named.includes(option));
  };
  referTo('[Shared options](#shared-options)', select(sharedOptions));
  const source = earlierCommands.find(
    (other) => select(listOptions(other)).length >= REPEATED_OPTIONS_MIN,
  );
  if (source !== undefined) {
    const link = `[As in ${getFullName(source)}](#${getAnchor(source)})`;
    referTo(link, select(listOptions(source)));
  }
  return [...(options.length > 0 ? ['', renderOptionTable(options)] : []), ...references];
}

function renderOptionTable(options) {
  return ['| Option | |', '|---|---|', ...options.map(({ row }) => row)].join('\n');
}

function escapeCell(text) {
  return text.replaceAll('|', '\\|').replaceAll('<', '&lt;');
}

function formatCode(text) {
  return `\`${text.replaceAll('|', '\\|')}\``;
}

/**
 * Renders the text that a command's help prints after the options, with its first examples. A
 * command with subcommands gets no examples, because their sections have them.
 */
function renderExtraHelp(command) {
  let text = '';
  const write = (chunk) => {
    text += chunk;
  };
  command.emit('afterHelp', { error: false, command, write });
  const count = listVisibleCommands(command).length > 0 ? 0 : EXAMPLES_MAX;
  const shortened = text
    .replace(/^Examples:\n((?: {2}\$ .*\n?)+)/m, (_, examples) =>
      examples
        .split(/^ {2}(?=\$ )/m)
        .slice(1, count + 1)
        .join('')
        .replace(/ {3,}# /g, '  # '),
    )
    .trim();
  return shortened === '' ? [] : ['', '```text', shortened, '```'];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const built = pathToFileURL(join(root, 'dist', 'cli', 'program.js'));
  /** @type {typeof import('../dist/cli/program.js')} */
  const { createProgram } = await import(built.href);
  const text = renderCliDocs(await createProgram([]));
  if (process.argv.includes('--write')) writeFileSync(join(root, CLI_DOCS), text);
  else process.stdout.write(text);
}
