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

Every command has \`--help\` with examples. \`node scripts/cli-docs.mjs --write\` generates this page from the help texts.

**Which cluster.** A command connects to the members in \`--endpoints\` or \`ROLLCALL_ENDPOINTS\`. Without either, it uses a local cluster that was started in this
directory or a parent directory, and otherwise 127.0.0.1:8655.

**Lists.** \`rollcall members\` is the same as \`rollcall members list\`. The same applies to every command that has a \`list\`.

**Verbs.** \`list\` prints many objects, \`show\` prints one, and \`remove\` deletes one. No command prompts: if a change is refused as risky, \`--force\` makes it anyway.

**Output.** Results go to stdout, everything else to stderr. Commands that print data accept \`-o\`; those that only report a change, or print a file or a response
body, do not. \`-o json\` prints a list as one array, and events as one object on each line. \`-o yaml\` prints a list as
one sequence, and each event as one document. Later versions may add fields, and never rename one. In a terminal the output has colours, unless \`NO_COLOR\` is set.

**Durations** are written as \`500ms\`, \`10s\`, \`2m\` or \`1h30m\`. A number alone means seconds.

**Code cache.** To start faster, the CLI of the npm package keeps its compiled code in \`$XDG_CACHE_HOME/rollcall/code\` (by default \`~/.cache/rollcall/code\`). You can
delete it at any time. The CLI runs without it on Windows, if \`NODE_DISABLE_COMPILE_CACHE=1\` is set, or if the directory is not writable or another user could write to it.

| Exit code | Meaning |
|---|---|
| 0 | success |
| 1 | the command failed; the message gives the cause and a hint |
| 2 | invalid usage |
| 3 | the cluster has no quorum, or no member responds |
| 4 | only \`serve\`: the data directory belongs to a member that was removed or replaced, or to another member or cluster. Do not restart the member |
| 5 | only \`apply --dry-run\`: the cluster differs from the files |
| 124 | timed out |

\`register\` and \`lock\` exit with the exit code of the command that they run.
`;

/** Renders the complete CLI reference as Markdown. */
export function renderCliDocs(program) {
  const commands = listVisibleCommands(program);
  const contents = groupByHelpGroup(commands).map(
    ([title, groupCommands]) =>
      `- ${title} ${groupCommands.map((subcommand) => formatLink(subcommand)).join(', ')}`,
  );
  const sections = commands.flatMap((command) => renderSections(command));
  const globals = renderOptionTable(program, program.options);
  return [
    INTRODUCTION,
    ...contents,
    '',
    '## Options of every command',
    '',
    globals,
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

function formatLink(command) {
  const anchor = getFullName(command).replaceAll(' ', '-');
  return `[${command.name()}](#${anchor})`;
}

/** Renders the Markdown sections for a command and, recursively, its subcommands. */
function renderSections(command) {
  const help = command.createHelp();
  const subcommands = listVisibleCommands(command);
  // A command that only groups its subcommands has no usage of its own. Its help may show the
  // options of its `list` subcommand, but that subcommand's section already lists them.
  const isGroup =
    subcommands.length > 0 &&
    command.options.every(({ hidden }) => hidden) &&
    help.visibleArguments(command).length === 0;
  const usageLines = isGroup ? [] : renderUsage(command, help);
  const head = ['', `${'#'.repeat(getDepth(command) + 1)} ${getFullName(command)}`, ''];
  return [
    ...head,
    toSentence(command.description()),
    ...usageLines,
    ...renderExtraHelp(command),
    ...subcommands.flatMap(renderSections),
  ];
}

function toSentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

function getDepth(command) {
  return command.parent === null ? 0 : getDepth(command.parent) + 1;
}

function renderUsage(command, help) {
  const usage = help.commandUsage(command);
  const operands = help.visibleArguments(command).map((argument) => {
    return `- \`${help.argumentTerm(argument)}\`: ${help.argumentDescription(argument)}`;
  });
  const options = help.visibleOptions(command).filter(({ long }) => long !== '--help');
  return [
    '',
    '```',
    usage,
    '```',
    ...(operands.length > 0 ? ['', ...operands] : []),
    ...(options.length > 0 ? ['', renderOptionTable(command, options)] : []),
  ];
}

function renderOptionTable(command, options) {
  const help = command.createHelp();
  const rows = options
    .filter(({ hidden }) => !hidden)
    .map(
      (option) => `| ${formatCode(option.flags)} | ${escapeCell(help.optionDescription(option))} |`,
    );
  return ['| Option | |', '|---|---|', ...rows].join('\n');
}

function escapeCell(text) {
  return text.replaceAll('|', '\\|').replaceAll('<', '&lt;');
}

function formatCode(text) {
  return `\`${text.replaceAll('|', '\\|')}\``;
}

/** Renders the text that a command's help prints after the options, such as examples. */
function renderExtraHelp(command) {
  let text = '';
  const write = (chunk) => {
    text += chunk;
  };
  command.emit('afterHelp', { error: false, command, write });
  return text.trim() === '' ? [] : ['', '```text', text.trim(), '```'];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const built = pathToFileURL(join(root, 'dist', 'cli', 'program.js'));
  /** @type {typeof import('../dist/cli/program.js')} */
  const { createProgram } = await import(built.href);
  const text = renderCliDocs(await createProgram([]));
  if (process.argv.includes('--write')) writeFileSync(join(root, CLI_DOCS), text);
  else process.stdout.write(text);
}
