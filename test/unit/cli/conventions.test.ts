/** Checks each command against "The CLI has one verb for each action" (docs/design/protocols.md). */
import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { getCommandPath } from '../../../src/cli/help.js';
import { createProgram } from '../../../src/cli/program.js';
import { VERSION } from '../../../src/common/gen/version.js';
import { listCommands } from '../../support/cli/command-line-checker.js';
import { runInProcess } from '../../support/cli/run-in-process.js';

const program = await createProgram([]);
const commands = listCommands(program).slice(1);
const getName = (command: Command) => getCommandPath(command).replace('rollcall ', '');
const isGroup = ({ commands, options }: Command) => commands.length > 0 && options.length === 0;
const runnable = commands.filter((command) => !isGroup(command));

/** Expands entries such as "tree get|du" to sorted command names. */
function expand(entries: readonly string[]): string[] {
  const names = entries.flatMap((entry) => {
    const start = entry.lastIndexOf(' ') + 1;
    return entry
      .slice(start)
      .split('|')
      .map((verb) => entry.slice(0, start) + verb);
  });
  return names.sort();
}

const STANDARD_VERBS = ['list', 'show', 'create', 'add', 'set', 'remove', 'check'];
/** Subcommands whose action no standard verb describes. */
const OTHER_ACTIONS = [
  'access mode|grant|revoke|explain',
  'agent reload|leave',
  'backup save|restore',
  'bench performance|load|stress',
  'cert init|member|client',
  'events audit|slow',
  'members promote|transfer-leader|voters',
  'mirror confirm',
  'rollout start|wait|pause|resume|undo',
  'services subscribers',
  'tree get|watch|history|diff|restore|du|acl|export|import',
  'xds bootstrap',
];

const WITHOUT_DATA = {
  'runs or waits, and logs its progress': [
    'serve|agent|dev|ui|register|lock|wait',
    'rollout start|wait|resume',
  ],
  'prints a file or a response body, in the format of its consumer': [
    'call|render|export|completion|__complete',
    'backup save',
    'tree export',
    'xds bootstrap',
  ],
  'only reports what it has done': [
    'apply|drain|undrain|deregister|promote|upgrade|login|logout',
    'access grant|revoke',
    'access issuer set|remove',
    'access role set|remove',
    'access token remove',
    'agent reload|leave',
    'backup check|restore',
    'cert init|member|client',
    'contexts add|remove',
    'hosts remove',
    'members add|promote|remove|transfer-leader|voters',
    'mirror confirm',
    'namespaces create|remove',
    'quota set|remove',
    'regions add|remove',
    'rollout pause|undo',
    'services set',
    'sessions remove',
    'tree set|remove|restore|import',
    'tree quota set|remove',
  ],
};

test('every subcommand is a standard verb, or is listed as a different action', () => {
  const others = runnable.filter(
    (command) => command.parent !== program && !STANDARD_VERBS.includes(command.name()),
  );
  expect(others.map(getName).sort()).toEqual(expand(OTHER_ACTIONS));
});

test('no command has an alias, or is the plural of another', () => {
  const names = commands.map(getName);
  expect(commands.flatMap((command) => command.aliases())).toEqual([]);
  expect(names.filter((name) => names.includes(`${name}s`))).toEqual([]);
});

test('no option is a synonym of --force or of a standard verb', () => {
  const flags = commands.flatMap((command) =>
    command.options.map((option) => `${getName(command)} ${option.flags}`),
  );
  const synonym = / (-y|--(yes|confirm|no-confirm|no-prompt|remove|delete|rm|list|show))\b/;
  expect(flags.filter((flag) => synonym.test(flag))).toEqual([]);
});

test('every command accepts -o json, or is listed as printing no data', () => {
  const withoutJson = runnable.filter(
    ({ options }) =>
      !options.some(({ short, argChoices }) => short === '-o' && argChoices?.includes('json')),
  );
  expect(withoutJson.map(getName).sort()).toEqual(expand(Object.values(WITHOUT_DATA).flat()));
});

test.each(['agent', 'hosts'])('the default help shows `%s`', (name) => {
  expect(program.helpInformation()).toContain(`\n  ${name} `);
});

test('`version` prints the version without a cluster', async () => {
  expect(await runInProcess('127.0.0.1:1', 'version')).toBe(`${VERSION}\n`);
  expect(JSON.parse(await runInProcess('127.0.0.1:1', 'version -o json'))).toEqual({
    version: VERSION,
  });
});
